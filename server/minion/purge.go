package minion

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/query/match"
	"github.com/alluviumdb/alluvium/security/privacy"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/upsert"
)

// purge rewrites segments without the rows that match a predicate.
func purge(ctx context.Context, w *Work) error {
	var how struct {
		Where          string            `json:"where"`
		Now            int64             `json:"nowMicros"`
		Columns        map[string]uint32 `json:"columns"`
		Erasure        bool              `json:"erasure"`
		DroppedColumns []uint32          `json:"droppedColumns"`
	}
	if err := json.Unmarshal(w.Attempt.Settings, &how); err != nil {
		return fmt.Errorf("invalid task settings: %w", err)
	}
	def, err := clusterstate.DecodeTable(w.Attempt.Table)
	if err != nil {
		return err
	}
	cond, err := match.Compile(ctx, def, how.Where, how.Now)
	if err == nil {
		err = cond.CheckColumns(how.Columns)
	}
	if err != nil {
		return fmt.Errorf("predicate: %w", err)
	}
	for _, id := range how.DroppedColumns {
		if c := clusterstate.ColumnOf(w.Attempt.Table.Schema, id); c != nil {
			return fmt.Errorf("dropped column %q was restored during the purge", c.Name)
		}
	}
	w.erasure, w.droppedColumns = how.Erasure, how.DroppedColumns
	if rule := upsert.RuleOf(def); rule != nil {
		return w.purgeKeys(ctx, *rule, cond)
	}
	var purged uint64
	for i, seg := range w.Attempt.Replaces {
		w.Progress(uint64(i), uint64(len(w.Attempt.Replaces)), "reading "+seg.Name)
		n, err := w.rewrite(ctx, seg, w.purgedVersion(seg), func(file segment.Segment) (*roaring.Bitmap, error) { return cond.Docs(ctx, file) })
		if err != nil {
			return err
		}
		purged += n
	}
	return w.Result(map[string]uint64{"rowsPurged": purged})
}

// purgeKeys purges an upsert or dedup partition. The subtask includes all of its segments, because
// the versions of a key can be in any of them.
func (w *Work) purgeKeys(ctx context.Context, rule upsert.Rule, cond *match.Condition) error {
	pieces, err := w.openMergeInputs(ctx, w.Attempt.Replaces)
	defer release(pieces)
	if err != nil {
		return err
	}
	segs, gone := make([]segment.Segment, len(pieces)), make([]*roaring.Bitmap, len(pieces))
	for i, p := range pieces {
		segs[i] = p.Segment
		if gone[i], err = cond.Docs(ctx, p.Segment); err != nil {
			return fmt.Errorf("segment %s: %w", w.Attempt.Replaces[i].Name, err)
		}
	}
	late, err := lateRows(w.Attempt.Replaces)
	if err != nil {
		return err
	}
	if err := upsert.Purged(rule, segs, late, gone); err != nil {
		return fmt.Errorf("could not look up the other versions of the purged rows: %w", err)
	}
	var purged uint64
	for _, docs := range gone {
		purged += docs.GetCardinality()
	}
	if err := w.rewriteWithout(ctx, pieces, gone); err != nil {
		return err
	}
	return w.Result(map[string]uint64{"rowsPurged": purged})
}

// rewriteWithout rewrites each input segment without the documents in gone and without rows that
// were already marked as deleted. It skips segments with nothing to remove.
func (w *Work) rewriteWithout(ctx context.Context, pieces []build.MergeInput, gone []*roaring.Bitmap) error {
	for i, seg := range w.Attempt.Replaces {
		w.Progress(uint64(i), uint64(len(w.Attempt.Replaces)), "writing "+seg.Name)
		if gone[i].IsEmpty() && !w.mustDiscardRejected(pieces[i]) && !w.mustDiscardColumns(seg) {
			w.Unchanged(seg.Name)
			continue
		}
		if deleted := pieces[i].Drop; deleted != nil {
			gone[i].Or(deleted)
		}
		pieces[i].Drop = gone[i]
		if err := w.buildReplacement(ctx, seg, pieces[i], w.purgedVersion(seg), true); err != nil {
			return err
		}
	}
	return nil
}

// mustDiscardRejected reports whether an erasure has to rewrite a segment without matching rows,
// because the segment stores the contents of a rejected record.
func (w *Work) mustDiscardRejected(piece build.MergeInput) bool {
	return w.erasure && slices.ContainsFunc(piece.Metadata().Errors, func(e segment.RowError) bool { return e.Sample != privacy.Withheld })
}

// mustDiscardColumns reports whether a segment may store a dropped column that the purge removes.
func (w *Work) mustDiscardColumns(seg *pb.Segment) bool {
	stored := clusterstate.SchemaAt(w.Attempt.Table, seg.SchemaVersion)
	return slices.ContainsFunc(w.droppedColumns, func(id uint32) bool { return stored == nil || clusterstate.ColumnOf(stored, id) != nil })
}

// purgedVersion returns the schema version with which a purge rewrites a segment.
func (w *Work) purgedVersion(seg *pb.Segment) uint32 {
	if w.mustDiscardColumns(seg) {
		return w.Attempt.Table.SchemaVersion
	}
	return seg.SchemaVersion
}
