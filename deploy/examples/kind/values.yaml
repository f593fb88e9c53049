# Values of the chart `rialto` for a cluster without load balancers, such as kind's: one gateway on
# a node port. Also set `gateway.advertise` to the node's name or address, with that port.
gateway:
  replicas: 1
  service: {type: NodePort, nodePort: 30443}
