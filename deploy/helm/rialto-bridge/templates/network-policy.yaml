{{- $policy := .Values.networkPolicy | default dict }}
{{- if $policy.enabled }}
{{- $own := printf `{"podSelector": {"matchLabels": {"app.kubernetes.io/instance": %q}}}` .Release.Name }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto-bridge.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
    matchExpressions:
    - {key: app.kubernetes.io/name, operator: In, values: [rialto-bridge, rialto-bridge-backup]}
  policyTypes: [Ingress, Egress]
  ingress:
  # Components of every cluster.
  - ports: [{port: 7600}]
  # The other nodes, and backups.
  - {from: [{{ $own }}], ports: [{port: 7443}, {port: 7602}]}
  - ports: [{port: 7443}]
    {{- with $policy.apiFrom }}
    from: {{ toJson . }}
    {{- end }}
  - ports: [{port: 7602}]
    from: {{ $policy.monitoringFrom | default (list (dict "namespaceSelector" dict)) | toJson }}
  egress:
  - to: [{{ $own }}]
  # The cluster's DNS; OpenShift's pods listen on 5353.
  - ports: [{port: 53, protocol: UDP}, {port: 53}, {port: 5353, protocol: UDP}, {port: 5353}]
  {{- range $policy.extraEgress }}
  - {{ toJson . }}
  {{- end }}
{{- end }}
