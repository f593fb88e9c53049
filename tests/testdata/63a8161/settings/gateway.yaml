# A gateway; a cluster has one or several.
id: east-1
dataFolder: /var/lib/rialto/gateway
agentSocket: /run/rialto/agent.sock
tunnel:
  listen: 0.0.0.0:9443
  advertise: 203.0.113.10:9443
capture: bind
admin: 127.0.0.1:9903
accessLog: stdout
drainTimeMax: 25s
