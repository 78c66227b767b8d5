package rebucket

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/server/expiry"
)

// maxAgeSpan limits the difference in age between the inputs of a new segment. Retention deletes whole
// segments, so older rows stay until the newest row of their segment expires.
const maxAgeSpan = 24 * time.Hour

// Input is a segment of an upsert table.
type Input struct {
	build.MergeInput
	Record *pb.Segment
}

// CopyUpserts copies the rows of an upsert or dedup table, and numbers them consecutively. The segments
// of each bucket must be in order. All versions of a key come from one bucket, so they keep their order.
func (w *Writer) CopyUpserts(ctx context.Context, inputs []Input) error {
	w.start()
	truncated, err := w.copyTruncation(inputs)
	if err != nil {
		return err
	}
	since := int64(0)
	for _, in := range oldestFirst(inputs) {
		if w.micros = in.Record.EndedMicros; w.micros-since > maxAgeSpan.Microseconds() {
			if err := w.flushAll(); err != nil {
				return err
			}
			since = w.micros
		}
		err := w.read(in, func(_ *schema.Table, rows *column.Batch, seqs []uint64) error {
			first, _ := slices.BinarySearch(seqs, truncated[in.Record.Partition])
			return cmp.Or(ctx.Err(), w.addByKey(rows.Slice(first, rows.N), in.Record.SchemaVersion))
		})
		if err != nil {
			return fmt.Errorf("segment %s: %w", in.Record.Name, err)
		}
	}
	return w.flushAll()
}

func (w *Writer) read(in Input, f func(*schema.Table, *column.Batch, []uint64) error) error {
	def, err := w.definition(in.Record.SchemaVersion)
	if err != nil {
		return err
	}
	return expiry.ReadSegment(in.Segment, def, in.Drop, batchRows, func(rows *column.Batch, seqs []uint64) error { return f(def, rows, seqs) })
}

func (w *Writer) addByKey(rows *column.Batch, version uint32) error {
	parts, err := w.split(rows, version)
	for b, part := range parts {
		if err == nil && len(part) > 0 {
			err = w.add(schema.Bucket(b), version, take(rows, part), nil)
		}
	}
	return err
}

// copyTruncation handles the TRUNCATE events of a change stream. Each is stored in every bucket as a marker
// row with a NULL key, and must not hide the later rows of other buckets. copyTruncation therefore writes
// one marker before all other rows. It returns the first row after the last marker of each partition.
func (w *Writer) copyTruncation(inputs []Input) (map[uint32]uint64, error) {
	if def, err := w.definition(w.Table.SchemaVersion); err != nil || !def.AppliesTruncate() {
		return nil, err
	}
	truncated := map[uint32]uint64{}
	var marker *column.Batch
	var version uint32
	for _, in := range inputs {
		err := w.read(in, func(def *schema.Table, rows *column.Batch, seqs []uint64) error {
			keys := rowblock.KeyColumns(def, rows)
			for i, seq := range seqs {
				if !slices.ContainsFunc(keys.Cols, func(v *column.Vector) bool { return !v.IsNull(i) }) {
					marker, version, w.micros = take(rows, []int{i}), in.Record.SchemaVersion, in.Record.EndedMicros
					truncated[in.Record.Partition] = seq + 1
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	for b := 0; marker != nil && b < len(w.Buckets); b++ {
		if err := w.add(schema.Bucket(b), version, marker, nil); err != nil {
			return nil, err
		}
	}
	return truncated, nil
}

// oldestFirst sorts inputs by age, but keeps the order within each partition even if clocks have jumped.
func oldestFirst(inputs []Input) []Input {
	latest, ended := map[uint32]int64{}, map[*pb.Segment]int64{}
	for _, in := range inputs {
		seg := in.Record
		latest[seg.Partition] = max(latest[seg.Partition], seg.EndedMicros)
		ended[seg] = latest[seg.Partition]
	}
	return slices.SortedStableFunc(slices.Values(inputs), func(a, b Input) int { return cmp.Compare(ended[a.Record], ended[b.Record]) })
}
