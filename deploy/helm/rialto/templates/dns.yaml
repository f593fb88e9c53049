{{- $name := printf "%s-dns" .Release.Name }}
{{- $selector := dict "root" $ "part" "dns" }}
{{- $xds := dig "xds" "enabled" false .Values.dns }}
{{- $config := include "rialto.dnsConfig" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
automountServiceAccountToken: false
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
data:
  dns.yaml: {{- $config | toYaml | indent 1 }}
---
# The cluster's DNS forwards `clusterset.local` to this Service.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
spec:
  {{- with .Values.dns.clusterIP }}
  clusterIP: {{ . | quote }}
  {{- end }}
  selector: {{- include "rialto.selector" $selector | nindent 4 }}
  ports:
  - {name: dns, protocol: UDP, port: 53, targetPort: dns}
  - {name: dns-tcp, protocol: TCP, port: 53, targetPort: dns-tcp}
  {{- if $xds }}
  - {name: xds, protocol: TCP, port: 9911, targetPort: xds}
  {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "rialto.selector" $selector | nindent 6 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.dns.replicas }}
  selector:
    matchLabels: {{- include "rialto.selector" $selector | nindent 6 }}
  template:
    metadata: {{- include "rialto.podMetadata" (dict "root" $ "part" "dns" "config" $config "port" 9904) | nindent 6 }}
    spec:
      {{- include "rialto.pod" $selector | nindent 6 }}
      # Its EndpointSlice can wait behind those of a stopping gateway. `shutdownDelay` follows.
      terminationGracePeriodSeconds: {{ add (include "rialto.handoverSeconds" .) 30 }}
      containers:
      - {{ include "rialto.container" $selector | indent 8 | trim }}
        env:
        - {name: RIALTO_ID, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        {{- include "rialto.proxy" . | nindent 8 }}
        ports:
        - {name: dns, containerPort: 5353, protocol: UDP}
        - {name: dns-tcp, containerPort: 5353, protocol: TCP}
        - {name: admin, containerPort: 9904}
        {{- if $xds }}
        - {name: xds, containerPort: 9911}
        {{- end }}
        volumeMounts:
        - {name: config, mountPath: /etc/rialto, readOnly: true}
        - {name: data, mountPath: /var/lib/rialto}
        - {name: token, mountPath: /var/run/rialto, readOnly: true}
      volumes:
      - {name: config, configMap: {name: {{ $name }}}}
      - {name: data, emptyDir: {}}
      - {{- include "rialto.tokenVolume" . | nindent 8 }}
