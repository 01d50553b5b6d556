apiVersion: v2
name: starling
description: A Redis Cluster compatible store that forms, repairs and scales itself, without an operator
type: application
version: 1.4.0
appVersion: "1.4.0"
kubeVersion: ">=1.27.0-0"
keywords: [redis, valkey, cluster, key-value]
