# An agent; each cluster has one. The token is only needed until the agent has joined.
id: agent
dataFolder: /var/lib/rialto/agent
registry:
  static: /etc/rialto/fleet.yaml
socket: /run/rialto/agent.sock
listen: 127.0.0.1:9905
tokenFile: /etc/rialto/join.token
admin: 127.0.0.1:9902
