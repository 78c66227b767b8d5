package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/upsert"
)

// supersededFilter leaves one row per primary key in upsert and dedup tables.
type supersededFilter struct {
	env  *serverEnv
	keys *keySets
}

func (s *supersededFilter) Apply(ctx context.Context, in Scan) (_ Scan, err error) {
	in.Segments, err = s.maskSuperseded(ctx, in.Fragment, in.Segments)
	return in, err
}

// maskSuperseded hides the upsert rows that a later version has replaced. Each partition is
// evaluated at a fixed sequence number (see readPoints), so the query sees at most one row per key
// regardless of concurrent ingestion.
//
// If the primary-key index lags slightly, the query catches it up. Otherwise the result is a
// *segstore.MissingError, and the broker retries on another replica.
func (s *supersededFilter) maskSuperseded(ctx context.Context, f *plan.Fragment, segs []segment.Segment) ([]segment.Segment, error) {
	t := s.env.view.State().Tables[f.Leaf.Table.ID]
	if t == nil || t.Def == nil || !t.Def.Config.Replaces() {
		return segs, nil
	}
	ends, err := readPoints(t, f, segs)
	if err != nil {
		return nil, err
	}
	out := slices.Clone(segs)
	for i, seg := range segs {
		m := seg.Metadata()
		k, end := s.keys.forPartition(t.Def, m.Partition), ends[m.Partition]
		if lacks := end - min(k.index().Next(), end); lacks > 0 && lacks <= s.keys.maxIndexLagRows {
			if err := k.catchUp(ctx, end); err != nil {
				return nil, err
			}
		}
		if k.index().Next() < end {
			return nil, k.notReadyError(f.Segments)
		}
		seen, err := k.index().Visible(seg, end)
		if errors.Is(err, upsert.ErrClosed) && k.index().Next() >= end { // the index was just replaced
			seen, err = k.index().Visible(seg, end)
		}
		switch {
		case !m.Consuming && replacedByPurge(s.env.view.State().Tables[t.Def.ID], m): // the index may not know which of its rows were replaced
			return nil, &MissingError{Segments: []string{m.Name}}
		case errors.Is(err, upsert.ErrForgotten):
			return nil, sqlerr.New(sqlerr.SnapshotTooOld, "snapshot too old: row visibility for table %q at that snapshot is no longer available", t.Name)
		case errors.Is(err, upsert.ErrClosed):
			return nil, k.notReadyError(f.Segments)
		case err != nil:
			return nil, err
		}
		out[i] = seen
	}
	return out, nil
}

// readPoints returns, by partition, the sequence number after the last row that a fragment sees.
func readPoints(t *clusterview.Table, f *plan.Fragment, segs []segment.Segment) (map[uint32]uint64, error) {
	ends, open := map[uint32]uint64{}, map[uint32]bool{}
	for _, seg := range segs {
		m := seg.Metadata()
		end, err := upsert.End(seg)
		if err != nil {
			return nil, err
		}
		ends[m.Partition] = max(ends[m.Partition], end)
		open[m.Partition] = open[m.Partition] || slices.Contains(f.Consuming, m.Name)
	}
	for partition := range ends {
		if !open[partition] { // the filter may have pruned the segments with the newest rows
			ends[partition] = max(ends[partition], lastRow(t, partition))
		}
	}
	marks := f.Snapshot
	if len(marks) == 0 { // later SQL writes are hidden, so they must not supersede rows
		marks = slices.DeleteFunc(slices.Clone(f.Seen), func(m plan.SnapshotMark) bool { return m.Partition != api.WritePartition })
	}
	for _, mark := range marks {
		if open[mark.Partition] {
			ends[mark.Partition] = min(ends[mark.Partition], mark.Seq)
		} else { // the filter may have pruned the segments with the newest rows of the snapshot
			ends[mark.Partition] = mark.Seq
		}
	}
	return ends, nil
}

// lastRow returns the number after the last row of a partition's ended segments.
func lastRow(t *clusterview.Table, partition uint32) (end uint64) {
	for seg := range t.From(partition, 0) {
		if api.Visible(seg) && seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
			end = max(end, seg.FirstSeq+api.Numbers(seg))
		}
	}
	return end
}

// maxIndexLagRows is the default limit on the rows that a query indexes itself.
const maxIndexLagRows = 1 << 20

// notReadyError returns the error for a fragment that needs rows that are not indexed yet.
func (k *keySet) notReadyError(segments []string) error {
	return &MissingError{Segments: segments, Reason: fmt.Sprintf("partition %d of table %q is still building its primary key index", k.id.partition, k.def.Name)}
}
