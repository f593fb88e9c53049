{{- $monitoring := .Values.monitoring | default dict }}
{{- if dig "podMonitor" false $monitoring }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "rialto.labels" . | nindent 4 }}
    {{- with dig "labels" dict $monitoring }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: rialto
      app.kubernetes.io/instance: {{ .Release.Name }}
  podMetricsEndpoints:
  - {port: admin, path: /metrics}
{{- end }}
