# Registers a cluster or VM fleet before its agent joins. The ranges shown are the defaults.
apiVersion: rialto.dev/v1alpha1
kind: Cluster
metadata:
  name: east
spec:
  region: eu
  vipRange: 246.0.0.0/16
  vipRange6: fd52:6961:6c74:6f00::/64
  # The ranges of the cluster's own pods, services and hosts. Virtual IPs must not overlap them.
  reservedRanges: [10.0.0.0/8]
