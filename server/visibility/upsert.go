package visibility

import (
	"context"
	"errors"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/upsert"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/pkindex"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// supersededFilter leaves one row per primary key in upsert and dedup tables.
type supersededFilter struct {
	env  *instance.Env
	keys *pkindex.Set
}

func (s *supersededFilter) Apply(ctx context.Context, in Scan) (_ Scan, err error) {
	in.Segments, err = s.maskSuperseded(ctx, in.Memory, in.Fragment, in.Segments)
	return in, err
}

// maskSuperseded hides the upsert rows that a later version has replaced. Each partition is
// evaluated at a fixed sequence number (see readPoints), so the query sees at most one row per key
// regardless of concurrent ingestion.
//
// If the primary-key index lags slightly, the query catches it up. Otherwise the result is a
// *segstore.MissingError, and the broker retries on another replica.
func (s *supersededFilter) maskSuperseded(ctx context.Context, memory *resource.Account, f *plan.Fragment, segs []segment.Segment) ([]segment.Segment, error) {
	t := s.env.View.State().Tables[f.Leaf.Table.ID]
	if t == nil || t.Def == nil {
		return segs, nil
	}
	ends, err := readPoints(t, f, segs)
	if err != nil {
		return nil, err
	}
	out := slices.Clone(segs)
	pending := map[uint32]bool{} // partitions to which the transaction has written
	for i, seg := range segs {
		m := seg.Metadata()
		part, end := s.keys.ForPartition(t.Def, m.Partition), ends[m.Partition]
		if lacks := end - min(part.Index().Next(), end); lacks > 0 && lacks <= s.keys.MaxIndexLagRows {
			if err := part.CatchUp(ctx, end); err != nil {
				return nil, err
			}
		}
		if part.Index().Next() < end {
			return nil, part.NotReadyError(f.Segments)
		}
		if isUncommitted(seg) {
			pending[m.Partition] = true
			continue
		}
		out[i], err = part.Visible(ctx, seg, end)
		if errors.Is(err, upsert.ErrClosed) && part.Index().Next() >= end { // the index was just replaced
			out[i], err = part.Visible(ctx, seg, end)
		}
		if !m.Consuming && pkindex.ReplacedByPurge(s.env.View.State().Tables[t.Def.ID], m) {
			// After a purge, the index may no longer know which rows of the old segment are
			// superseded.
			return nil, &segstore.MissingError{Segments: []string{m.Name}}
		}
		if err != nil {
			return nil, indexError(err, f, part)
		}
	}
	for partition := range pending {
		if err := s.applyUncommitted(memory, f, t.Def, partition, ends[partition], out); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// applyUncommitted resolves the rows that the fragment's transaction has written to a partition against
// the committed rows before end. It replaces the partition's elements of segs, in which the uncommitted
// segments must follow the others.
func (s *supersededFilter) applyUncommitted(
	memory *resource.Account, f *plan.Fragment, t *schema.Table, partition uint32, end uint64, segs []segment.Segment,
) (err error) {
	defer sqlerr.RecoverAbort(&err)
	merger := pkindex.NewMerger(t)
	if merger != nil && slices.ContainsFunc(f.UncommittedBlocks, func(b plan.UncommittedBlock) bool { return b.SchemaVersion > t.Schema.Version }) {
		// A fragment does not carry the transaction's table config, which has the merge strategies.
		return sqlerr.New(sqlerr.FeatureNotSupported,
			"cannot read table %q in a transaction that has changed its columns and then written to it, because the table merges rows", t.Name).
			WithHint("Commit the ALTER TABLE first.")
	}
	var places []int
	var stored, pending []segment.Segment
	for i, seg := range segs {
		switch {
		case seg.Metadata().Partition != partition:
			continue
		case isUncommitted(seg):
			pending = append(pending, seg)
		default:
			stored = append(stored, seg)
		}
		places = append(places, i)
	}
	part := s.keys.ForPartition(t, partition)
	resolved, err := part.Index().Overlay(memory, t, merger, end, stored, pending)
	for i, seg := range resolved {
		segs[places[i]] = seg
	}
	return indexError(err, f, part)
}

// indexError converts an error of a partition's primary-key index to the error of the fragment.
func indexError(err error, f *plan.Fragment, part *pkindex.Partition) error {
	switch {
	case errors.Is(err, upsert.ErrSnapshotTooOld):
		return sqlerr.New(sqlerr.SnapshotTooOld, "snapshot too old: the row versions of table %q at that snapshot are no longer available", f.Leaf.Table.Name)
	case errors.Is(err, upsert.ErrClosed):
		return part.NotReadyError(f.Segments)
	}
	return err
}

// readPoints returns, by partition, the sequence number after the last committed row that a fragment sees.
func readPoints(t *clusterview.Table, f *plan.Fragment, segs []segment.Segment) (map[uint32]uint64, error) {
	ends, open := map[uint32]uint64{}, map[uint32]bool{}
	for _, seg := range segs {
		m := seg.Metadata()
		end, err := upsert.End(seg)
		if err != nil {
			return nil, err
		}
		if isUncommitted(seg) {
			end = schema.BucketOfPartition(m.Partition).FirstSeq()
		}
		ends[m.Partition] = max(ends[m.Partition], end)
		open[m.Partition] = open[m.Partition] || slices.Contains(f.Consuming, m.Name)
	}
	for partition := range ends {
		if !open[partition] {
			// Segment pruning may have excluded the partition's newest segments from the query, but
			// their rows still supersede older ones.
			ends[partition] = max(ends[partition], lastRow(t, partition))
		}
	}
	marks := f.Snapshot
	// SQL writes committed after the query was planned are hidden, so they must not supersede the
	// rows that it sees.
	if len(marks) == 0 {
		marks = slices.DeleteFunc(slices.Clone(f.ReadWatermarks), func(m plan.SnapshotMark) bool { return !schema.IsWritePartition(m.Partition) })
	}
	for _, mark := range marks {
		if open[mark.Partition] {
			ends[mark.Partition] = min(ends[mark.Partition], mark.Seq)
		} else {
			// Use the snapshot's end instead of the end of segs, because segment pruning may have
			// excluded the segments with the snapshot's newest rows.
			ends[mark.Partition] = mark.Seq
		}
	}
	return ends, nil
}

// lastRow returns the sequence number after the last row of a partition's sealed segments.
func lastRow(t *clusterview.Table, partition uint32) (end uint64) {
	for seg := range t.From(partition, 0) {
		if clusterstate.Visible(seg) && seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
			end = max(end, seg.FirstSeq+clusterstate.SeqCount(seg))
		}
	}
	return end
}
