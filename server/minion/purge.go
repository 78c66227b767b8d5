package minion

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/security/privacy"
	"github.com/alluviumdb/alluvium/query/match"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/upsert"
)

// purge rewrites segments without the rows that match a predicate.
func purge(ctx context.Context, w *Work) error {
	var how struct {
		Where   string `json:"where"`
		Now     int64  `json:"nowMicros"`
		Erasure bool   `json:"erasure"`
	}
	if err := json.Unmarshal(w.Unit.Settings, &how); err != nil {
		return fmt.Errorf("invalid task settings: %w", err)
	}
	def, err := clusterstate.DecodeTable(w.Unit.Table)
	if err != nil {
		return err
	}
	cond, err := match.Compile(def, how.Where, how.Now)
	if err != nil {
		return fmt.Errorf("predicate: %w", err)
	}
	w.erasure = how.Erasure
	if rule := upsert.RuleOf(def); rule != nil {
		return w.purgeKeys(ctx, *rule, cond)
	}
	var purged uint64
	for i, seg := range w.Unit.Replaces {
		w.Progress(uint64(i), uint64(len(w.Unit.Replaces)), "reading "+seg.Name)
		n, err := w.rewrite(ctx, seg, seg.SchemaVersion, func(file segment.Segment) (*roaring.Bitmap, error) { return cond.Docs(ctx, file) })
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
	pieces, err := w.openMergeInputs(ctx, w.Unit.Replaces)
	defer release(pieces)
	if err != nil {
		return err
	}
	segs, gone := make([]segment.Segment, len(pieces)), make([]*roaring.Bitmap, len(pieces))
	for i, p := range pieces {
		segs[i] = p.Segment
		if gone[i], err = cond.Docs(ctx, p.Segment); err != nil {
			return fmt.Errorf("segment %s: %w", w.Unit.Replaces[i].Name, err)
		}
	}
	late, err := w.lateRows()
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
	for i, seg := range w.Unit.Replaces {
		w.Progress(uint64(i), uint64(len(w.Unit.Replaces)), "writing "+seg.Name)
		if gone[i].IsEmpty() && !w.mustDiscardRejected(pieces[i]) {
			w.Unchanged(seg.Name)
			continue
		}
		if dead := pieces[i].Drop; dead != nil {
			gone[i].Or(dead)
		}
		pieces[i].Drop = gone[i]
		if err := w.buildReplacement(ctx, seg, pieces[i], seg.SchemaVersion, true); err != nil {
			return err
		}
	}
	return nil
}

// refresh rewrites segments with the table's current schema and config.
func refresh(ctx context.Context, w *Work) error {
	for i, seg := range w.Unit.Replaces {
		w.Progress(uint64(i), uint64(len(w.Unit.Replaces)), "writing "+seg.Name)
		if _, err := w.rewrite(ctx, seg, w.Unit.Table.SchemaVersion, nil); err != nil {
			return err
		}
	}
	return nil
}

// reencrypt rewrites segments with the current encryption keys.
func reencrypt(ctx context.Context, w *Work) error {
	for i, seg := range w.Unit.Replaces {
		w.Progress(uint64(i), uint64(len(w.Unit.Replaces)), "encrypting "+seg.Name)
		if _, err := w.rewrite(ctx, seg, seg.SchemaVersion, nil); err != nil {
			return err
		}
	}
	return nil
}

// rewrite replaces one segment, using the given schema version. drop selects the rows to remove,
// and the segment is skipped if there is nothing to remove. A nil drop forces a rewrite.
func (w *Work) rewrite(ctx context.Context, seg *pb.Segment, version uint32, drop func(segment.Segment) (*roaring.Bitmap, error)) (purged uint64, err error) {
	piece, err := w.openMergeInput(ctx, seg)
	if err != nil {
		return 0, err
	}
	defer piece.Release()
	if drop != nil {
		found, err := drop(piece.Segment)
		if err != nil {
			return 0, fmt.Errorf("segment %s: %w", seg.Name, err)
		}
		if found.IsEmpty() && !w.mustDiscardRejected(piece) {
			w.Unchanged(seg.Name)
			return 0, nil
		}
		purged = found.GetCardinality()
		if piece.Drop != nil {
			found.Or(piece.Drop)
		}
		piece.Drop = found
	}
	return purged, w.buildReplacement(ctx, seg, piece, version, drop != nil)
}

// mustDiscardRejected reports whether an erasure has to rewrite a segment without matching rows,
// because the segment stores the contents of a rejected record.
func (w *Work) mustDiscardRejected(piece build.MergeInput) bool {
	return w.erasure && slices.ContainsFunc(piece.Metadata().Errors, func(e segment.RowError) bool { return e.Sample != privacy.Withheld })
}

// buildReplacement builds and uploads a segment from piece. If purging is true, it also discards
// the samples of rejected records.
func (w *Work) buildReplacement(ctx context.Context, seg *pb.Segment, piece build.MergeInput, version uint32, purging bool) error {
	made, meta := w.mergedMetadata([]*pb.Segment{seg}, []build.MergeInput{piece})
	made.MergeLevel = seg.MergeLevel
	made.Purged += dropped(piece)
	if purging {
		meta.Errors = nil // the error samples contain raw record data
	}
	cfg, err := w.Config(version, meta)
	if err != nil {
		return err
	}
	path := w.file()
	res, err := build.Merge(ctx, w.m.fs, path, []build.MergeInput{piece}, cfg)
	if err != nil {
		return fmt.Errorf("segment %s: %w", seg.Name, err)
	}
	return w.Add(ctx, path, res, cfg.Table, made)
}
