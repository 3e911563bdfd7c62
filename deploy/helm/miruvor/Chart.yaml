apiVersion: v2
name: miruvor
description: Distributed key-value store with etcd's API
type: application
version: 0.5.0-dev
appVersion: 0.5.0-dev
kubeVersion: ">=1.27.0-0"
home: https://github.com/miruvor/miruvor
