apiVersion: v2
name: alluvium
description: "A real-time OLAP database for SQL queries on streaming data"
type: application
version: 0.1.0
kubeVersion: ">= 1.27.0-0"
