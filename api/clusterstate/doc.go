// Package clusterstate interprets the messages of api/pb that make up the cluster state: tables,
// segments, commits, history horizons, tiers and encryption keys. Controllers, brokers and servers
// share these rules so that they agree on what the state means. The state itself lives in
// controller/state, and each node's copy in api/clusterview.
package clusterstate
