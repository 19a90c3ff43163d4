# /etc/cairn/cairn.yaml of a node with an address of its own: put it in place of 192.0.2.11. requirepass, peer.secret and
# admin.token come from /etc/cairn/cairn.env, the same on every node; cairn-make-secrets writes it.
# `cairnd cert enable --config /etc/cairn/cairn.yaml` turns TLS on.
data_dir: /var/lib/cairn
client:
  listen: 0.0.0.0:6379
  advertise: 192.0.2.11:6379   # this node, as clients reach it
  cluster_listen: 0.0.0.0:9379 # the slot map sends cluster clients to this port
peer:
  listen: 0.0.0.0:7379
  advertise: 192.0.2.11:7379   # this node, as the others reach it
admin:
  listen: 0.0.0.0:8379
  advertise: 192.0.2.11:8379
