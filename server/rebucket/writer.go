// Package rebucket copies the rows of a temporal or upsert table to the buckets of another layout.
// Minions use it for rewrites, and the offline verifier to recreate the layout of a receipt.
package rebucket

import (
	"fmt"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
)

const (
	// batchRows is the number of rows that are read at a time.
	batchRows = 8192
	// maxSegmentBytes limits the decoded size of a new segment.
	maxSegmentBytes = 200 << 20
)

// Writer collects rows by bucket, and writes them as segments that cover consecutive ranges of sequence
// numbers. Rows keep their schema version, so dropped columns stay in the history.
type Writer struct {
	// Table has the layout to write.
	Table *pb.Table
	// MaxBytes limits the decoded size of the rows that all buckets hold in memory. Building a segment takes several
	// times the size of its largest column, so a segment also ends once its build would take more than twice MaxBytes.
	MaxBytes int64
	// MaxBuilderBytes limits the memory of the buckets' columns apart from their rows. 0 means no limit.
	MaxBuilderBytes int64
	// Config returns the configuration of a new segment. It must name the segment in meta, and use meta.
	Config func(seg *pb.Segment, meta *segment.Metadata) (build.Config, error)
	// Store writes a segment. seg describes its place in its partition.
	Store func(rows *build.Builder, cfg build.Config, seg *pb.Segment) error
	// Buckets describes what has been written. If it is set at first, the Writer continues from there.
	Buckets []clusterstate.RewrittenBucket

	open  []*openSegment // by bucket
	bytes int64
	def   *schema.Table // the latest result of definition
	// micros is the time at which the rows that are being added were first stored.
	micros int64
}

// openSegment is a segment that still receives rows.
type openSegment struct {
	rows   *build.Builder
	cfg    build.Config
	record *pb.Segment
	bytes  int64
}

func (w *Writer) start() {
	n := clusterstate.Buckets(w.Table)
	for b := schema.Bucket(len(w.Buckets)); b < n; b++ {
		w.Buckets = append(w.Buckets, clusterstate.RewrittenBucket{End: b.FirstSeq()})
	}
	w.open = make([]*openSegment, n)
}

func (w *Writer) definition(version uint32) (_ *schema.Table, err error) {
	if w.def == nil || w.def.Schema.Version != version {
		w.def, err = clusterstate.SharedTableAt(w.Table, version)
	}
	return w.def, err
}

// split returns the indexes of the rows that belong to each bucket.
func (w *Writer) split(rows *column.Batch, version uint32) ([][]int, error) {
	def, err := w.definition(version)
	if err != nil {
		return nil, err
	}
	out := make([][]int, len(w.Buckets))
	for i, b := range rowblock.BucketsOfKeys(def, rowblock.KeyColumns(def, rows)) {
		out[b] = append(out[b], i)
	}
	return out, nil
}

// take returns the rows with the given ascending indexes.
func take(rows *column.Batch, indexes []int) *column.Batch {
	if len(indexes) == rows.N {
		return rows
	}
	out := rows.EmptyLike(len(indexes))
	for c, v := range rows.Cols {
		for _, i := range indexes {
			out.Cols[c].AppendFrom(v, i)
		}
	}
	out.N = len(indexes)
	return out
}

// segmentFor returns the open segment of a bucket for rows of a schema version.
func (w *Writer) segmentFor(b schema.Bucket, version uint32) (_ *openSegment, err error) {
	if s := w.open[b]; s != nil && s.record.SchemaVersion == version && s.bytes < maxSegmentBytes {
		return s, nil
	}
	if err := w.flush(b); err != nil {
		return nil, err
	}
	first := w.Buckets[b].End
	seg := &pb.Segment{
		Partition: clusterstate.BucketPartition(w.Table, b), Sequence: w.Buckets[b].Segments, SchemaVersion: version, CreatedMicros: w.micros,
		FirstSeq: first, StartOffset: clusterstate.WriteOffset(first), StartOffsetText: clusterstate.WriteOffsetText(first),
	}
	s := &openSegment{record: seg}
	meta := &segment.Metadata{Streamed: true, Partition: seg.Partition, FirstSeq: first, StartOffset: string(seg.StartOffset), CreatedMicros: w.micros}
	if s.cfg, err = w.Config(seg, meta); err != nil {
		return nil, err
	}
	if err := w.checkBuilders(s.cfg.Table); err != nil {
		return nil, err
	}
	s.rows, err = build.NewBuilder(s.cfg)
	w.open[b] = s
	return s, err
}

// checkBuilders returns an error if empty builders of def for all buckets would take too much memory. Writing segments
// early would not help, because every batch of rows opens them again. An old schema version can have far more columns
// than the limit on an owner's definitions has counted for the new buckets.
func (w *Writer) checkBuilders(def *schema.Table) error {
	const columnBytes = 2560
	columns := len(def.Schema.Fields)
	if need := int64(len(w.open)*columns) * columnBytes; w.MaxBuilderBytes > 0 && need > w.MaxBuilderBytes {
		return fmt.Errorf("out of memory: %d buckets of rows that were written with %d columns take %s, but the limit is %s; "+
			"use fewer buckets or a minion with more memory", len(w.open), columns, resource.Bytes(need), resource.Bytes(w.MaxBuilderBytes))
	}
	return nil
}

// add appends rows to a bucket. seqs holds their sequence numbers, or is nil for the next unused ones.
func (w *Writer) add(b schema.Bucket, version uint32, rows *column.Batch, seqs []int64) error {
	s, err := w.segmentFor(b, version)
	if err != nil {
		return err
	}
	if err := s.rows.Add(rows); err != nil {
		return err
	}
	if w.Buckets[b].End += uint64(rows.N); seqs != nil {
		s.rows.Number(seqs)
		w.Buckets[b].End = uint64(seqs[rows.N-1]) + 1
	}
	size := column.MemoryBytes(rows.Cols) + 8*int64(len(seqs))
	s.bytes, w.bytes, s.record.EndedMicros = s.bytes+size, w.bytes+size, max(s.record.EndedMicros, w.micros)
	if s.rows.PeakBytes() > 2*w.MaxBytes {
		return w.flush(b)
	}
	if w.bytes <= w.MaxBytes {
		return nil
	}
	for other, s := range w.open {
		if s != nil && s.bytes > w.open[b].bytes {
			b = schema.Bucket(other)
		}
	}
	return w.flush(b)
}

// flush writes the open segment of a bucket, if there is one.
func (w *Writer) flush(b schema.Bucket) error {
	s, end := w.open[b], w.Buckets[b].End
	if s == nil {
		return nil
	}
	w.open[b], w.bytes = nil, w.bytes-s.bytes
	w.Buckets[b].Segments++
	seg := s.record
	seg.EndOffset, seg.EndOffsetText = clusterstate.WriteOffset(end), clusterstate.WriteOffsetText(end)
	seg.Purged = end - seg.FirstSeq - uint64(s.rows.Rows()) // the rows of other buckets leave gaps, like purged rows
	s.cfg.Meta.EndOffset, s.cfg.Meta.SealedMicros = string(seg.EndOffset), seg.EndedMicros
	return w.Store(s.rows, s.cfg, seg)
}

func (w *Writer) flushAll() error {
	for b := range w.open {
		if err := w.flush(schema.Bucket(b)); err != nil {
			return err
		}
	}
	return nil
}
