# productpage calls details and reviews, and version 2 of reviews calls ratings. Each response
# names the node that it came from, because this directory is the same in every cluster.
apiVersion: v1
kind: ServiceAccount
metadata: {name: productpage}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: reviews}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: productpage}
spec:
  selector: {matchLabels: {app: productpage}}
  template:
    metadata: {labels: {app: productpage}}
    spec:
      serviceAccountName: productpage
      containers:
      - name: productpage
        image: rialto
        command: [/usr/bin/rialto, demo, app, productpage]
        args:
        - --listen=0.0.0.0:8080
        - --cluster=$(NODE)
        - --instance=$(POD)
        - --details=http://details.bookstore.svc.clusterset.local:9080/
        - --reviews=http://reviews.bookstore.svc.clusterset.local:9080/
        env:
        - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        readinessProbe: {httpGet: {path: /health, port: 8080}, periodSeconds: 2}
---
apiVersion: v1
kind: Service
metadata: {name: productpage}
spec:
  selector: {app: productpage}
  ports: [{name: http, port: 9080, targetPort: 8080, appProtocol: http}]
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: productpage}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: details}
spec:
  selector: {matchLabels: {app: details}}
  template:
    metadata: {labels: {app: details}}
    spec:
      containers:
      - name: details
        image: rialto
        command: [/usr/bin/rialto, demo, app, details]
        args:
        - --listen=0.0.0.0:8080
        - --cluster=$(NODE)
        - --instance=$(POD)
        env:
        - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        readinessProbe: {httpGet: {path: /health, port: 8080}, periodSeconds: 2}
---
apiVersion: v1
kind: Service
metadata: {name: details}
spec:
  selector: {app: details}
  ports: [{name: http, port: 9080, targetPort: 8080, appProtocol: http}]
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: details}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: reviews}
spec:
  selector: {matchLabels: {app: reviews}}
  template:
    metadata: {labels: {app: reviews}}
    spec:
      serviceAccountName: reviews
      containers:
      - name: reviews
        image: rialto
        command: [/usr/bin/rialto, demo, app, reviews]
        args:
        - --listen=0.0.0.0:8080
        - --cluster=$(NODE)
        - --instance=$(POD)
        env:
        - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        readinessProbe: {httpGet: {path: /health, port: 8080}, periodSeconds: 2}
---
apiVersion: v1
kind: Service
metadata: {name: reviews}
spec:
  selector: {app: reviews}
  ports: [{name: http, port: 9080, targetPort: 8080, appProtocol: http}]
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: reviews}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: reviews-v2}
spec:
  selector: {matchLabels: {app: reviews-v2}}
  template:
    metadata: {labels: {app: reviews-v2}}
    spec:
      serviceAccountName: reviews
      containers:
      - name: reviews
        image: rialto
        command: [/usr/bin/rialto, demo, app, reviews]
        args:
        - --listen=0.0.0.0:8080
        - --cluster=$(NODE)
        - --instance=$(POD)
        - --version=v2
        - --ratings=http://ratings.bookstore.svc.clusterset.local:9080/
        env:
        - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        readinessProbe: {httpGet: {path: /health, port: 8080}, periodSeconds: 2}
---
apiVersion: v1
kind: Service
metadata: {name: reviews-v2}
spec:
  selector: {app: reviews-v2}
  ports: [{name: http, port: 9080, targetPort: 8080, appProtocol: http}]
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: reviews-v2}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: ratings}
spec:
  selector: {matchLabels: {app: ratings}}
  template:
    metadata: {labels: {app: ratings}}
    spec:
      containers:
      - name: ratings
        image: rialto
        command: [/usr/bin/rialto, demo, app, ratings]
        args:
        - --listen=0.0.0.0:8080
        - --cluster=$(NODE)
        - --instance=$(POD)
        env:
        - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        readinessProbe: {httpGet: {path: /health, port: 8080}, periodSeconds: 2}
---
apiVersion: v1
kind: Service
metadata: {name: ratings}
spec:
  selector: {app: ratings}
  ports: [{name: http, port: 9080, targetPort: 8080, appProtocol: http}]
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: ratings}
