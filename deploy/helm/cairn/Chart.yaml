apiVersion: v2
name: cairn
description: A clustered database with the Redis API and the guarantees of etcd
type: application
version: 0.34.0
appVersion: "0.34.0"
kubeVersion: ">=1.25.0-0"
