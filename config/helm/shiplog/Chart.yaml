apiVersion: v2
name: shiplog
description: A replicated key-value store over HTTP, with automatic failover
type: application
version: 2.1.0
appVersion: 2.1.0
# The preStop hook uses the action "sleep", which is on by default from this version.
kubeVersion: '>=1.30.0-0'
