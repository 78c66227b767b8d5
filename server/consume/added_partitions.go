package consume

import (
	"context"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/ingest"
)

// An upsert or dedup table that consumes its stream directly resolves keys within each partition. When a
// Kafka topic gains partitions, producers move keys between the old partitions as well, and they may do so
// before any server has discovered the new ones. Consumers therefore append a record only after a listing
// that began later than its fetch has shown no new partition. Otherwise they wait for the controller to
// pause the table (see tables.OffsetMover.PauseIfRepartitioned). Kinesis needs no such check, because it
// closes a shard before it moves the shard's keys.

// keysAreInPlace reports whether no record of b can have been assigned to its partition after the stream
// gained partitions, unless an operator has accepted these.
func (c *Consumer) keysAreInPlace(ctx context.Context, b *ingest.RawBatch) (bool, error) {
	if b.Next <= c.checkedEnd || !c.table.Model().HasKeyIndex() || c.streamConfig().Kind != "kafka" {
		return true, nil
	}
	parts, err := c.rt.stream.PartitionsAsOf(ctx, time.Now())
	if err != nil {
		return false, err
	}
	// The controller pauses the table before it registers new partitions, so no view has only the latter.
	t := c.env.View.State().Tables[c.table.ID]
	if t == nil || isRepartitioned(t) || slices.ContainsFunc(parts, func(p ingest.Partition) bool { return t.Partitions[p.ID] == nil }) {
		c.rt.stream.RequestDiscovery()
		c.reader.Sleep(ctx, 100*time.Millisecond)
		return false, nil
	}
	c.checkedEnd = max(b.Next, b.HighWatermark)
	return true, nil
}

// isRepartitioned reports whether t is paused because its stream has gained partitions. t may be nil.
func isRepartitioned(t *clusterview.Table) bool {
	return t != nil && t.Pause().GetCode() == clusterstate.TableRepartitioned
}
