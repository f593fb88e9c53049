# Agent, gateway and DNS proxy of one machine in one process: `rialto node --config node.yaml`.
agent:
  dataFolder: /var/lib/rialto/agent
  registry:
    static: /etc/rialto/fleet.yaml
  socket: /run/rialto/agent.sock
  tokenFile: /etc/rialto/join.token
gateway:
  id: vm-1
  dataFolder: /var/lib/rialto/gateway
  agentSocket: /run/rialto/agent.sock
  tunnel:
    listen: 0.0.0.0:9443
    advertise: 203.0.113.20:9443
dns:
  id: vm-1
  dataFolder: /var/lib/rialto/dns
  agentSocket: /run/rialto/agent.sock
