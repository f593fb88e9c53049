{{- /* Helm 4 would overwrite the CRDs in `crds/`, and fails if something else manages them. */}}
{{- if dig "ifMissing" false (.Values.crds | default dict) }}
{{- range $path, $_ := .Files.Glob "crds/*.yaml" }}
{{- $crd := $.Files.Get $path | fromYaml }}
{{- $live := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" $crd.metadata.name }}
{{- $own := and
  (eq (dig "metadata" "labels" "app.kubernetes.io/managed-by" "" $live) "Helm")
  (eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $live) $.Release.Name)
  (eq (dig "metadata" "annotations" "meta.helm.sh/release-namespace" "" $live) $.Release.Namespace)
}}
{{- /* A CRD that this release created stays in it as it is, or `helm rollback` would fail. */}}
{{- if $own }}
{{- $_ := set $crd "metadata" (pick $live.metadata "name" "labels" "annotations") }}
{{- $_ = set $crd "spec" $live.spec }}
{{- end }}
{{- if or $own (not $live) }}
{{- $kept := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" }}
---
{{ mergeOverwrite $crd (dict "metadata" (dict "annotations" $kept)) | toYaml }}
{{- end }}
{{- end }}
{{- end }}
