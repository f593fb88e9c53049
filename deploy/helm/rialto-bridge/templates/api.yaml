{{- $api := .Values.api | default dict }}
{{- if include "rialto-bridge.hasApi" . }}
# The REST API and the web UI.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-api
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto-bridge.labels" . | nindent 4 }}
spec:
  selector: {{- include "rialto-bridge.selector" . | nindent 4 }}
  ports:
  - {name: https, port: 7443, appProtocol: https}
  - {name: admin, port: 7602}
{{- end }}
{{- with $host := dig "ingress" "host" "" $api }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $.Release.Name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto-bridge.labels" $ | nindent 4 }}
  {{- $nginx := dict "nginx.ingress.kubernetes.io/backend-protocol" "HTTPS" "nginx.ingress.kubernetes.io/proxy-buffering" "off" }}
  annotations: {{- mergeOverwrite $nginx (dig "ingress" "annotations" dict $api) | toYaml | nindent 4 }}
spec:
  {{- with dig "ingress" "className" "" $api }}
  ingressClassName: {{ . | quote }}
  {{- end }}
  tls:
  - hosts: [{{ $host | quote }}]
    {{- with $api.tlsSecret }}
    secretName: {{ . | quote }}
    {{- end }}
  rules:
  - host: {{ $host | quote }}
    http:
      paths:
      - path: /
        pathType: Prefix
        backend: {service: {name: {{ $.Release.Name }}-api, port: {name: https}}}
{{- end }}
