{{- define "rialto.dnsConfig" -}}
dataFolder: /var/lib/rialto
{{- with .Values.certificateGrace }}
certificateGrace: {{ quote . }}
{{- end }}
agent:
  {{- include "rialto.introduction" . | nindent 2 }}
listen: [{{ include "rialto.any" . }}:5353"]
{{- if dig "xds" "enabled" false .Values.dns }}
listenXds: [{{ include "rialto.any" . }}:9911"]
{{- with .Values.dns.xds.memoryBytes }}
xdsMemoryBytes: {{ int64 . }}
{{- end }}
{{- end }}
upstreams: []
shutdownDelay: 15s
clients: {{ .Values.dns.clients | toJson }}
admin: {{ include "rialto.any" . }}:9904"
{{- end }}
