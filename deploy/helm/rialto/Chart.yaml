apiVersion: v2
name: rialto
description: Joins a Kubernetes cluster to a Rialto federation - agent, gateways and DNS proxies.
type: application
version: 0.1.0
appVersion: 0.1.0
kubeVersion: ">=1.30.0-0"
