package minion

import (
	"context"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
)

// refresh rewrites segments with the table's current schema and config. A temporal table's segments keep
// their schema, because earlier commits and their hashes include dropped columns and the old types.
func refresh(ctx context.Context, w *Work) error {
	for i, seg := range w.Attempt.Replaces {
		w.Progress(uint64(i), uint64(len(w.Attempt.Replaces)), "writing "+seg.Name)
		version := w.Attempt.Table.SchemaVersion
		if w.Attempt.Table.Temporal {
			version = seg.SchemaVersion
		}
		if _, err := w.rewrite(ctx, seg, version, nil); err != nil {
			return err
		}
	}
	return nil
}

// reencrypt rewrites segments with the current encryption keys.
func reencrypt(ctx context.Context, w *Work) error {
	for i, seg := range w.Attempt.Replaces {
		w.Progress(uint64(i), uint64(len(w.Attempt.Replaces)), "encrypting "+seg.Name)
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
		if found.IsEmpty() && !w.mustDiscardRejected(piece) && !w.mustDiscardColumns(seg) {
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

// buildReplacement builds and uploads a segment from piece. If purging is true, it also discards
// the samples of rejected records.
func (w *Work) buildReplacement(ctx context.Context, seg *pb.Segment, piece build.MergeInput, version uint32, purging bool) error {
	made, meta := w.mergedMetadata([]*pb.Segment{seg}, []build.MergeInput{piece})
	made.MergeLevel, made.Full = seg.MergeLevel, seg.Full
	made.Purged += dropped(piece)
	if purging {
		meta.Errors = nil // the error samples contain raw record data
	}
	cfg, err := w.Config(version, meta)
	if err != nil {
		return err
	}
	sizes, err := build.Measure(ctx, piece, cfg)
	if err != nil {
		return fmt.Errorf("segment %s: %w", seg.Name, err)
	}
	path := w.file()
	res, err := w.runMerge(ctx, sizes, purging, cfg, func(cfg build.Config) (build.Result, error) {
		return build.Merge(ctx, w.m.fs, path, []build.MergeInput{piece}, cfg)
	})
	if err != nil {
		return fmt.Errorf("segment %s: %w", seg.Name, err)
	}
	return w.Add(ctx, path, res, cfg.Table, made)
}
