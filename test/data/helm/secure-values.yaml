existingSecret: cairn-auth
config:
  cluster:
    ranges: 16
  client.max: 1000000
extraHosts: [db.example.com]
tls:
  enabled: true
  issuerRef: {name: authority, kind: ClusterIssuer}
users:
  secretName: cairn-users
backup:
  stores: [main=https://s3.example.com/bucket/cairn]
  credentialsSecret: cairn-s3
  keySecret: cairn-backup-key
  caSecret: cairn-s3-ca
  schedule: {every: 6h, keepLast: 4, keepFor: 30d}
