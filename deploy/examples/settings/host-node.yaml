# The host proxy of a fleet's machine: `rialto node --config host-node.yaml`.
host:
  dataFolder: /var/lib/rialto/host
  # From `rialto join token --cluster NAME --hosts`.
  tokenFile: /etc/rialto/join.token
  workloads: /etc/rialto/host.yaml
