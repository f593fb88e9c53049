{{- $name := printf "%s-agent" .Release.Name }}
{{- $selector := dict "root" $ "part" "agent" }}
{{- $token := .Values.joinTokenSecret | default (ternary (printf "%s-join" .Release.Name) "" (ne .Values.joinToken "")) }}
{{- $config := include "rialto.agentConfig" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
automountServiceAccountToken: false
---
# What the cluster has, to read; whose token a pod shows, to ask.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
rules:
# Services and their endpoints are the registry; pods say who calls; namespaces where names are.
- apiGroups: [""]
  resources: [namespaces, services, pods]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
# How busy pods are, for limits that ask for it.
- apiGroups: [metrics.k8s.io]
  resources: [pods]
  verbs: [list]
# What is offered to the other clusters.
- apiGroups: [multicluster.x-k8s.io]
  resources: [serviceexports]
  verbs: [list, watch]
{{- if eq .Values.mode "Control" }}
# What other clusters offer, in every namespace that has the service's name; and how exports fare.
- apiGroups: [multicluster.x-k8s.io]
  resources: [serviceimports]
  verbs: [list, create, patch, delete]
- apiGroups: [multicluster.x-k8s.io]
  resources: [serviceimports/status, serviceexports/status]
  verbs: [patch]
# To say on the object itself that another controller makes imports.
- apiGroups: [""]
  resources: [events]
  verbs: [create]
# Endpoints of imports, beside them.
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [create, patch, delete]
# This role owns them, so that they go with the release: the owner is named by its uid.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles]
  resourceNames: [{{ .Release.Namespace }}-{{ $name }}]
  verbs: [get]
{{- end }}
# Gateways and DNS proxies prove themselves by their service account's token.
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ .Release.Namespace }}-{{ $name }}}
subjects:
- {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
rules:
# The agent's own identity, and no other Secret.
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [{{ $name }}]
  verbs: [get, patch]
{{- if eq .Values.mode "Control" }}
# A Service for each service that other clusters export; a name cannot be told beforehand.
- apiGroups: [""]
  resources: [services]
  verbs: [list, create, patch, delete]
{{- else }}
# The TCP port of the gateways' Services, which `kubectl apply` cannot add.
- apiGroups: [""]
  resources: [services]
  verbs: [list, patch]
{{- end }}
# What has to be put right is told as events on the Lease.
- apiGroups: [""]
  resources: [events]
  verbs: [create]
# One agent at a time.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [{{ $name }}]
  verbs: [get, patch]
# People delete the Lease to have a new leader; a name cannot be told where one is made.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
- {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
---
# Filled by the agent.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
type: Opaque
---
# Held by the agent.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
{{- if and .Values.joinToken (not .Values.joinTokenSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $token }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
type: Opaque
stringData:
  token: {{ .Values.joinToken | quote }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
data:
  agent.yaml: {{- $config | toYaml | indent 1 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
spec:
  selector: {{- include "rialto.selector" $selector | nindent 4 }}
  # Parts get their first certificates before the agent is ready in every other respect.
  publishNotReadyAddresses: true
  ports:
  - {name: local, port: 9905, targetPort: local}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
spec:
  replicas: {{ dig "replicas" 1 .Values.agent }}
  # The new agent stands by before the old one stops and frees the Lease.
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  selector:
    matchLabels: {{- include "rialto.selector" $selector | nindent 6 }}
  template:
    metadata: {{- include "rialto.podMetadata" (dict "root" $ "part" "agent" "config" $config "port" 9902) | nindent 6 }}
    spec:
      {{- include "rialto.pod" $selector | nindent 6 }}
      containers:
      - {{ include "rialto.container" $selector | indent 8 | trim }}
        env:
        - {name: HOSTNAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        ports:
        - {name: local, containerPort: 9905}
        - {name: admin, containerPort: 9902}
        # Until the Service leads to its successor.
        lifecycle: {preStop: {sleep: {seconds: 3}}}
        volumeMounts:
        - {name: config, mountPath: /etc/rialto, readOnly: true}
        - {name: data, mountPath: /var/lib/rialto}
        {{- if $token }}
        - {name: join, mountPath: /var/run/rialto-join, readOnly: true}
        {{- end }}
      volumes:
      - {name: config, configMap: {name: {{ $name }}}}
      - {name: data, emptyDir: {}}
      {{- if $token }}
      - {name: join, secret: {secretName: {{ $token }}, optional: true}}
      {{- end }}
