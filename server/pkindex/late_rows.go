package pkindex

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/google/uuid"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/upsert"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// A late row is a row of an upsert or dedup table that never became current, because an earlier row
// with the same key took precedence. If the segment with that earlier row is deleted, an index
// rebuilt from the remaining rows would make the late row visible. Servers therefore record such
// late rows as deleted in the cluster state. Every later index skips them, on any replica, and
// merges drop them.
//
// The controllers keep a deleted segment readable until a server reports that it has recorded the
// rows, so a server that restarts before then still finds them.
//
// Replicas forget the keys of that segment when it is dropped, and each is then at another row. A row that one
// records as late may have been accepted by another. The record decides, so the other rebuilds its index.

const (
	// lateRowsPerCommit limits the rows that one commit marks as deleted, which bounds the size of
	// the Raft log entry.
	lateRowsPerCommit = 1 << 20
	// lateRowsInterval is the minimum time between commits that mark late rows as deleted. It
	// limits the commit rate when new rows keep losing to same-key rows in a deleted segment.
	lateRowsInterval = 5 * time.Second
)

// Apply adds the rows of a segment to index x, skipping the rows that the cluster state marks as
// deleted. If x pauses before the last row, complete is false. That is no error: x stays intact and merely lags,
// and Paused has the reason.
func (part *Partition) Apply(x *upsert.Index, seg segment.Segment, at time.Time) (complete bool, err error) {
	var late *roaring.Bitmap
	if sets := part.env.View.State().Segment(part.id.Table, seg.Metadata().Name).GetDeleteBitmaps(); len(sets) > 0 {
		if late, err = clusterstate.UnionDeleteBitmaps(sets); err != nil {
			return false, fmt.Errorf("could not decode the bitmap of out-of-order rows in segment %s: %w", seg.Metadata().Name, err)
		}
	}
	if err = x.IndexRowsExcept(seg, at, late); errors.Is(err, upsert.ErrPaused) {
		return false, nil
	}
	return err == nil, err
}

// reconcileLateRows starts a task that marks late rows as deleted in the cluster state. A late row
// lost to an earlier row with the same primary key. Once the segment with that earlier row is
// deleted, a rebuilt index would make the unmarked late row visible.
func (part *Partition) reconcileLateRows(t *clusterview.Table, scan spanScan) {
	first := firstVisibleRow(t, part.id.Partition)
	if first == 0 || time.Now().UnixMicro() < part.lateRowsDue.Load() {
		return
	}
	x := part.Index()
	complete := x.Next() >= scan.exist && !part.env.Starting.Load() && !part.isBehind(scan.consuming) // otherwise more late rows can turn up
	report := func() {
		if complete {
			part.lateRowsRecorded.Store(first)
		}
	}
	if len(x.Late(first, 1)) == 0 {
		report()
		return
	}
	part.env.StartTask(fmt.Sprintf("late rows of %s, partition %d", part.def.Name, part.id.Partition), func(ctx context.Context) error {
		rows := x.Late(first, lateRowsPerCommit)
		if err := part.recordLateRows(ctx, rows); err != nil {
			return fmt.Errorf("could not record which rows arrived out of order: %w", err)
		}
		if x.UntrackLate(rows); len(rows) < lateRowsPerCommit {
			part.lateRowsDue.Store(time.Now().Add(lateRowsInterval).UnixMicro())
			report()
		}
		return nil
	})
}

// lateRowsCheck describes the recorded late rows that an index is known to hide.
type lateRowsCheck struct {
	x         *upsert.Index
	index     uint64 // all that were recorded up to this log index
	unchanged uint64 // all in the segments before this Sequence
}

// adoptLateRows resets the index if it shows a row that another replica has recorded as late. Hiding the row would
// not suffice, because later rows of its key may have lost to it.
func (part *Partition) adoptLateRows(st *clusterview.State) {
	if !part.work.TryLock() { // the holder may be indexing rows with an older state
		return // the next reconcile pass retries
	}
	defer part.work.Unlock()
	x := part.Index()
	if part.checked.x != x { // a checkpoint can predate the record too
		part.checked = lateRowsCheck{}
	}
	for seg := range st.Tables[part.id.Table].From(part.id.Partition, part.checked.unchanged) {
		isNew := slices.ContainsFunc(seg.DeleteBitmaps, func(b *pb.DeleteBitmap) bool { return b.Index > part.checked.index })
		if !isNew || !clusterstate.Visible(seg) {
			continue
		}
		// The replay reports an unreadable bitmap.
		if late, err := clusterstate.UnionDeleteBitmaps(seg.DeleteBitmaps); err != nil || x.ShowsAny(seg.FirstSeq, late) {
			part.env.Log.Info("rebuilding primary key index, because another replica has rejected one of its rows",
				"table", part.def.Name, "partition", part.id.Partition)
			part.dropCheckpoint()
			part.reset()
			break
		}
	}
	part.checked = lateRowsCheck{x: part.Index(), index: st.Index, unchanged: math.MaxUint64}
}

// isBehind reports whether this replica lacks rows of a consuming segment that queries may have seen. It can
// stay so beyond the server's startup, for example if the stream is unreachable. name may be "".
func (part *Partition) isBehind(name string) bool {
	h := part.owner.segments.Get(name)
	return name != "" && (h == nil || h.Behind.Load())
}

// firstVisibleRow returns the first sequence number of the partition's oldest visible segment, or 0
// if there is none.
func firstVisibleRow(t *clusterview.Table, partition uint32) uint64 {
	for seg := range t.From(partition, 0) {
		if clusterstate.Visible(seg) {
			return seg.FirstSeq
		}
	}
	return 0
}

// recordLateRows marks rows, given as ascending sequence numbers, as deleted in the cluster state.
// It skips rows that another replica has already marked.
func (part *Partition) recordLateRows(ctx context.Context, rows []uint64) error {
	st := part.env.View.State()
	t := st.Tables[part.id.Table]
	if t == nil {
		return nil
	}
	writes := &pb.TableWrites{TableId: part.id.Table, CatalogIndex: st.Index}
	for seg := range t.From(part.id.Partition, 0) {
		from, _ := slices.BinarySearch(rows, seg.FirstSeq)
		to := len(rows)
		if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
			to, _ = slices.BinarySearch(rows, seg.FirstSeq+clusterstate.SeqCount(seg))
		}
		if from == to || !clusterstate.Visible(seg) {
			continue
		}
		late, err := part.unrecorded(ctx, seg, rows[from:to])
		if err != nil {
			return fmt.Errorf("segment %s: %w", seg.Name, err)
		}
		if late.IsEmpty() {
			continue
		}
		writes.Deletes = append(writes.Deletes, &pb.SegmentRows{Segment: seg.Name, Version: st.Index, Rows: clusterstate.EncodeDeleteBitmap(late)})
	}
	if len(writes.Deletes) == 0 {
		return nil
	}
	commit := &pb.CommitWrites{Tables: []*pb.TableWrites{writes}}
	_, err := part.env.Controller.Propose(ctx, &pb.Command{Key: uuid.NewString(), Body: &pb.Command_CommitWrites{CommitWrites: commit}})
	return err
}

// unrecorded returns the subset of rows that seg still stores and that the cluster state does not
// yet mark as deleted. The result holds offsets from the segment's first sequence number.
func (part *Partition) unrecorded(ctx context.Context, seg *pb.Segment, rows []uint64) (*roaring.Bitmap, error) {
	if seg.Purged > 0 {
		h := part.owner.segments.Get(seg.Name)
		if h == nil {
			return nil, segstore.ErrNoRows
		}
		file, err := part.owner.segments.OpenMapped(ctx, h)
		if err != nil {
			return nil, err
		}
		defer file.Release()
		if rows, err = upsert.Stored(file, rows); err != nil {
			return nil, err
		}
	}
	recorded, err := clusterstate.UnionDeleteBitmaps(seg.DeleteBitmaps)
	if err != nil {
		return nil, err
	}
	late := roaring.New()
	for _, row := range rows {
		late.Add(uint32(row - seg.FirstSeq))
	}
	late.AndNot(recorded)
	return late, nil
}
