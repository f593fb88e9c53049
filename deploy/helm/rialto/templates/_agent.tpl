{{- define "rialto.agentConfig" -}}
dataFolder: /var/lib/rialto
{{- with .Values.certificateGrace }}
certificateGrace: {{ quote . }}
{{- end }}
registry:
  kubernetes:
    namespace: {{ .Release.Namespace | quote }}
    mode: {{ .Values.mode }}
    {{- if eq .Values.mode "Control" }}
    gatewaySelector:
      {{- include "rialto.selector" (dict "root" $ "part" "gateway") | nindent 6 }}
    {{- end }}
    identitySecret: {{ .Release.Name }}-agent
    lease: {{ .Release.Name }}-agent
    gatewayProbe: {{ .Release.Name }}-gateway.{{ .Release.Namespace }}.svc:9903
    {{- if eq .Values.mode "Control" }}
    clusterRole: {{ .Release.Namespace }}-{{ .Release.Name }}-agent
    {{- end }}
    accounts: {gateway: {{ .Release.Name }}-gateway, dns: {{ .Release.Name }}-dns}
    {{- if dig "enabled" false (.Values.edge | default dict) }}
    edge: {{ include "rialto.edgeSettings" . }}
    {{- end }}
{{- if dig "clientCertificateSecret" "" (.Values.backendTls | default dict) }}
backendTls:
  clientCertificate: {certificateFile: /var/run/rialto-client/tls.crt, keyFile: /var/run/rialto-client/tls.key}
{{- end }}
socket: /var/lib/rialto/agent.sock
listen: {{ include "rialto.any" . }}:9905"
advertise: {{ .Release.Name }}-agent.{{ .Release.Namespace }}.svc:9905
admin: {{ include "rialto.any" . }}:9902"
{{- if or .Values.joinToken .Values.joinTokenSecret }}
tokenFile: /var/run/rialto-join/token
{{- end }}
{{- end }}
