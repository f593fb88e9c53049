apiVersion: v2
name: rialto-bridge
description: The control plane of a Rialto federation - a Raft group on persistent volumes, with backups.
type: application
version: 0.1.0
appVersion: 0.1.0
kubeVersion: ">=1.30.0-0"
