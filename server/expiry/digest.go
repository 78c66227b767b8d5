package expiry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/segment"
)

// Digests computes two kinds of digests, one over the remaining rows and one over the removed rows,
// for the commits affected by this removal or an earlier one. gone holds the documents to remove,
// per segment. segs must contain all existing rows of one bucket with sequence numbers below end,
// and end must belong to that bucket.
func Digests(ctx context.Context, t *clusterview.Table, end uint64, segs []segment.Segment, gone []*roaring.Bitmap) (out clusterstate.Removed, err error) {
	d := digester{}
	out.End = end
	for i, seg := range segs {
		s := &seqIndex{seg: seg, removed: gone[i]}
		if err := s.loadSeqs(); err != nil {
			return out, err
		}
		out.Rows += gone[i].GetCardinality()
		d.segs = append(d.segs, s)
	}
	if out.Rows == 0 {
		return out, nil
	}
	var remainders []*pb.Remainder
	for c := range t.Bucket(schema.BucketOfSeq(end)).CommitRows(0) {
		if err := ctx.Err(); err != nil {
			return out, err
		}
		rows := c.Rows
		to := min(rows.To, out.End)
		if rows.From >= to {
			break
		}
		if d.count(rows.From, to) == to-rows.From && !t.Moved(c.Number) {
			continue // none of this commit's rows is removed
		}
		if version := t.SchemaAt(c.Number); d.def == nil || d.def.Schema.Version != version {
			if d.def, err = t.DefAtCommit(c.Number); err != nil {
				return out, err
			}
		}
		rest, left, err := d.commit(ctx, rows.From, to)
		if err != nil {
			return out, err
		}
		out.Rest, out.Digest = rowblock.Join(out.Rest, rest), rowblock.Join(out.Digest, left)
		remainders = append(remainders, &pb.Remainder{First: c.Number, Last: c.Number, Digest: rest})
	}
	out.Remainders = groupRemainders(remainders)
	return out, nil
}

// seqIndex locates the rows of a segment by sequence number.
type seqIndex struct {
	seg     segment.Segment
	removed *roaring.Bitmap
	// seqs holds the sorted sequence numbers, or is nil if they are consecutive from first. docs
	// holds the corresponding documents, or is nil if the segment is already in that order.
	seqs  []int64
	docs  []uint32
	first uint64
}

// row is a sequence number and its location.
type row struct {
	seq uint64
	doc uint32
	of  int // segment index
}

func (s *seqIndex) loadSeqs() (err error) {
	s.first = s.seg.Metadata().FirstSeq
	if s.seqs, err = readSeqs(s.seg); err != nil || slices.IsSorted(s.seqs) {
		return err
	}
	s.docs = make([]uint32, len(s.seqs))
	for i := range s.docs {
		s.docs[i] = uint32(i)
	}
	slices.SortFunc(s.docs, func(a, b uint32) int { return cmp.Compare(s.seqs[a], s.seqs[b]) })
	slices.Sort(s.seqs)
	return nil
}

// SeqBytes returns the memory that verification and digests need to locate the rows of seg.
func SeqBytes(seg segment.Segment) (int64, error) {
	col, err := seg.Column(segment.SeqColumnID)
	if err != nil || col == nil {
		return 0, err
	}
	return (8 + 4) * int64(seg.NumDocs()), nil // seqIndex.seqs and seqIndex.docs
}

// at returns the i-th row in sequence order.
func (s *seqIndex) at(i uint32) row {
	r := row{seq: s.first + uint64(i), doc: i}
	if s.seqs != nil {
		r.seq = uint64(s.seqs[i])
	}
	if s.docs != nil {
		r.doc = s.docs[i]
	}
	return r
}

func bySeq(a, b row) int { return cmp.Compare(a.seq, b.seq) }

// readSeqs returns the stored sequence numbers of seg, or nil if they are implicit.
func readSeqs(seg segment.Segment) ([]int64, error) {
	col, err := seg.Column(segment.SeqColumnID)
	if err != nil || col == nil {
		return nil, err
	}
	out, v := make([]int64, 0, seg.NumDocs()), &column.Vector{}
	for from, n := uint32(0), seg.NumDocs(); from < n; from += segment.BlockRows {
		if err := col.Read(from, int(min(segment.BlockRows, n-from)), v); err != nil {
			return nil, fmt.Errorf("segment %s, column %s: %w", seg.Metadata().Name, segment.SeqColumnName, err)
		}
		flat := v.Flatten()
		out = append(out, flat.Int64s[:flat.N]...)
	}
	return out, nil
}

// seqLookup returns a mapping from documents to sequence numbers.
func seqLookup(seg segment.Segment) (func(doc uint32) uint64, error) {
	seqs, err := readSeqs(seg)
	if seqs == nil {
		first := seg.Metadata().FirstSeq
		return func(doc uint32) uint64 { return first + uint64(doc) }, err
	}
	return func(doc uint32) uint64 { return uint64(seqs[doc]) }, nil
}

// within returns the positions of the rows with sequence numbers in [from, to).
func (s *seqIndex) within(from, to uint64) (first, end uint32) {
	if s.seqs == nil {
		from, to = max(from, s.first), min(to, s.first+uint64(s.seg.NumDocs()))
		if from >= to {
			return 0, 0
		}
		return uint32(from - s.first), uint32(to - s.first)
	}
	at, _ := slices.BinarySearch(s.seqs, int64(from))
	n, _ := slices.BinarySearch(s.seqs[at:], int64(to))
	return uint32(at), uint32(at + n)
}

// countRetained counts the rows at positions [first, end) that are not being removed.
func (s *seqIndex) countRetained(first, end uint32) (n uint64) {
	if s.docs == nil && end > first {
		n = uint64(end-first) - s.removed.Rank(end-1)
		if first > 0 {
			n += s.removed.Rank(first - 1)
		}
		return n
	}
	for i := first; i < end; i++ {
		if !s.removed.Contains(s.docs[i]) {
			n++
		}
	}
	return n
}

type digester struct {
	segs              []*seqIndex
	def               *schema.Table // the table definition as of the commit being digested
	retained, removed []row
	columns           heldColumns
}

// count returns the number of retained rows with sequence numbers in [from, to).
func (d *digester) count(from, to uint64) (n uint64) {
	for _, s := range d.segs {
		n += s.countRetained(s.within(from, to))
	}
	return n
}

// readRows is the number of row sequence numbers that one read covers.
const readRows = 1 << 16

// commit returns the digests of a commit's retained and removed rows.
func (d *digester) commit(ctx context.Context, from, to uint64) (stay, leave []byte, err error) {
	sums := [2]rowblock.RemainderDigest{{First: from}, {First: from}}
	for ; from < to; from += readRows {
		if err := ctx.Err(); err != nil {
			return nil, nil, err
		}
		d.gather(from, min(from+readRows, to))
		for i, rows := range [][]row{d.retained, d.removed} {
			err := d.readInParts(d.def.Schema.Fields, rows, func(b *column.Batch, part []row) error {
				sums[i].Add(b, func(j int) uint64 { return part[j].seq })
				return ctx.Err()
			})
			if err != nil {
				return nil, nil, err
			}
		}
	}
	return sums[0].Sum(), sums[1].Sum(), nil
}

// gather splits the rows in [from, to) into retained and removed rows, in sequence order.
func (d *digester) gather(from, to uint64) {
	d.retained, d.removed = d.retained[:0], d.removed[:0]
	for of, s := range d.segs {
		first, end := s.within(from, to)
		for i := first; i < end; i++ {
			r := s.at(i)
			if r.of = of; s.removed.Contains(r.doc) {
				d.removed = append(d.removed, r)
			} else {
				d.retained = append(d.retained, r)
			}
		}
	}
	for _, rows := range [][]row{d.retained, d.removed} {
		if !slices.IsSortedFunc(rows, bySeq) {
			slices.SortFunc(rows, bySeq)
		}
	}
}

// firstIn returns the lowest sequence number in [from, to) that a segment has, or to if there is none.
func (d *digester) firstIn(from, to uint64) uint64 {
	for _, s := range d.segs {
		if first, end := s.within(from, to); first < end {
			to = s.at(first).seq
		}
	}
	return to
}

// maxReadBytes limits the memory of a batch from readInParts that has several rows.
const maxReadBytes = 32 << 20

// readInParts reads any number of rows, and calls f with consecutive parts of them and their values.
func (d *digester) readInParts(fields []schema.Field, rows []row, f func(*column.Batch, []row) error) error {
	for n := len(rows); len(rows) > 0; n = min(n, len(rows)) {
		var limit int64
		if n > 1 {
			limit = maxReadBytes
		}
		memory := resource.NewAccount(limit)
		b, err := d.readFields(memory, fields, rows[:n])
		memory.Close() // a closed account cannot abort f
		if sqlerr.Code(err) == sqlerr.OutOfMemory && n > 1 {
			n /= 2
			continue
		}
		if err == nil {
			err = f(b, rows[:n])
		}
		if err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}

// read fetches rows of one block, which bounds their size, using the schema of their commit.
func (d *digester) read(rows []row) (*column.Batch, error) {
	return d.readFields(nil, d.def.Schema.Fields, rows)
}

// readFields fetches some fields of rows. It charges them to memory, which may be nil.
func (d *digester) readFields(memory *resource.Account, fields []schema.Field, rows []row) (*column.Batch, error) {
	out := &column.Batch{N: len(rows)}
	return out, resource.Abortable(func() error { return d.appendFields(out, memory, fields, rows) })
}

func (d *digester) appendFields(out *column.Batch, memory *resource.Account, fields []schema.Field, rows []row) error {
	d.columns.beginBatch()
	rows, order := inStorageOrder(rows)
	for i := range fields {
		v, err := d.readColumn(memory, &fields[i], rows)
		if err != nil {
			return err
		}
		if order != nil {
			stored := v
			v = column.NewCharged(memory, stored.Type, len(order))
			for _, at := range order {
				v.AppendFrom(stored, at)
			}
		}
		out.Cols = append(out.Cols, v)
	}
	return nil
}

// inStorageOrder sorts rows by segment and document, so that each segment is read in one call. order
// holds the new index of each row, or is nil if no row has moved.
func inStorageOrder(rows []row) (sorted []row, order []int) {
	compare := func(a, b row) int { return cmp.Or(cmp.Compare(a.of, b.of), cmp.Compare(a.doc, b.doc)) }
	if slices.IsSortedFunc(rows, compare) {
		return rows, nil
	}
	sorted, order = slices.SortedFunc(slices.Values(rows), compare), make([]int, len(rows))
	for i, r := range rows {
		order[i], _ = slices.BinarySearchFunc(sorted, r, compare)
	}
	return sorted, order
}

func (d *digester) readColumn(memory *resource.Account, f *schema.Field, rows []row) (*column.Vector, error) {
	v := column.NewCharged(memory, f.Type, len(rows))
	// Read one run at a time. A run is a sequence of ascending document IDs in the same segment.
	for rest := rows; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].of == rest[0].of && rest[n].doc > rest[n-1].doc {
			n++
		}
		if err := d.extend(v, f, rest[:n]); err != nil {
			return nil, err
		}
		rest = rest[n:]
	}
	return v, nil
}

var errColumnType = errors.New("the stored type does not match the schema")

// extend appends to v the values of column f for the given rows, which must all be in one segment.
func (d *digester) extend(v *column.Vector, f *schema.Field, rows []row) error {
	seg := d.segs[rows[0].of].seg
	col, err := d.columns.open(d.segs[rows[0].of], f.ID)
	if err != nil {
		return fmt.Errorf("segment %s, column %s: %w", seg.Metadata().Name, f.Name, err)
	}
	if col == nil {
		missing, err := segment.MissingValue(f.Missing, f.Type) // the value that queries see
		if err != nil {
			return err
		}
		if f.ID == schema.OpColumnID {
			missing = column.IntValue(f.Type, int64(schema.OpPut))
		}
		v.Extend(column.NewConst(missing, len(rows)))
		return nil
	}
	docs, part := make([]uint32, len(rows)), &column.Vector{}
	part.Inherit(v)
	for i, r := range rows {
		docs[i] = r.doc
	}
	if err := col.Gather(docs, part); err != nil {
		return fmt.Errorf("segment %s, column %s: %w", seg.Metadata().Name, f.Name, err)
	}
	if part.Kind() != v.Kind() || schema.Rescales(f.Type, part.Type) || schema.Rescales(part.Type, f.Type) {
		if part = convertExactly(part.Flatten(), f.Type); part == nil {
			return fmt.Errorf("segment %s, column %s: %w", seg.Metadata().Name, f.Name, errColumnType)
		}
	}
	v.Extend(part)
	return nil
}

// convertExactly casts v to type t, for a column whose type was altered after the digest was
// computed. It returns nil if the cast is lossy, because a tampered value could then still match
// the digest.
func convertExactly(v *column.Vector, t schema.Type) *column.Vector {
	ctx, out, back := &fn.Context{Context: context.Background()}, &column.Vector{}, &column.Vector{}
	if castfn.Cast(ctx, v, t, nil, out) != nil || castfn.Cast(ctx, out, v.Type, nil, back) != nil {
		return nil
	}
	digest := rowblock.Digest(&column.Batch{N: v.N, Cols: []*column.Vector{v}})
	if !rowblock.HasDigest(&column.Batch{N: v.N, Cols: []*column.Vector{back}}, digest) {
		return nil
	}
	return out
}
