package pkindex

import (
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

const (
	// sampledKeys is the size of a partition's sample. Each key adds 8 bytes to every heartbeat.
	sampledKeys = 64
	// sampleRound is how long servers sample the same part of the key space. Rounds follow the wall
	// clock, so servers need no coordination. The leader compares samples several times in a round,
	// which tolerates some seconds of clock skew. More skew can hide an overlap, but never causes one.
	sampleRound = 30 * time.Second
)

// SampleKeys returns a sample of each index. It has key hashes only for a table that consumes its stream directly,
// because only such tables rely on producers to keep a key in one partition. It waits for the lock of their indexes.
func (s *Set) SampleKeys(now time.Time) (out []*pb.KeySample) {
	round := uint64(now.UnixNano() / int64(sampleRound))
	for _, part := range s.All() {
		sample := &pb.KeySample{TableId: part.id.Table, Partition: part.id.Partition, LateRowsRecorded: part.lateRowsRecorded.Load()}
		if part.def.Source() == schema.SourceStream {
			sample.Hashes = part.Index().SampleKeys(round, sampledKeys)
		}
		out = append(out, sample)
	}
	return out
}
