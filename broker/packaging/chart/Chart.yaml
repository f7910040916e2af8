apiVersion: v2
name: ringlane
description: A broker for Apache Kafka clients
type: application
version: 0.10.0
appVersion: 0.10.0
kubeVersion: ">=1.25.0-0"
