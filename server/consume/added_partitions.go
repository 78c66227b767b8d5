package consume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/kafka"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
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

const (
	checkedKeys    = 1000             // the most keys of a partition that startsBeforeRepartition checks
	checkedBytes   = 8 << 20          // the most data of a partition that it reads
	keyReaders     = 8                // the number of partitions that it reads concurrently
	keyReadTimeout = 30 * time.Second // a fetch can have several megabytes
)

// startsBeforeRepartition reports whether a new table would read records from before its topic last gained
// partitions. If so, those are the first records of the older partitions. parts are all partitions of the topic.
func startsBeforeRepartition(ctx context.Context, def *schema.Table, src ingest.Source, parts []*pb.Partition) (bool, error) {
	if !def.Model().HasKeyIndex() || streamOf(def).Kind != "kafka" || len(parts) < 2 {
		return false, nil
	}
	slices.SortFunc(parts, func(a, b *pb.Partition) int { return int(a.Id) - int(b.Id) })
	keys := make([][][]byte, len(parts))
	var readers safego.Group
	readers.SetLimit(keyReaders)
	for i, p := range parts {
		readers.Start(func() (err error) {
			keys[i], err = firstKeys(ctx, src, p)
			if err == nil || errors.As(err, new(*ingest.OutOfRangeError)) { // the consumer reports a gap
				return nil
			}
			return fmt.Errorf("could not read the first records of partition %s: %w", p.Name, err)
		})
	}
	err := readers.Wait()
	return err == nil && kafka.WasRepartitioned(keys), err
}

// firstKeys returns the record keys at the start offset of p.
func firstKeys(ctx context.Context, src ingest.Source, p *pb.Partition) (keys [][]byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, keyReadTimeout)
	defer cancel()
	at := ingest.Offset(p.StartOffset)
	_, end, err := src.Bounds(ctx, p.Id)
	if err != nil || at >= end {
		return nil, err
	}
	records, bytes := 0, 0
	err = ingest.Scan(ctx, src, p.Id, at, end, func(r *ingest.Record) bool {
		if records, bytes = records+1, bytes+len(r.Value); len(r.Key) > 0 {
			keys = append(keys, slices.Clone(r.Key))
		}
		return records < checkedKeys && bytes < checkedBytes
	})
	return keys, err
}

// isRepartitioned reports whether t is paused because its stream has gained partitions. t may be nil.
func isRepartitioned(t *clusterview.Table) bool {
	return t != nil && t.Pause().GetCode() == clusterstate.TableRepartitioned
}
