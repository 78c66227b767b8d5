package server

import (
	"fmt"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// missedPartitions returns the partitions that were created and expired between two discoveries:
// unlisted IDs between the highest known and the highest listed. Their consumers report the gap.
func missedPartitions(table *clusterview.Table, parts []ingest.Partition) (out []ingest.Partition) {
	type topic struct {
		stream string
		place  uint32 // position among the table's streams, which may lack identities
	}
	of := func(stream string, id uint32) topic {
		if table.Def == nil || len(streamOf(table.Def).Others) == 0 {
			return topic{stream: stream}
		}
		return topic{stream, id / schema.TopicPartitions}
	}
	next := map[topic]uint32{}
	for _, p := range table.Partitions {
		next[of(p.Stream, p.Id)] = max(next[of(p.Stream, p.Id)], p.Id+1)
	}
	listed := map[uint32]bool{}
	for _, p := range parts {
		listed[p.ID] = true
	}
	for _, p := range parts {
		for id := next[of(p.Stream, p.ID)]; id > 0 && id < p.ID; id++ {
			if !listed[id] {
				listed[id] = true
				out = append(out, ingest.Partition{ID: id, Name: fmt.Sprint(id), Stream: p.Stream, Closed: true})
			}
		}
	}
	return out
}

// lastDiscovery returns the latest known time, in Unix ms, at which a stream's partitions were
// listed. Unknown partitions are newer, so all their records are needed. It returns 0 if the stream
// was never read.
func (rt *tableRuntime) lastDiscovery(table *clusterview.Table, stream string) int64 {
	var latest int64
	for _, s := range table.Segments {
		if s.Stream == stream {
			latest = max(latest, s.CreatedMicros, s.EndedMicros)
		}
	}
	if latest == 0 || rt.discoveredAt.IsZero() {
		return latest / 1000
	}
	return max(latest/1000, rt.discoveredAt.UnixMilli())
}
