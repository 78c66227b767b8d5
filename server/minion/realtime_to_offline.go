package minion

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/match"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// move copies the REALTIME rows of one time bucket into OFFLINE segments.
func move(ctx context.Context, w *Work) error {
	how := &moveSettings{}
	if err := json.Unmarshal(w.Attempt.Settings, how); err != nil {
		return fmt.Errorf("invalid task settings: %w", err)
	}
	def, err := clusterstate.DecodeTable(w.Attempt.Source)
	if err != nil {
		return err
	}
	column := sqlquote.Ident(def.Config.TimeColumn)
	outside, err := match.Compile(ctx, def, fmt.Sprintf("%s < '%s' OR %s >= '%s' OR %s IS NULL", column, how.From, column, how.To, column), 0)
	if err != nil {
		return fmt.Errorf("could not compile the time bucket predicate: %w", err)
	}
	m := &mover{w: w, how: how}
	defer func() { release(m.pieces) }()
	var moved uint64
	for i, seg := range w.Attempt.Reads {
		w.Progress(uint64(i), uint64(len(w.Attempt.Reads)), "reading "+seg.Name)
		piece, err := w.openMergeInput(ctx, seg)
		if err != nil {
			return err
		}
		drop, err := outside.Docs(ctx, piece.Segment)
		if err != nil {
			piece.Release()
			return fmt.Errorf("segment %s: %w", seg.Name, err)
		}
		if piece.Drop != nil {
			drop.Or(piece.Drop)
		}
		n, err := m.take(ctx, piece.Segment, drop)
		if err != nil {
			return err
		}
		moved += n
	}
	if err := m.flush(ctx); err != nil {
		return err
	}
	return w.Result(map[string]uint64{"rowsMoved": moved})
}

type moveSettings struct {
	From   string            `json:"from"`
	To     string            `json:"to"`
	Newest int64             `json:"newest"`
	Rows   int               `json:"rows"`
	RollUp bool              `json:"rollUp"`
	Sums   map[string]string `json:"aggregations"`
	Round  map[string]int64  `json:"round"`
}

// mover buffers rows of a REALTIME table until they fill a segment of the OFFLINE table, or
// the memory of a merge.
type mover struct {
	w         *Work
	how       *moveSettings
	pieces    []build.MergeInput
	rows      int
	sizes     build.Footprint // of pieces
	openBytes int64           // the metadata of their files
}

// take adds the rows of file that are not in drop. It takes ownership of the file reference.
func (m *mover) take(ctx context.Context, file segment.Segment, drop *roaring.Bitmap) (rows uint64, err error) {
	defer file.Release()
	keep := roaring.New()
	keep.AddRange(0, uint64(file.NumDocs()))
	keep.AndNot(drop)
	rows = keep.GetCardinality()
	if rows == 0 {
		return 0, nil
	}
	for left := keep.ToArray(); len(left) > 0; {
		n := min(len(left), m.how.Rows-m.rows)
		part := roaring.New()
		part.AddRange(0, uint64(file.NumDocs()))
		part.AndNot(roaring.BitmapOf(left[:n]...))
		piece := build.MergeInput{Segment: file, Drop: part}
		sizes, err := m.w.measure(ctx, piece, 0, m.how.RollUp)
		if err != nil {
			return 0, err
		}
		if m.rows > 0 && (m.sizes.Plus(sizes).Bytes() > mergeLimit() || m.openBytes > openInputLimit()) {
			if err := m.flush(ctx); err != nil {
				return 0, err
			}
			continue // the next segment has room for more rows
		}
		if !file.Retain() {
			return 0, segment.Corruptf("the segment file was closed while it was still in use")
		}
		m.pieces, m.rows, left = append(m.pieces, piece), m.rows+n, left[n:]
		m.openBytes += immutable.HeapBytes(immutable.HeapEntries(file), 0)
		if m.sizes = m.sizes.Plus(sizes); m.rows == m.how.Rows {
			if err := m.flush(ctx); err != nil {
				return 0, err
			}
		}
	}
	return rows, nil
}

// flush builds a segment from the collected rows.
func (m *mover) flush(ctx context.Context) error {
	if m.rows == 0 {
		return nil
	}
	w := m.w
	w.Progress(uint64(len(w.Attempt.Reads)), uint64(len(w.Attempt.Reads)), "building")
	meta := &segment.Metadata{Name: fmt.Sprintf("%s_moved_%d_%d", w.Attempt.Table.Name, w.Attempt.Load, w.tmp)}
	cfg, err := w.Config(0, meta)
	if err != nil {
		return err
	}
	path := w.file()
	res, err := w.runMerge(ctx, m.sizes, false, cfg, func(cfg build.Config) (build.Result, error) {
		if m.how.RollUp {
			return w.rollUp(ctx, path, m.pieces, cfg, m.how.Sums, m.how.Round)
		}
		return build.Merge(ctx, w.m.fs, path, m.pieces, cfg)
	})
	if err != nil {
		return err
	}
	seg := &pb.Segment{RolledUp: uint64(m.rows) - uint64(res.Metadata.NumDocs)}
	if len(m.how.Round) > 0 {
		extendMaxTime(seg, w.Attempt.Reads)
		seg.MaxTime, seg.Rounded = min(seg.MaxTime, m.how.Newest), true
	}
	release(m.pieces)
	m.pieces, m.rows, m.sizes, m.openBytes = nil, 0, build.Footprint{}, 0
	return w.Add(ctx, path, res, cfg.Table, seg)
}
