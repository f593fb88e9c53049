# A client pod. It contains nothing specific to Rialto.
apiVersion: v1
kind: Pod
metadata: {name: client, namespace: shop}
spec:
  containers:
  - name: client
    image: busybox:1
    imagePullPolicy: IfNotPresent
    command: [sleep, infinity]
