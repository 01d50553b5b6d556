apiVersion: v2
name: starling
description: A Redis Cluster compatible store that forms, repairs and scales itself, without an operator
type: application
version: 2.0.0
appVersion: "2.0.0"
kubeVersion: ">=1.27.0-0"
keywords: [redis, valkey, cluster, key-value]
