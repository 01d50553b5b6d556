apiVersion: v2
name: starling
description: A Redis Cluster compatible store that forms, repairs and scales itself, without an operator
type: application
version: 3.0.0-dev
appVersion: "3.0.0-dev"
kubeVersion: ">=1.27.0-0"
keywords: [redis, valkey, cluster, key-value]
