# A DNS proxy; point the workloads' resolv.conf at it.
id: east-dns-1
dataFolder: /var/lib/rialto/dns
agentSocket: /run/rialto/agent.sock
listen: [127.0.0.1:53, 10.0.0.1:53]
upstreams: [192.0.2.53:53]
clients: [127.0.0.0/8, 10.0.0.0/8]
admin: 127.0.0.1:9904
