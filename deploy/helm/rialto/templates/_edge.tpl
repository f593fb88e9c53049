{{- /* The agent's `registry.kubernetes.edge`, as JSON. */ -}}
{{- define "rialto.edgeSettings" -}}
{{- $edge := .Values.edge }}
{{- $image := .Values.image }}
{{- $version := ternary (printf "@%s" $image.digest) (printf ":%s" ($image.tag | default .Chart.AppVersion)) (not (empty $image.digest)) }}
{{- $container := dict "image" (print $image.repository $version) "imagePullPolicy" $image.pullPolicy }}
{{- range $name := list "resources" "securityContext" }}
{{- with index $edge $name }}{{ $_ := set $container $name . }}{{ end }}
{{- end }}
{{- if or .Values.proxy .Values.proxySecret }}
{{- $id := dict "name" "RIALTO_ID" "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.name")) }}
{{- $proxy := dict "name" "RIALTO_PROXY" "value" .Values.proxy }}
{{- /* A pod reads only Secrets of its own namespace, which is the Gateway's. */}}
{{- with .Values.proxySecret }}
{{- $proxy = dict "name" "RIALTO_PROXY" "valueFrom" (dict "secretKeyRef" (dict "name" . "key" "url" "optional" true)) }}
{{- end }}
{{- $_ := set $container "env" (list $id $proxy) }}
{{- end }}
{{- $pod := dict }}
{{- range $name := list "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
{{- with index $edge $name }}{{ $_ := set $pod $name . }}{{ end }}
{{- end }}
{{- with $edge.podSecurityContext }}{{ $_ := set $pod "securityContext" . }}{{ end }}
{{- with .Values.imagePullSecrets }}{{ $_ := set $pod "imagePullSecrets" . }}{{ end }}
{{- $any := trimPrefix "\"" (include "rialto.any" .) }}
{{- $config := dict "admin" (printf "%s:9906" $any) "tunnel" (dict "source" (trimAll "[]" $any)) }}
{{- with .Values.certificateGrace }}{{ $_ := set $config "certificateGrace" . }}{{ end }}
{{- $config = mergeOverwrite $config (deepCopy ($edge.config | default dict)) }}
{{- $settings := dict "container" $container "pod" $pod "config" $config "log" .Values.log }}
{{- $_ := set $settings "service" ($edge.service | default dict) }}
{{- $_ = set $settings "secretNamespaces" ($edge.secretNamespaces | default list) }}
{{- $_ = set $settings "replicas" $edge.replicas }}
{{- $_ = set $settings "disruptionBudget" (ne (toString $edge.disruptionBudget) "false") }}
{{- $files := list }}
{{- range include "rialto.copiedPullSecrets" . | fromJsonArray }}
{{- $files = append $files (print "/var/run/rialto-pull/" .name) }}
{{- end }}
{{- with $files }}{{ $_ = set $settings "pullSecretFiles" . }}{{ end }}
{{- toJson $settings }}
{{- end }}

{{- /* The image pull Secrets that the agent mounts and copies for edges, as JSON. */ -}}
{{- define "rialto.copiedPullSecrets" -}}
{{- $edge := .Values.edge | default dict }}
{{- if and $edge.enabled $edge.copyImagePullSecrets }}
{{- if not $edge.secretNamespaces }}{{ fail "edge.copyImagePullSecrets: list the namespaces of the Gateways in edge.secretNamespaces" }}{{ end }}
{{- toJson (.Values.imagePullSecrets | default list) }}
{{- else }}[]{{ end }}
{{- end }}
