{{- $name := .Release.Name }}
{{- $replicas := include "rialto-bridge.replicas" . | int }}
{{- $tls := dig "tlsSecret" "" (.Values.api | default dict) }}
{{- $oidc := .Values.oidc | default dict }}
{{- $restore := dig "restore" "" (.Values.backup | default dict) }}
# The control plane needs no access to the Kubernetes API.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto-bridge.labels" . | nindent 4 }}
automountServiceAccountToken: false
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto-bridge.labels" . | nindent 4 }}
data:
  {{- range until $replicas }}
  {{ $name }}-{{ . }}.yaml: {{- include "rialto-bridge.config" (dict "root" $ "ordinal" .) | toYaml | indent 2 }}
  {{- end }}
---
# The address at which every cluster reaches the control plane.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto-bridge.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- range $field := list "loadBalancerIP" "loadBalancerClass" "loadBalancerSourceRanges" }}
  {{- with index $.Values.service $field }}
  {{ $field }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  selector: {{- include "rialto-bridge.selector" . | nindent 4 }}
  # Components connect to a starting node before it reports ready.
  publishNotReadyAddresses: true
  ports:
  - {name: grpc, port: {{ .Values.service.port }}, targetPort: grpc{{ with .Values.service.nodePort }}, nodePort: {{ . }}{{ end }}}
{{- if .Values.adminTokenSecret }}
{{- range until $replicas }}
---
# The address at which other nodes reach this one. It outlives the pod, so no DNS cache goes stale.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ . }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto-bridge.labels" $ | nindent 4 }}
spec:
  selector:
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ . }}
  publishNotReadyAddresses: true
  ports:
  - {name: grpc, port: 7600}
  - {name: admin, port: 7602}
  - {name: https, port: 7443}
{{- end }}
{{- end }}
{{- if gt $replicas 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto-bridge.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "rialto-bridge.selector" . | nindent 6 }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto-bridge.labels" . | nindent 4 }}
spec:
  replicas: {{ $replicas }}
  {{- if gt $replicas 1 }}
  # Gives components time to reconnect to a node before the next one is replaced.
  minReadySeconds: 5
  {{- end }}
  serviceName: {{ $name }}
  selector:
    matchLabels: {{- include "rialto-bridge.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "rialto-bridge.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        rialto.dev/config: {{ include "rialto-bridge.config" (dict "root" $ "ordinal" 0) | sha256sum }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
        {{- with include "rialto-bridge.scraped" (dict "root" $ "port" 7602) }}{{ . | nindent 8 }}{{ end }}
    spec:
      {{- include "rialto-bridge.pod" . | nindent 6 }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson . }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{ toJson . }}
      {{- else }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
          - weight: 100
            podAffinityTerm:
              topologyKey: {{ . }}
              labelSelector:
                matchLabels: {{- include "rialto-bridge.selector" $ | nindent 18 }}
          {{- end }}
      {{- end }}
      containers:
      - name: bridge
        {{- include "rialto-bridge.container" . | nindent 8 }}
        args: [bridge, --config, /etc/rialto/$(POD).yaml, --log, {{ .Values.log | quote }}]
        env:
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        {{- with .Values.proxySecret }}
        - {name: RIALTO_PROXY, valueFrom: {secretKeyRef: {name: {{ . | quote }}, key: url}}}
        {{- end }}
        ports:
        - {name: grpc, containerPort: 7600}
        - {name: admin, containerPort: 7602}
        - {name: https, containerPort: 7443}
        startupProbe:
          httpGet: {path: /livez, port: admin}
          periodSeconds: 1
          failureThreshold: 120
        livenessProbe:
          httpGet: {path: /livez, port: admin}
          periodSeconds: 10
          failureThreshold: 6
        # Pods start in order, so a node that lacks only a quorum must let the next one start.
        readinessProbe:
          httpGet: {path: "/readyz?peers=optional", port: admin}
          periodSeconds: 2
        volumeMounts:
        - {name: config, mountPath: /etc/rialto, readOnly: true}
        - {name: data, mountPath: /var/lib/rialto}
        {{- if .Values.settingsSecret }}
        - {name: secret, mountPath: /run/rialto-secret, readOnly: true}
        {{- end }}
        {{- if .Values.adminTokenSecret }}
        - {name: token, mountPath: /run/rialto-admin, readOnly: true}
        {{- end }}
        {{- if $oidc.existingSecret }}
        - {name: oidc, mountPath: /run/rialto-oidc, readOnly: true}
        {{- end }}
        {{- if $oidc.caConfigMap }}
        - {name: oidc-ca, mountPath: /run/rialto-oidc-ca, readOnly: true}
        {{- end }}
        {{- if $tls }}
        - {name: tls, mountPath: /run/rialto-tls, readOnly: true}
        {{- end }}
        {{- if $restore }}
        - {name: backups, mountPath: /var/backups/rialto}
        {{- end }}
      volumes:
      - {name: config, configMap: {name: {{ $name }}}}
      {{- with .Values.settingsSecret }}
      - {name: secret, secret: {secretName: {{ . | quote }}}}
      {{- end }}
      {{- with .Values.adminTokenSecret }}
      - {name: token, secret: {secretName: {{ . | quote }}}}
      {{- end }}
      {{- with $oidc.existingSecret }}
      - {name: oidc, secret: {secretName: {{ . | quote }}}}
      {{- end }}
      {{- with $oidc.caConfigMap }}
      - {name: oidc-ca, configMap: {name: {{ . | quote }}}}
      {{- end }}
      {{- with $tls }}
      - {name: tls, secret: {secretName: {{ . | quote }}}}
      {{- end }}
      {{- if $restore }}
      - {name: backups, persistentVolumeClaim: {claimName: {{ include "rialto-bridge.backupClaim" . | quote }}}}
      {{- end }}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .Values.storage.className }}
      storageClassName: {{ . | quote }}
      {{- end }}
      resources: {requests: {storage: {{ .Values.storage.size }}}}
