package expiry

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// TableRows finds the stored rows of a table's commits in all buckets, wherever rewrites have moved them.
type TableRows struct {
	all RowVerifier // has the segments of all buckets
}

// NewTableRows returns the rows of the segments that have been added to the verifiers of a table's buckets.
func NewTableRows(buckets []*RowVerifier) *TableRows {
	t := &TableRows{all: RowVerifier{Table: buckets[0].Table, OnBlock: buckets[0].OnBlock}}
	for _, v := range buckets {
		t.all.rows.segs = append(t.all.rows.segs, v.rows.segs...)
	}
	return t
}

// locate returns the stored rows among the n rows of e that start at offset, in their original order.
// Their sequence numbers are relative to the entry's first row.
func (t *TableRows) locate(e clusterstate.Entry, offset, n uint64) (rows []row) {
	moved := clusterstate.Moved(t.all.Table, e.Commit)
	for of, s := range t.all.rows.segs {
		base := e.FirstSeq
		if moved {
			base = schema.BucketOfSeq(s.first).FirstSeq() + e.Position
		}
		first, end := s.within(base+offset, base+offset+n)
		for i := first; i < end; i++ {
			r := s.at(i)
			rows = append(rows, row{seq: r.seq - base, doc: r.doc, of: of})
		}
	}
	slices.SortFunc(rows, bySeq)
	return rows
}

// Read returns the stored rows among the n rows of e that start at offset, with the columns of a schema
// version, and the offset of each.
func (t *TableRows) Read(e clusterstate.Entry, offset, n uint64, version uint32) (*column.Batch, []uint64, error) {
	if err := t.all.useSchema(version); err != nil {
		return nil, nil, err
	}
	rows := t.locate(e, offset, n)
	offsets := make([]uint64, len(rows))
	for i, r := range rows {
		offsets[i] = r.seq
	}
	batch, err := t.all.rows.read(rows)
	return batch, offsets, err
}

// VerifyMoved checks the rows that rewrites have moved against the digests of their original commits, so
// that the digests of a rewrite need not be trusted. It returns how many of those rows have been removed
// since. As always, a block that has lost rows can only be checked by RowVerifier.
func (t *TableRows) VerifyMoved(ctx context.Context, commits iter.Seq2[*pb.Commit, error]) (removed uint64, _ error) {
	v, positions := &t.all, clusterstate.NewRowPositions(t.all.Table)
	if !clusterstate.Moved(v.Table, 0) {
		return 0, nil
	}
	var expected, stored, firstIncomplete, lastIncomplete uint64
	for c, err := range commits {
		if err = errors.Join(err, ctx.Err()); err != nil {
			return 0, err
		}
		for _, e := range positions.Entries(c) {
			if expected += e.Rows() - e.Removal.GetRows(); !clusterstate.Moved(v.Table, e.Commit) {
				stored += v.rows.count(e.FirstSeq, e.EndSeq)
				continue
			}
			found, err := t.verifyEntry(e)
			if err != nil {
				return 0, err
			}
			if stored += found; found < e.Rows() {
				removed, firstIncomplete, lastIncomplete = removed+e.Rows()-found, cmp.Or(firstIncomplete, e.Commit), e.Commit
			}
		}
	}
	if removed > 0 && stored < expected {
		return 0, v.mismatch(firstIncomplete, lastIncomplete, "are incomplete, and no recorded erasure or expiry explains the missing rows")
	}
	return removed, nil
}

// verifyEntry checks the complete blocks of an entry, and returns the number of its stored rows.
func (t *TableRows) verifyEntry(e clusterstate.Entry) (found uint64, _ error) {
	v, offset := &t.all, uint64(0)
	for _, b := range e.Blocks {
		rows, offsets, err := t.Read(e, offset, b.Rows, b.SchemaVersion)
		switch {
		case errors.Is(err, errColumnType):
			err = v.mismatch(e.Commit, e.Commit, "do not match their digest")
		case err != nil:
		case len(slices.Compact(offsets)) < rows.N:
			err = v.mismatch(e.Commit, e.Commit, "include a duplicate")
		case rows.N == 0 || uint64(rows.N) < b.Rows:
		case !rowblock.HasDigest(rows, b.Digest):
			err = v.mismatch(e.Commit, e.Commit, "do not match their digest")
		case v.OnBlock != nil:
			err = v.OnBlock(e.Commit, e.FirstSeq+offset, b, rows)
		}
		if err != nil {
			return 0, err
		}
		found, offset = found+uint64(rows.N), offset+b.Rows
	}
	return found, nil
}

// ReadSegment calls f with the rows of seg and their sequence numbers, in that order and in batches of
// up to n rows. The rows have the columns of def. It omits the documents in deleted, which may be nil.
func ReadSegment(seg segment.Segment, def *schema.Table, deleted *roaring.Bitmap, n int, f func(*column.Batch, []uint64) error) error {
	s := &seqIndex{seg: seg}
	if err := s.loadSeqs(); err != nil {
		return err
	}
	d := digester{segs: []*seqIndex{s}, def: def}
	for i := uint32(0); i < seg.NumDocs(); {
		var rows []row
		var seqs []uint64
		for ; i < seg.NumDocs() && len(rows) < n; i++ {
			if r := s.at(i); deleted == nil || !deleted.Contains(r.doc) {
				rows, seqs = append(rows, r), append(seqs, r.seq)
			}
		}
		err := d.readInParts(def.Schema.Fields, rows, func(b *column.Batch, _ []row) error {
			part := seqs[:b.N]
			seqs = seqs[b.N:]
			return f(b, part)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
