package minion

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/upsert"
)

// maxRowErrors limits the rejected-record samples in a merged segment.
const maxRowErrors = 1000

// mergeLimit returns the memory that the merges of this process may use together, which is the default
// limit of one statement. However much memory there is, a column must stay well below the 4 GiB that a
// segment can store.
func mergeLimit() int64 { return min(resource.Process().Query, 8<<30) }

// openInputLimit returns the memory for the metadata of the segments that one merge has open.
func openInputLimit() int64 { return mergeLimit() / 4 }

// measure returns the footprint of an input for a build with the given schema version.
func (w *Work) measure(ctx context.Context, input build.MergeInput, version uint32, rollUp bool) (build.Footprint, error) {
	cfg, err := w.Config(version, &segment.Metadata{})
	if err != nil {
		return build.Footprint{}, err
	}
	size, err := build.Measure(ctx, input, cfg)
	if rollUp {
		size = size.RolledUp()
	}
	return size, err
}

// writeFunc builds a file with cfg. It may be called again after an error.
type writeFunc func(cfg build.Config) (build.Result, error)

// runMerge waits until a build fits in memory beside other merges, and then calls runBuild.
//
// A purge must be able to rewrite what a seal has built, so an index, which the build limits, never prevents it.
func (w *Work) runMerge(ctx context.Context, size build.Footprint, purging bool, cfg build.Config, write writeFunc) (build.Result, error) {
	required := size
	if purging {
		required = size.WithoutIndexes()
	}
	if err := required.Check(w.m.cfg.Memory); err != nil {
		return build.Result{}, err
	}
	share := min(size.Bytes(), mergeLimit())
	if err := w.m.merging.Acquire(ctx, share); err != nil {
		return build.Result{}, err
	}
	defer w.m.merging.Release(share)
	return w.runBuild(ctx, size.Bytes(), time.Now().Add(maxStatementWait), cfg, write)
}

// runBuild calls write with n bytes from the process's pool, for which it awaits statements until deadline.
// write must not upload the file, because the deep store may hang.
func (w *Work) runBuild(ctx context.Context, n int64, deadline time.Time, cfg build.Config, write writeFunc) (res build.Result, err error) {
	if err := awaitStatements(ctx, w.m.cfg.Memory, n, deadline); err != nil {
		return res, err
	}
	err = w.m.cfg.Memory.RunBuild(ctx, resource.Build{Bytes: n}, func(grow func(int64) error) error {
		cfg.Grow = grow
		res, err = write(cfg)
		return err
	})
	return res, err
}

// maxStatementWait is how long a merge waits for statements to release the memory that it needs. Without
// a limit, a steady load of statements would let small segments accumulate.
const maxStatementWait = 5 * time.Minute

// awaitStatements lets statements finish until pool.Hold can take n bytes without canceling one. It waits
// for them at most until deadline.
func awaitStatements(ctx context.Context, pool *resource.Pool, n int64, deadline time.Time) error {
	// Hold always leaves a quarter of the pool to statements.
	isFull := func() bool { return pool.Used() > max(pool.Size()-n, pool.Size()/4) }
	for isFull() && time.Now().Before(deadline) {
		if !retry.Sleep(ctx, 100*time.Millisecond) {
			return ctx.Err()
		}
	}
	return nil
}

// mergeSettings are the parameters of a merge subtask.
type mergeSettings struct {
	Level  string            `json:"level"`
	RollUp bool              `json:"rollUp"`
	Sums   map[string]string `json:"aggregations"`
	Round  map[string]int64  `json:"round"`
}

// schemaVersion returns the schema version with which seg is merged, or 0 for the current one. A rollup needs the
// current one, because columns may have been added, or changed between metric and dimension.
func (how mergeSettings) schemaVersion(seg *pb.Segment) uint32 {
	if how.RollUp {
		return 0
	}
	return seg.SchemaVersion
}

// merge merges the input segments, with optional rollup. The controller knows only the sizes of
// their files, so merge writes several segments if their values do not fit in memory together.
func merge(ctx context.Context, w *Work) error {
	var how mergeSettings
	if err := json.Unmarshal(w.Attempt.Settings, &how); err != nil {
		return fmt.Errorf("invalid task settings: %w", err)
	}
	for segs := w.Attempt.Replaces; len(segs) > 0; {
		n, err := w.mergeLeading(ctx, w.decryptable(segs), how)
		if err != nil {
			return err
		}
		segs = segs[n:]
	}
	return nil
}

// decryptable returns the leading segments that one merge may combine. Without encryption, those are all. With it, the
// dictionaries of a large output would not fit in the block cache, and a scan would decrypt them again for every few
// thousand rows. If segs has two or more segments, so does the result, so that the merge makes progress.
func (w *Work) decryptable(segs []*pb.Segment) []*pb.Segment {
	var bytes int64
	for i := 0; w.m.cfg.Keys != nil && i < len(segs); i++ {
		if bytes > mergeLimit()/2 && i >= 2 {
			return segs[:i]
		}
		bytes += int64(segs[i].Bytes)
	}
	return segs
}

// mergeLeading merges as many leading segments as can be open together, and returns their number.
func (w *Work) mergeLeading(ctx context.Context, segs []*pb.Segment, how mergeSettings) (int, error) {
	pieces, err := w.openLeading(ctx, segs, openInputLimit())
	defer release(pieces)
	if err != nil {
		return 0, err
	}
	if err := w.dropReplaced(segs[:len(pieces)], pieces); err != nil {
		return 0, err
	}
	sizes := make([]build.Footprint, len(pieces))
	for i, p := range pieces {
		if sizes[i], err = w.measure(ctx, p, how.schemaVersion(segs[i]), how.RollUp); err != nil {
			return 0, fmt.Errorf("segment %s: %w", segs[i].Name, err)
		}
	}
	for from := 0; from < len(pieces); {
		n, total := mergeableInputs(sizes[from:], mergeLimit())
		if err := w.mergeInto(ctx, segs[from:from+n], pieces[from:from+n], total, how); err != nil {
			return 0, err
		}
		from += n
	}
	return len(pieces), nil
}

// mergeableInputs returns how many leading inputs fit within limit, which is at least one, and their
// total sizes.
func mergeableInputs(inputs []build.Footprint, limit int64) (n int, total build.Footprint) {
	for ; n < len(inputs) && (n == 0 || total.Plus(inputs[n]).Bytes() <= limit); n++ {
		total = total.Plus(inputs[n])
	}
	return n, total
}

// mergeInto merges consecutive inputs, whose values have the given sizes, into one segment.
func (w *Work) mergeInto(ctx context.Context, segs []*pb.Segment, pieces []build.MergeInput, sizes build.Footprint, how mergeSettings) error {
	seg, meta := w.mergedMetadata(segs, pieces)
	// Of two neighbors that did not fit together, one is full, so they are not tried again.
	seg.MergeLevel, seg.Full = how.Level, sizes.Bytes() > mergeLimit()/2
	if len(how.Round) > 0 {
		seg.Rounded = true
		extendMaxTime(seg, segs)
	}
	cfg, err := w.Config(how.schemaVersion(seg), meta)
	if err != nil {
		return err
	}
	if how.RollUp && !cfg.Table.CanRollUp() {
		return fmt.Errorf("table %q cannot be rolled up because it gained a key after the task was planned", cfg.Table.Name)
	}
	path := w.file()
	res, err := w.runMerge(ctx, sizes, false, cfg, func(cfg build.Config) (build.Result, error) {
		if how.RollUp {
			return w.rollUp(ctx, path, pieces, cfg, how.Sums, how.Round)
		}
		return build.Merge(ctx, w.m.fs, path, pieces, cfg)
	})
	if err != nil {
		return err
	}
	var rows uint64
	for _, p := range pieces {
		deleted := dropped(p)
		rows, seg.Purged = rows+uint64(p.NumDocs())-deleted, seg.Purged+deleted
	}
	seg.RolledUp += rows - uint64(res.Metadata.NumDocs)
	return w.Add(ctx, path, res, cfg.Table, seg)
}

// rollUp merges the input segments and aggregates their rows. It fails if a metric was renamed
// after planning, because that metric would silently default to SUM.
func (w *Work) rollUp(
	ctx context.Context, path string, pieces []build.MergeInput, cfg build.Config, sums map[string]string, round map[string]int64,
) (build.Result, error) {
	def, err := clusterstate.DecodeTable(w.Attempt.Table)
	if err != nil {
		return build.Result{}, err
	}
	// A request can override the settings of the config, and the table can change after planning.
	if err := storedexpr.CheckRollup(def, len(round) > 0); err != nil {
		return build.Result{}, err
	}
	how := build.Rollup{Metrics: map[string]build.Aggregate{}, Round: round}
	for column, sum := range sums {
		if i := def.Schema.Index(column); i < 0 || def.Schema.Fields[i].Role != schema.Metric {
			return build.Result{}, fmt.Errorf("cannot aggregate %q in a rollup: it is not a metric column of the table", column)
		}
		how.Metrics[column] = build.Aggregate(sum)
	}
	return build.MergeRolledUp(ctx, w.m.fs, path, pieces, cfg, how)
}

// openMergeInputs opens all segments, or fails if their metadata does not fit in memory. The caller must release the
// result, even after an error.
func (w *Work) openMergeInputs(ctx context.Context, segs []*pb.Segment) ([]build.MergeInput, error) {
	limit := resource.Process().Query
	out, err := w.openLeading(ctx, segs, limit)
	if err == nil && len(out) < len(segs) {
		err = fmt.Errorf("out of memory: the task must open %d segments together, but the metadata of %d already takes %s; run it on a minion with more memory",
			len(segs), len(out), resource.Bytes(limit))
	}
	return out, err
}

// openLeading opens segments in order until their metadata exceeds limit bytes. It opens at least two, so that a merge
// makes progress. The caller must release the result, even after an error.
func (w *Work) openLeading(ctx context.Context, segs []*pb.Segment, limit int64) (out []build.MergeInput, err error) {
	var bytes int64
	for i, seg := range segs {
		if bytes > limit && i >= 2 {
			break
		}
		w.Progress(uint64(i), uint64(len(segs)), "reading "+seg.Name)
		piece, err := w.openMergeInput(ctx, seg)
		if err != nil {
			return out, err
		}
		out = append(out, piece)
		bytes += immutable.HeapBytes(immutable.HeapEntries(piece.Segment), seg.Bytes)
	}
	w.Progress(uint64(len(segs)), uint64(len(segs)), "building")
	return out, nil
}

// openMergeInput opens a segment as an input for a merge, excluding its deleted rows.
func (w *Work) openMergeInput(ctx context.Context, seg *pb.Segment) (p build.MergeInput, err error) {
	file, err := w.Open(ctx, seg)
	if err != nil || len(seg.DeleteBitmaps) == 0 {
		return build.MergeInput{Segment: file}, err
	}
	rows, err := clusterstate.UnionDeleteBitmaps(seg.DeleteBitmaps)
	if err == nil {
		rows, err = segment.DocsOfRows(file, rows)
	}
	if err != nil {
		file.Release()
		return p, fmt.Errorf("could not read the delete bitmap of segment %s: %w", seg.Name, err)
	}
	return build.MergeInput{Segment: file, Drop: rows}, nil
}

// dropReplaced marks the superseded rows of an upsert or dedup table for removal. It does nothing
// unless all the given segments are older than the undo log, without which no snapshot can read those rows.
func (w *Work) dropReplaced(records []*pb.Segment, pieces []build.MergeInput) error {
	def, err := clusterstate.DecodeTable(w.Attempt.Table)
	if err != nil {
		return err
	}
	rule := upsert.RuleOf(def)
	if rule == nil {
		return nil
	}
	segs := make([]segment.Segment, len(pieces))
	for i, p := range pieces {
		if segs[i] = p.Segment; time.Since(time.UnixMicro(p.Metadata().SealedMicros)) < upsert.UndoRetention(def)+time.Hour { // margin for clock skew
			return nil
		}
	}
	late, err := lateRows(records)
	if err != nil {
		return err
	}
	gone, err := upsert.Replaced(*rule, segs, late)
	if err != nil {
		return fmt.Errorf("could not determine which rows were replaced by upserts: %w", err)
	}
	for i, docs := range gone {
		if pieces[i].Drop == nil {
			pieces[i].Drop = docs
		} else if docs != nil {
			pieces[i].Drop.Or(docs)
		}
	}
	return nil
}

// lateRows returns, for each input segment of an upsert or dedup table, the rows that were recorded
// as late: they arrived but did not replace their key's existing row.
func lateRows(segs []*pb.Segment) (late []*roaring.Bitmap, err error) {
	late = make([]*roaring.Bitmap, len(segs))
	for i, seg := range segs {
		if late[i], err = clusterstate.UnionDeleteBitmaps(seg.DeleteBitmaps); err != nil {
			return nil, fmt.Errorf("segment %s: could not decode the bitmap of its out-of-order rows: %w", seg.Name, err)
		}
	}
	return late, nil
}

// dropped returns the number of rows that the merge omits from an input segment.
func dropped(p build.MergeInput) uint64 {
	if p.Drop == nil {
		return 0
	}
	return p.Drop.GetCardinality()
}

func release(pieces []build.MergeInput) {
	for _, p := range pieces {
		p.Release()
	}
}

// extendMaxTime raises seg.MaxTime to the maximum of the input segments, because a rollup has
// rounded the row timestamps down. A hybrid table's time boundary derives from MaxTime. With the
// rounded value, queries would read the rows after the boundary from the REALTIME table as well,
// and count them twice.
func extendMaxTime(seg *pb.Segment, of []*pb.Segment) {
	for _, s := range of {
		if s.HasTime && (!seg.HasTime || s.MaxTime > seg.MaxTime) {
			seg.HasTime, seg.MaxTime = true, s.MaxTime
		}
	}
}

// mergedMetadata describes the segment that replaces consecutive input segments.
func (w *Work) mergedMetadata(of []*pb.Segment, pieces []build.MergeInput) (*pb.Segment, *segment.Metadata) {
	first, last := of[0], of[len(of)-1]
	seg := &pb.Segment{SchemaVersion: first.SchemaVersion, CreatedMicros: first.CreatedMicros, EndedMicros: last.EndedMicros}
	meta := &segment.Metadata{CreatedMicros: first.CreatedMicros, SealedMicros: last.EndedMicros}
	for i, s := range of {
		m := pieces[i].Metadata()
		seg.Purged, seg.RolledUp, seg.Rounded = seg.Purged+s.Purged, seg.RolledUp+s.RolledUp, seg.Rounded || s.Rounded
		meta.Records, meta.Rejected = meta.Records+s.Records, meta.Rejected+s.Rejected
		if m.HasTime && s.MaxTime > m.MaxTime { // an earlier task rounded this input's times down
			extendMaxTime(seg, of[i:i+1])
		}
		meta.SeqMarks = append(meta.SeqMarks, m.SeqMarks...)
		meta.Errors = append(meta.Errors, m.Errors[:min(len(m.Errors), maxRowErrors-len(meta.Errors))]...)
		meta.CreatedMicros, meta.SealedMicros = min(meta.CreatedMicros, s.CreatedMicros), max(meta.SealedMicros, s.EndedMicros)
	}
	seg.CreatedMicros, seg.EndedMicros = meta.CreatedMicros, meta.SealedMicros
	if !clusterstate.CoversOffsetRange(w.Attempt.Table.Type, first) {
		seg.Partition = first.Partition
		meta.Name = fmt.Sprintf("%s_merged_%d_%d", w.Attempt.Table.Name, w.Attempt.Load, len(w.outputs))
		return seg, meta
	}
	seg.Partition, seg.Sequence, seg.LastSequence = first.Partition, first.Sequence, clusterstate.LastSequence(last)
	for _, s := range of {
		seg.SpareSequences += s.SpareSequences
	}
	seg.StartOffset, seg.StartOffsetText, seg.StartMark = first.StartOffset, first.StartOffsetText, first.StartMark
	seg.EndOffset, seg.EndOffsetText = last.EndOffset, last.EndOffsetText
	seg.Stream, seg.Generation, seg.FirstSeq = first.Stream, first.Generation, first.FirstSeq
	// An aborted re-ingestion leaves unused row numbers after last. The ledger accepts them only if
	// Reread is set.
	seg.Reread = last.Reread
	meta.Streamed, meta.Partition, meta.FirstSeq = true, first.Partition, first.FirstSeq
	meta.StartOffset, meta.EndOffset = string(first.StartOffset), string(last.EndOffset)
	meta.Name = segment.Name(w.Attempt.Table.Name, first.Partition, first.Sequence, nameTimestamp())
	return seg, meta
}

// nameTimestamp returns the name suffix that distinguishes a segment from the one it replaces.
func nameTimestamp() string { return time.Now().UTC().Format("20060102T150405.000Z") }
