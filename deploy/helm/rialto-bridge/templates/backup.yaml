{{- define "rialto-bridge.backupJob" -}}
{{- $api := printf "%s-api.%s.svc" .Release.Name .Release.Namespace -}}
backoffLimit: 10
template:
  metadata:
    labels:
      app.kubernetes.io/name: rialto-bridge-backup
      app.kubernetes.io/instance: {{ .Release.Name }}
      {{- with .Values.podLabels }}{{ toYaml . | nindent 6 }}{{ end }}
    {{- with .Values.podAnnotations }}
    annotations: {{ toJson . }}
    {{- end }}
  spec:
    {{- include "rialto-bridge.pod" . | nindent 4 }}
    restartPolicy: OnFailure
    containers:
    - name: backup
      {{- include "rialto-bridge.container" . | nindent 6 }}
      args:
      - backup
      - /var/backups/rialto
      - --keep={{ dig "keep" 48 (.Values.backup | default dict) }}
      - --server=https://{{ $api }}:7443
      - --ca-from=http://{{ $api }}:7602
      - --token-file=/run/rialto-admin/token
      volumeMounts:
      - {name: backups, mountPath: /var/backups/rialto}
      - {name: token, mountPath: /run/rialto-admin, readOnly: true}
    volumes:
    - {name: backups, persistentVolumeClaim: {claimName: {{ include "rialto-bridge.backupClaim" . | quote }}}}
    - {name: token, secret: {secretName: {{ .Values.adminTokenSecret | quote }}}}
{{- end }}
{{- $backup := .Values.backup | default dict }}
{{- if and .Values.adminTokenSecret (dig "enabled" true $backup) }}
{{- if not $backup.existingClaim }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "rialto-bridge.backupClaim" . }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto-bridge.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  accessModes: [ReadWriteOnce]
  {{- with $backup.className }}
  storageClassName: {{ . | quote }}
  {{- end }}
  resources: {requests: {storage: {{ dig "size" "2Gi" $backup }}}}
{{- end }}
{{- /* During a restore, the control plane node mounts the volume. */}}
{{- if not $backup.restore }}
{{- $job := include "rialto-bridge.backupJob" . }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto-bridge.labels" . | nindent 4 }}
spec:
  schedule: {{ dig "schedule" "17 * * * *" $backup | quote }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec: {{- $job | nindent 6 }}
---
# Takes a first backup immediately. This also binds a WaitForFirstConsumer claim, which would
# otherwise block `helm --wait`. Jobs are immutable, so the name is derived from the content.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-backup-{{ $job | sha256sum | trunc 8 }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto-bridge.labels" . | nindent 4 }}
spec: {{- $job | nindent 2 }}
{{- end }}
{{- end }}
