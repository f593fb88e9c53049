{{- $name := printf "%s-gateway" .Release.Name }}
{{- $selector := dict "root" $ "part" "gateway" }}
{{- $config := include "rialto.gatewayConfig" . }}
{{- $headers := dig "otlp" "headersSecret" "" .Values.gateway }}
{{- $authorities := dig "otlp" "caConfigMap" "" .Values.gateway }}
{{- $issuers := dig "jwks" "caConfigMap" "" .Values.gateway }}
{{- $callers := dig "certificateSecret" "" (.Values.callerTls | default dict) }}
# Unauthenticated clients can reach the gateways, so gateways get no Kubernetes API credentials.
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
  gateway.yaml: {{- $config | toYaml | indent 1 }}
{{- /* Not every platform's load balancers support both protocols on one address. */}}
{{- $tcp := .Values.gateway.service.tcp }}
{{- if kindIs "invalid" $tcp }}{{ $tcp = ne .Values.gateway.service.type "LoadBalancer" }}{{ end }}
{{- range $at := until (ternary 0 (int .Values.gateway.replicas) (not (empty .Values.gateway.outboundOnly))) }}
{{- /* On an existing Service, Helm would confuse two ports that have the same number. */}}
{{- $standing := lookup "v1" "Service" $.Release.Namespace (printf "%s-%d" $name $at) }}
{{- $both := $tcp }}
{{- if $standing }}{{ $both = gt (len $standing.spec.ports) 1 }}{{ end }}
{{- $service := $.Values.gateway.service }}
{{- $own := dict }}
{{- if lt $at (len ($service.perGateway | default list)) }}{{ $own = index $service.perGateway $at }}{{ end }}
{{- $nodePort := $own.nodePort | default (and $service.nodePort (add $service.nodePort $at)) }}
---
# This gateway's own address, at which gateways in other clusters reach it.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $at }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "rialto.labels" $ | nindent 4 }}
    rialto.dev/gateway: {{ $name }}-{{ $at }}
    {{- if $tcp }}
    # The agent adds the TCP port where it is missing.
    rialto.dev/tunnel-tcp: "true"
    {{- end }}
  {{- $stated := "" }}
  {{- if lt $at (len $.Values.gateway.advertise) }}{{ $stated = index $.Values.gateway.advertise $at }}{{ end }}
  {{- $annotations := mergeOverwrite dict ($service.annotations | default dict) ($own.annotations | default dict) }}
  {{- if or $annotations $stated }}
  annotations:
    {{- with $annotations }}{{ toYaml . | nindent 4 }}{{ end }}
    {{- with $stated }}
    rialto.dev/advertise: {{ . | quote }}
    {{- end }}
  {{- end }}
spec:
  type: {{ $.Values.gateway.service.type }}
  {{- if ne $.Values.gateway.service.type "ClusterIP" }}
  externalTrafficPolicy: {{ $service.externalTrafficPolicy | default "Local" }}
  {{- end }}
  {{- with $own.loadBalancerIP }}
  loadBalancerIP: {{ . | quote }}
  {{- end }}
  {{- range $field := list "loadBalancerClass" "loadBalancerSourceRanges" }}
  {{- with index $service $field }}
  {{ $field }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  selector:
    {{- include "rialto.selector" $selector | nindent 4 }}
    apps.kubernetes.io/pod-index: {{ $at | quote }}
  # Peers detect a dead gateway through its tunnel; a control plane's view of readiness may be
  # wrong.
  publishNotReadyAddresses: true
  ports:
  - {name: tunnel, protocol: UDP, port: {{ $.Values.gateway.service.port }}, targetPort: tunnel{{ with $nodePort }}, nodePort: {{ . }}{{ end }}}
  {{- if $both }}
  - {name: tunnel-tcp, port: {{ $.Values.gateway.service.port }}, targetPort: tunnel-tcp{{ with $nodePort }}, nodePort: {{ . }}{{ end }}}
  {{- end }}
{{- end }}
---
# Lets the agent learn the source address that gateways see for pods, which the platform must
# preserve. Also used for monitoring.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
spec:
  selector: {{- include "rialto.selector" $selector | nindent 4 }}
  ports:
  - {name: admin, port: 9903, targetPort: admin}
  {{- if $callers }}
  - {name: tls-callers, port: 9444}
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
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.gateway.replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "rialto.selector" $selector | nindent 6 }}
  template:
    metadata: {{- include "rialto.podMetadata" (dict "root" $ "part" "gateway" "config" $config "port" 9903) | nindent 6 }}
    spec:
      {{- include "rialto.pod" $selector | nindent 6 }}
      # Time for the handover, then for draining open connections, then for shutdown.
      terminationGracePeriodSeconds: {{ add (include "rialto.handoverSeconds" .) (include "rialto.drainSeconds" .) 5 }}
      containers:
      - {{ include "rialto.container" $selector | indent 8 | trim }}
        env:
        - {name: RIALTO_ID, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        {{- include "rialto.proxy" . | nindent 8 }}
        ports:
        - {name: tunnel, containerPort: 9443, protocol: UDP}
        - {name: tunnel-tcp, containerPort: 9443}
        - {name: admin, containerPort: 9903}
        volumeMounts:
        - {name: config, mountPath: /etc/rialto, readOnly: true}
        - {name: data, mountPath: /var/lib/rialto}
        - {name: token, mountPath: /var/run/rialto, readOnly: true}
        {{- if $callers }}
        - {name: callers, mountPath: /var/run/rialto-callers, readOnly: true}
        {{- end }}
        {{- with $headers }}
        - {name: headers, mountPath: /var/run/rialto-otlp, readOnly: true}
        {{- end }}
        {{- with $authorities }}
        - {name: authorities, mountPath: /var/run/rialto-otlp-ca, readOnly: true}
        {{- end }}
        {{- with $issuers }}
        - {name: issuers, mountPath: /var/run/rialto-jwks-ca, readOnly: true}
        {{- end }}
        {{- if dig "clientCertificateSecret" "" ($.Values.backendTls | default dict) }}
        - {name: client, mountPath: /var/run/rialto-client, readOnly: true}
        {{- end }}
      volumes:
      {{- with dig "clientCertificateSecret" "" ($.Values.backendTls | default dict) }}
      - {name: client, secret: {secretName: {{ . | quote }}}}
      {{- end }}
      - {name: config, configMap: {name: {{ $name }}}}
      - {name: data, emptyDir: {}}
      {{- with $callers }}
      - name: callers
        projected:
          sources:
          - secret: {name: {{ . | quote }}, items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]}
          - configMap: {name: {{ $.Values.callerTls.caConfigMap | quote }}, items: [{key: {{ $.Values.callerTls.caKey | quote }}, path: ca.crt}]}
      {{- end }}
      {{- with $headers }}
      - {name: headers, secret: {secretName: {{ . | quote }}}}
      {{- end }}
      {{- with $authorities }}
      - {name: authorities, configMap: {name: {{ . | quote }}}}
      {{- end }}
      {{- with $issuers }}
      - {name: issuers, configMap: {name: {{ . | quote }}}}
      {{- end }}
      - {{- include "rialto.tokenVolume" . | nindent 8 }}
