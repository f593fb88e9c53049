# An edge gateway; each process serves one Gateway of its cluster.
gateway: books/public
id: edge-1
dataFolder: /var/lib/rialto/edge
agentSocket: /run/rialto/agent.sock
admin: 127.0.0.1:9906
accessLog: stdout
handoverTimeMax: 5s
drainTimeMax: 25s
