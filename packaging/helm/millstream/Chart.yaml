apiVersion: v2
name: millstream
description: A secured Millstream cluster, or workers beside Apache Kafka
type: application
version: 0.4.0
appVersion: 0.4.0
