apiVersion: v1
kind: Service
metadata: {name: admin}
spec: {selector: {app: admin}}
---
apiVersion: v1
kind: Service
metadata: {name: api}
spec: {selector: {app: api}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}}
---
# A call must pass both this and the next.
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: pods}
spec: {selector: {matchLabels: {app: admin}}}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: waypoint}
spec: {targetRefs: [{kind: Service, name: admin}], rules: [{}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: trial, annotations: {istio.io/dry-run: "True"}}
spec: {selector: {matchLabels: {app: api}}, rules: [{}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec: {template: {metadata: {labels: {app: web}}}}
---
# Only its pods show that the next policy protects `web`.
apiVersion: argoproj.io/v1alpha1
kind: Rollout
metadata: {name: web}
spec: {template: {metadata: {labels: {app: web, tier: secret}}}}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: secret}
spec: {selector: {matchLabels: {app: web, tier: secret}}}
