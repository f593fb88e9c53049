{{- /* Helm 4 would overwrite the CRDs in `crds/`, and fails if something else manages them. */}}
{{- if dig "ifMissing" false (.Values.crds | default dict) }}
{{- range $path, $_ := .Files.Glob "crds/*.yaml" }}
{{- $crd := $.Files.Get $path | fromYaml }}
{{- if not (lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" $crd.metadata.name) }}
{{- $kept := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" }}
---
{{ mergeOverwrite $crd (dict "metadata" (dict "annotations" $kept)) | toYaml }}
{{- end }}
{{- end }}
{{- end }}
