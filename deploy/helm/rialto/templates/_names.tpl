{{- define "rialto.labels" -}}
app.kubernetes.io/name: rialto
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/part-of: rialto
{{- end }}

{{- /* Labels that select the pods of one component: (dict "root" $ "part" "agent") */ -}}
{{- define "rialto.selector" -}}
app.kubernetes.io/name: rialto
app.kubernetes.io/instance: {{ .root.Release.Name }}
app.kubernetes.io/component: {{ .part }}
{{- end }}

{{- /* The wildcard address to listen on. Without cluster access, as in `helm template`, set `ipFamily`. */ -}}
{{- define "rialto.any" -}}
{{- $service := lookup "v1" "Service" "default" "kubernetes" | default dict }}
{{- $found := ternary "IPv6" "IPv4" (contains ":" (dig "spec" "clusterIP" "" $service)) }}
{{- ternary "\"[::]" "\"0.0.0.0" (eq (.Values.ipFamily | default $found) "IPv6") }}
{{- end }}

{{- /* The metadata of a component's pods: (dict "root" $ "part" "agent" "config" TEXT "port" 9902) */ -}}
{{- define "rialto.podMetadata" -}}
{{- $values := index .root.Values .part -}}
labels:
  {{- include "rialto.labels" .root | nindent 2 }}
  app.kubernetes.io/component: {{ .part }}
  {{- with $values.podLabels }}{{ toYaml . | nindent 2 }}{{ end }}
annotations:
  rialto.dev/config: {{ .config | sha256sum }}
  {{- with include "rialto.scraped" . }}{{ . | nindent 2 }}{{ end }}
  {{- with $values.podAnnotations }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}

{{- /* The pod spec fields that all components share: (dict "root" $ "part" "agent") */ -}}
{{- define "rialto.pod" -}}
{{- $values := index .root.Values .part -}}
serviceAccountName: {{ .root.Release.Name }}-{{ .part }}
automountServiceAccountToken: {{ eq .part "agent" }}
enableServiceLinks: false
{{- with .root.Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- range $name := list "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
{{- with index $values $name }}
{{ $name }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- with $values.topologySpreadConstraints }}
topologySpreadConstraints: {{ toJson . }}
{{- else }}
{{- /* A constraint on zones would disable the one on nodes, where nodes have no zone. */}}
{{- if not $values.affinity }}
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
    - weight: 100
      podAffinityTerm:
        topologyKey: topology.kubernetes.io/zone
        labelSelector:
          matchLabels: {{- include "rialto.selector" . | nindent 12 }}
{{- end }}
topologySpreadConstraints:
- maxSkew: 1
  topologyKey: kubernetes.io/hostname
  whenUnsatisfiable: ScheduleAnyway
  labelSelector:
    matchLabels: {{- include "rialto.selector" . | nindent 6 }}
{{- end }}
{{- with $values.podSecurityContext }}
securityContext: {{ toJson . }}
{{- else }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
{{- end }}
{{- end }}

{{- /* The container fields that all components share: (dict "root" $ "part" "agent") */ -}}
{{- define "rialto.container" -}}
{{- $values := index .root.Values .part }}
{{- $image := .root.Values.image -}}
name: {{ .part }}
image: {{ $image.repository }}{{ with $image.digest }}@{{ . }}{{ else }}:{{ $image.tag | default .root.Chart.AppVersion }}{{ end }}
imagePullPolicy: {{ $image.pullPolicy }}
args: [{{ .part }}, --config, /etc/rialto/{{ .part }}.yaml, --log, {{ .root.Values.log | quote }}]
{{- with $values.securityContext }}
securityContext: {{ toJson . }}
{{- else }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}
resources: {{- toYaml $values.resources | nindent 2 }}
# Gateways and DNS proxies respond only after the agent has issued their identity.
startupProbe:
  httpGet: {path: /livez, port: admin}
  periodSeconds: 1
  failureThreshold: 600
livenessProbe:
  httpGet: {path: /livez, port: admin}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
# A standby agent counts as ready, so that a rolling update goes on to stop the old one.
readinessProbe:
  httpGet: {path: "/readyz?peers=optional", port: admin}
  periodSeconds: 1
  timeoutSeconds: 5
{{- end }}

{{- /* How a gateway or DNS proxy finds the agent and authenticates to it. */ -}}
{{- define "rialto.introduction" -}}
cluster: {{ .Values.cluster | quote }}
address: {{ .Release.Name }}-agent.{{ .Release.Namespace }}.svc:9905
anchor: {{ .Values.anchor | default "" | quote }}
anchorsFile: /var/run/rialto/anchors.pem
tokenFile: /var/run/rialto/token
{{- end }}

{{- define "rialto.tokenVolume" -}}
name: token
projected:
  sources:
  - serviceAccountToken: {path: token, audience: rialto, expirationSeconds: 3600}
  # Only the cluster's CA certificates, which change with a rotation; not the agent's key.
  - secret:
      name: {{ .Release.Name }}-agent
      optional: true
      items: [{key: anchors.pem, path: anchors.pem}]
{{- end }}

{{- /* The value may be missing after `helm upgrade --reuse-values` from an older chart. Takes the port: (dict "root" $ "port" 9903) */ -}}
{{- define "rialto.scraped" -}}
{{- if dig "annotations" false (.root.Values.monitoring | default dict) -}}
prometheus.io/scrape: "true"
prometheus.io/path: /metrics
prometheus.io/port: {{ .port | quote }}
{{- end }}
{{- end }}

{{- /* The variable that names the HTTP proxy, if there is one. */ -}}
{{- define "rialto.proxy" -}}
{{- if and .Values.proxy .Values.proxySecret }}{{ fail "set either proxy or proxySecret" }}{{ end }}
{{- with .Values.proxy -}}
- {name: RIALTO_PROXY, value: {{ . | quote }}}
{{- end }}
{{- with .Values.proxySecret -}}
- {name: RIALTO_PROXY, valueFrom: {secretKeyRef: {name: {{ . | quote }}, key: url}}}
{{- end }}
{{- end }}
