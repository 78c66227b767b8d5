package consume

import (
	"context"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/streams"
)

// missedPartitions returns the stream partitions that were created and expired between two polls,
// and so were never listed. They show up as unlisted IDs between the highest known ID and the
// highest listed ID. They are registered anyway, so that their consumers report the lost records.
func missedPartitions(table *clusterview.Table, parts []ingest.Partition) (out []ingest.Partition) {
	type topic struct {
		stream string
		place  uint32 // index among the table's streams; distinguishes streams whose source reports no ID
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
// listed, or 0 if the stream was never read. A partition that is not registered yet was created
// after that time, so all of its records must be read.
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

// discover proposes partitions that the cluster does not know yet. The initial partitions start at
// the configured position. Later ones start at their first record, so nothing written between two
// polls is lost.
func (rt *tableRuntime) discover(ctx context.Context, src ingest.Source) error {
	now := time.Now()
	parts, err := src.Partitions(ctx)
	if err != nil {
		return err
	}
	def := rt.Def()
	table := rt.env.View.State().Tables[def.ID]
	if table == nil {
		return nil
	}
	start, err := streams.ParseStart(streamOf(def))
	if err != nil {
		return err
	}
	if len(table.Partitions) > 0 {
		start = ingest.Start{Kind: ingest.StartEarliest}
	}
	rt.svc.reconnectReplaced(def.ID, parts)
	var fresh []*pb.Partition
	for _, p := range append(parts, missedPartitions(table, parts)...) {
		if isRegistered(table.Partitions[p.ID], p) {
			continue
		}
		at := streams.PartitionStart(p, start)
		if at.Kind == ingest.StartEarliest {
			at.Timestamp = rt.lastDiscovery(table, p.Stream)
		}
		off, err := src.Resolve(ctx, p.ID, at)
		if err != nil {
			return fmt.Errorf("could not find the start of partition %s: %w", p.Name, err)
		}
		fresh = append(fresh, &pb.Partition{TableId: def.ID, Id: p.ID, Name: p.Name, Parents: p.Parents,
			StartOffset: []byte(off), StartOffsetText: src.FormatOffset(off), Stream: p.Stream})
	}
	rt.discoveredAt = now
	if len(fresh) == 0 {
		return nil
	}
	_, err = rt.env.Controller.ProposePartitions(ctx, &pb.ProposePartitionsRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: rt.env.Instance.Id, TableId: def.ID,
		Partitions: fresh, TimeMicros: time.Now().UnixMicro(),
	})
	return err
}

// isRegistered reports whether the cluster state's entry p is up to date for a partition that the
// stream listed. It returns false if the partition is new, if the stream now reports an ID that p
// lacks, or if the stream's ID changed while the partition has no consumer. A running consumer
// reports such a change itself.
func isRegistered(p *pb.Partition, seen ingest.Partition) bool {
	return p != nil && (seen.Stream == "" || p.Stream == seen.Stream || p.Stream != "" && p.Opened && !p.Done)
}
