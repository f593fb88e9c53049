# A control plane node. The first one starts on its own; each further one sets `joinTokenFile`.
id: bridge-1
listen: 0.0.0.0:7600
advertise: bridge-1.example.net:7600
rest: 127.0.0.1:7601
admin: 127.0.0.1:7602
data: /var/lib/rialto/bridge
adminTokenFile: /var/lib/rialto/admin.token
