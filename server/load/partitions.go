package load

import (
	"context"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// maxPartitionWriters limits the segments that one work unit builds at a time, because they share
// the unit's memory budget. If the table has more partitions, several partitions share a segment.
const maxPartitionWriters = 128

// partitioning assigns rows to partition writers. The zero value uses a single writer.
type partitioning struct {
	schema.Partitioning
	column int // index of the partition column in the schema's fields
}

// partitioning returns how rows are divided among segments. It uses the first column, in schema
// order, that is configured with more than one partition.
func (o *Options) partitioning() partitioning {
	if o.Table.Config == nil || o.Name != "" {
		return partitioning{}
	}
	for i := range o.Table.Schema.Fields {
		if how := o.Table.Config.Indexing.Partition[o.Table.Schema.Fields[i].Name]; how.Count > 1 {
			return partitioning{how, i}
		}
	}
	return partitioning{}
}

func (p partitioning) divides() bool { return p.Count > 1 }

func (p partitioning) writerCount() int { return min(max(p.Count, 1), maxPartitionWriters) }

// writerIndex returns the writer for row i. NULL goes to writer 0.
func (p partitioning) writerIndex(batch *column.Batch, i int) int {
	x := batch.Cols[p.column].Value(i)
	if x.Null {
		return 0
	}
	return int(p.Of(x.B, x.I, x.Type.Kind() == schema.KindBytes) % maxPartitionWriters)
}

// add buffers a batch, and reserves memory for all buffered rows.
func (rl *rowLoader) add(ctx context.Context, batch *column.Batch) error {
	if err := rl.route(ctx, batch); err != nil || rl.l.opt.reserve == nil {
		return err
	}
	for buffered, peak := rl.memory(); buffered > 0 && rl.l.opt.exceedsBuildMemory(peak); buffered, peak = rl.memory() {
		if err := rl.flushLargest(ctx, buffered); err != nil {
			return err
		}
	}
	return rl.reserve()
}

// memory returns the size of all buffered rows, and the peak if the writers are flushed one at a time.
func (rl *rowLoader) memory() (buffered, peak int64) {
	var working int64
	for _, w := range rl.writers {
		if w.b != nil {
			buffered, working = buffered+w.b.MemoryBytes(), max(working, w.b.PeakBytes()-w.b.MemoryBytes())
		}
	}
	return buffered, buffered + working
}

func (rl *rowLoader) reserve() error {
	if rl.l.opt.reserve == nil {
		return nil
	}
	_, peak := rl.memory()
	return rl.l.opt.reserve(peak)
}

// route appends each row to its partition's writer.
func (rl *rowLoader) route(ctx context.Context, batch *column.Batch) error {
	if !rl.by.divides() {
		return rl.addTo(ctx, &rl.writers[0], batch)
	}
	for i := range batch.N {
		l := &rl.writers[rl.by.writerIndex(batch, i)]
		l.picked = append(l.picked, uint32(i))
	}
	part := column.Batch{Cols: make([]*column.Vector, len(batch.Cols))}
	for k, v := range batch.Cols {
		part.Cols[k] = column.New(v.Type, 0)
	}
	for i := range rl.writers {
		l := &rl.writers[i]
		if part.N = len(l.picked); part.N == 0 {
			continue
		}
		for k, v := range batch.Cols {
			kernel.Gather(v, l.picked, part.Cols[k])
		}
		l.picked = l.picked[:0]
		if err := rl.addTo(ctx, l, &part); err != nil {
			return err
		}
	}
	return rl.flushLargest(ctx, segmentMemory)
}

// flushLargest flushes the largest writers until their total memory is below limit.
func (rl *rowLoader) flushLargest(ctx context.Context, limit int64) error {
	for buffered, _ := rl.memory(); buffered >= limit; buffered, _ = rl.memory() {
		var largest *partitionWriter
		for i := range rl.writers {
			if l := &rl.writers[i]; l.b != nil && (largest == nil || l.b.MemoryBytes() > largest.b.MemoryBytes()) {
				largest = l
			}
		}
		if err := rl.flush(ctx, largest); err != nil {
			return err
		}
	}
	return nil
}
