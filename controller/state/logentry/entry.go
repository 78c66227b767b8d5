// Package logentry defines the context that components of the cluster state receive for the command
// being applied.
package logentry

import "github.com/alluviumdb/alluvium/api/pb"

// Entry is the log entry being applied. It is a component's only source of time and versions.
type Entry struct {
	Index   uint64
	Command *pb.Command
	// Emit publishes a change to watchers, unless the command is rejected later.
	Emit func(*pb.Change)
}
