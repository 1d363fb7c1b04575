apiVersion: v2
name: magpie
description: A memcached-compatible cache that forms a replicated cluster
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.23.0-0"
keywords: [cache, memcached, redis]
