package state

import "github.com/alluviumdb/alluvium/api/pb"

// logEntry is the log entry being applied. It is a component's only source of time and versions.
type logEntry struct {
	Index   uint64
	Command *pb.Command
	// Emit publishes a change to watchers, unless the command is rejected later.
	Emit func(*pb.Change)
}
