package state

import (
	"cmp"

	"github.com/alluviumdb/alluvium/api/pb"
)

// logEntry is the log entry being applied. It is a component's only source of time and versions.
type logEntry struct {
	Index   uint64
	Command *pb.Command
	Limits  *pb.BufferLimits // of the outermost command
	// Emit publishes a change to watchers, unless the command is rejected later.
	Emit func(*pb.Change)
}

// bufferLimit returns the size that a field of pb.BufferLimits selects for a buffer.
func bufferLimit(bytes, largest uint64) uint64 { return min(cmp.Or(bytes, largest), largest) }
