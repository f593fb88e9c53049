{{- $edge := .Values.edge | default dict }}
{{- if $edge.enabled }}
{{- if ne .Values.mode "Control" }}{{ fail "edge.enabled: edge gateways need `mode: Control`" }}{{ end }}
{{- $name := printf "%s-%s-edge" .Release.Namespace .Release.Name }}
{{- $agent := dict "kind" "ServiceAccount" "name" (printf "%s-agent" .Release.Name) "namespace" .Release.Namespace }}
{{- with dig "className" "rialto" $edge }}
# Needs Gateway API's CRDs, which Rialto never installs.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: {{ . | quote }}
  labels: {{- include "rialto.labels" $ | nindent 4 }}
spec:
  controllerName: rialto.dev/agent
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
rules:
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses, gateways, listenersets, referencegrants]
  verbs: [list, watch]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses/status, gateways/status, listenersets/status]
  verbs: [patch]
# For a Gateway's `parametersRef`. The agent asks only for those labelled rialto.dev/edge-parameters.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [list, watch]
# Each Gateway gets these in its own namespace.
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [services, serviceaccounts]
  verbs: [get, list, watch, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels: {{- include "rialto.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects: [{{ toJson $agent }}]
{{- range $edge.secretNamespaces }}
---
# To check the certificates of listeners, and to copy those that a ReferenceGrant shares.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ . | quote }}
  labels: {{- include "rialto.labels" $ | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ . | quote }}
  labels: {{- include "rialto.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{{ toJson $agent }}]
{{- end }}
{{- end }}
