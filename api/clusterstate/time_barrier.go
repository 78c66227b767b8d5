package clusterstate

import (
	"github.com/alluviumdb/alluvium/api/pb"
)

// TimeBarrier returns a command that makes the history up to micros (µs since 1970) final. When it
// succeeds, every commit with a timestamp up to micros has been applied, and all further commits
// get later timestamps. It is encoded as an empty batch, which changes no state.
func TimeBarrier(micros int64) *pb.Command {
	return &pb.Command{TimeMicros: micros, Body: &pb.Command_Batch{Batch: &pb.Batch{}}}
}

// IsTimeBarrier reports whether cmd is the no-op command that forces all later commits to have
// timestamps after a given time (see TimeBarrier).
func IsTimeBarrier(cmd *pb.Command) bool {
	return cmd.GetBatch() != nil && len(cmd.GetBatch().Commands) == 0
}
