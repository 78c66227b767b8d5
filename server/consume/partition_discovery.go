package consume

import (
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/server/streams"
)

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

// register proposes the partitions that the cluster does not know yet.
func (rt *tableRuntime) register(l streams.Listing) (err error) {
	def := rt.Def()
	table := rt.env.View.State().Tables[def.ID]
	if table == nil {
		return nil
	}
	rt.svc.reconnectReplaced(def.ID, l.Partitions)
	var fresh []*pb.Partition
	for _, p := range streams.WithMissed(l.Partitions, streamOf(def), table.Partitions) {
		if isRegistered(table.Partitions[p.ID], p) {
			continue
		}
		off, err := l.ResolveStart(rt.Ctx, streamOf(def), p, len(table.Partitions) == 0, rt.lastDiscovery(table, p.Stream))
		if err != nil {
			return err
		}
		fresh = append(fresh, &pb.Partition{TableId: def.ID, Id: p.ID, Name: p.Name, Parents: p.Parents,
			StartOffset: []byte(off), StartOffsetText: l.Source.FormatOffset(off), Stream: p.Stream})
	}
	rt.discoveredAt = l.Time
	if len(fresh) == 0 {
		return nil
	}
	r := &pb.ProposePartitionsRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: rt.env.Instance.Id, TableId: def.ID,
		Partitions: fresh, TimeMicros: time.Now().UnixMicro(),
	}
	if len(table.Partitions) == 0 {
		if r.Repartitioned, err = startsBeforeRepartition(rt.Ctx, def, l.Source, fresh); err != nil {
			return err
		}
	}
	_, err = rt.env.Controller.ProposePartitions(rt.Ctx, r)
	return err
}

// isRegistered reports whether the cluster state's entry p is up to date for a partition that the
// stream listed. It returns false if the partition is new, if the stream now reports an ID that p
// lacks, or if the stream's ID changed while the partition has no consumer. A running consumer
// reports such a change itself.
func isRegistered(p *pb.Partition, seen ingest.Partition) bool {
	return p != nil && (seen.Stream == "" || p.Stream == seen.Stream || p.Stream != "" && p.Opened && !p.Done)
}
