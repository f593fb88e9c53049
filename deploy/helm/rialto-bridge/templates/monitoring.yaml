{{- $monitoring := .Values.monitoring | default dict }}
{{- if dig "podMonitor" false $monitoring }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "rialto-bridge.labels" . | nindent 4 }}
    {{- with dig "labels" dict $monitoring }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels: {{- include "rialto-bridge.selector" . | nindent 6 }}
  podMetricsEndpoints:
  - {port: admin, path: /metrics}
{{- end }}
