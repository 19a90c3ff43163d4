# What a node in a container starts from; everything can be changed by variables (docs/operating/configuration.md). It is reached
# from outside of the container, so it does not start without requirepass, peer.secret and admin.token.
data_dir: /data
client:
  listen: 0.0.0.0:6379
peer:
  listen: 0.0.0.0:7379
admin:
  listen: 0.0.0.0:8379
