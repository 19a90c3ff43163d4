existingSecret: cairn-auth
config:
  cluster.ranges: 16
