package scan

import (
	"fmt"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/segment"
)

// ColumnReader reads one column for one worker. It caches the current chunk's data for all
// expressions and reuses its buffers across segments.
type ColumnReader struct {
	c      *Column
	docs   uint32 // number of documents in the segment
	mem    *pool.Buffers
	reader *Reader
	// entries counts the values read.
	entries int64

	idsGen, vecGen, nullGen uint64
	ids                     []uint32
	nulls                   column.Bitmap // rows of the chunk that are NULL, nil for none
	nullBuf                 column.Bitmap
	vec                     *column.Vector
	buf, raw, konst         column.Vector
	nullIDs                 []uint32
	nullIDGen               uint64
	lengths                 *lengthReader
	presentIDs              []uint32 // the IDs of the strings that are not NULL
}

// open makes r read column c.
func (r *ColumnReader) open(c *Column, docs uint32) {
	r.c, r.docs = c, docs
	r.idsGen, r.vecGen, r.nullGen, r.nullIDGen = 0, 0, 0, 0
}

// ReadNulls returns the chunk's NULL rows, nil when there is none.
func (r *ColumnReader) ReadNulls(c *Chunk) column.Bitmap {
	if r.nullGen != c.gen {
		r.nullGen = c.gen
		if r.nullBuf == nil {
			r.nullBuf = r.mem.Bitmap(ChunkRows)
		}
		r.nulls = c.nullsOf(r.c.NullBits(r.mem, r.docs), r.nullBuf)
	}
	return r.nulls
}

// ReadIDs returns the chunk's dictionary IDs. NULL rows have arbitrary IDs.
func (r *ColumnReader) ReadIDs(c *Chunk) []uint32 {
	if r.c.IsBuildSide() {
		return c.BuildRows(r.c.Side - 1)
	}
	if r.ids == nil {
		r.ids = r.reader.borrowIDs()
	}
	ids := r.ids[:c.N]
	if r.idsGen == c.gen {
		return ids
	}
	r.idsGen = c.gen
	r.entries += int64(c.N)
	if c.Docs == nil {
		r.c.Source.ReadIDs(c.From, ids)
	} else {
		r.c.Source.GatherIDs(c.Docs, ids)
	}
	return ids
}

// readNullIDs is like ReadIDs but gives NULL rows the ID Values.N, so that a lookup table with one
// extra entry handles them.
func (r *ColumnReader) readNullIDs(c *Chunk) []uint32 {
	ids := r.ReadIDs(c)
	if r.c.IsBuildSide() {
		return ids
	}
	nulls := r.ReadNulls(c)
	if nulls == nil {
		return ids
	}
	if r.nullIDs == nil {
		r.nullIDs = r.reader.borrowIDs()
	}
	if r.nullIDGen != c.gen {
		r.nullIDGen = c.gen
		copy(r.nullIDs, ids)
		null := uint32(r.c.Values.N)
		for i := kernel.FirstSet(nulls, 0); i >= 0; i = kernel.FirstSet(nulls, i+1) {
			r.nullIDs[i] = null
		}
	}
	return r.nullIDs[:c.N]
}

// Read returns the values of the chunk.
func (r *ColumnReader) Read(ctx *fn.Context, c *Chunk) (*column.Vector, error) {
	if r.vecGen == c.gen {
		return r.vec, nil
	}
	r.buf.ChargeTo(ctx.Account())
	v, err := r.readUncached(ctx, c)
	if err != nil {
		return nil, err
	}
	v.SetAccount(ctx.Account())
	if err := r.buf.Settle(); err != nil { // segments decode into the buffer directly
		return nil, err
	}
	r.vec, r.vecGen = v, c.gen
	r.reader.readBytes += variableBytes(v)
	return v, nil
}

// variableBytes returns the size of the strings or array elements in the rows of v, whose arrays may hold more rows.
func variableBytes(v *column.Vector) int {
	if v.Kind() != schema.KindList || v.Const || v.N == 0 {
		return v.DataBytes()
	}
	elements := v.Elems.Slice(int(v.Offsets[0]), int(v.Offsets[v.N]))
	return elements.N*int(column.RowWidth(elements.Type)) + variableBytes(elements)
}

func (r *ColumnReader) readUncached(ctx *fn.Context, c *Chunk) (*column.Vector, error) {
	switch {
	case r.c.Const != nil:
		return r.readConst(c), nil
	case r.c.Seq:
		return &r.buf, r.readSeq(c)
	case r.c.IsBuildSide():
		r.readSide(c)
		return &r.buf, nil
	case r.c.IsDict():
		r.readDict(c)
		return &r.buf, nil
	}
	return r.readRaw(ctx, c)
}

// readConst returns the column's one value. The vector shares memory with all
// workers and is never written to.
func (r *ColumnReader) readConst(c *Chunk) *column.Vector {
	r.konst = *r.c.Const
	r.konst.N = c.N
	return &r.konst
}

// readSeq reads the row sequence numbers.
func (r *ColumnReader) readSeq(c *Chunk) error {
	r.buf.Reset(r.c.Type)
	if r.c.seqs != nil {
		err := error(nil)
		if c.Docs == nil {
			err = r.c.seqs.Read(c.From, c.N, &r.buf)
		} else {
			err = r.c.seqs.Gather(c.Docs, &r.buf)
		}
		if err != nil {
			return fmt.Errorf("column %s: %w", segment.SeqColumnName, err)
		}
		for i := range r.buf.Int64s {
			r.buf.Int64s[i] += r.c.first
		}
		return nil
	}
	r.buf.Resize(c.N)
	for i := range r.buf.Int64s {
		r.buf.Int64s[i] = r.c.first + int64(c.Doc(i))
	}
	return nil
}

// readDict decodes ids through the dictionary.
func (r *ColumnReader) readDict(c *Chunk) {
	ids := r.ReadIDs(c)
	if r.c.Values.N == 0 {
		r.buf.Reset(r.c.Type)
		r.buf.AppendNull()
		r.buf.N, r.buf.Const = c.N, true
		return
	}
	nulls := r.ReadNulls(c)
	if nulls != nil && r.c.Type.Kind() == schema.KindBytes {
		r.presentIDs = segment.SkipNulls(append(r.presentIDs[:0], ids...), nulls, 0)
		ids = r.presentIDs
	}
	Gather(r.c.Values, ids, &r.buf)
	r.buf.Type = r.c.Type
	if nulls != nil {
		r.buf.Nulls = append(r.buf.Nulls[:0], nulls...)
	}
	if len(ids) < c.N {
		segment.RestoreNulls(&r.buf, c.N)
	}
}

func (r *ColumnReader) readRaw(ctx *fn.Context, c *Chunk) (*column.Vector, error) {
	r.entries += int64(c.N)
	var err error
	dst := &r.buf
	if r.c.Cast {
		dst = &r.raw
	}
	switch {
	case r.c.assembled != nil && c.Docs == nil:
		err = r.c.assembled.Read(c.From, c.N, dst)
	case r.c.assembled != nil:
		err = r.c.assembled.Gather(c.Docs, dst)
	case c.Docs == nil:
		err = r.c.Source.Read(c.From, c.N, dst)
	default:
		err = r.c.Source.Gather(c.Docs, dst)
	}
	if err != nil {
		return nil, fmt.Errorf("column %s: %w", r.c.Meta.Name, err)
	}
	if !r.c.Cast {
		r.buf.Type = r.c.Type
		return &r.buf, nil
	}
	return r.castRaw(ctx, c.N)
}

// castRaw casts values from the type stored in the segment to the column's current type.
func (r *ColumnReader) castRaw(ctx *fn.Context, n int) (*column.Vector, error) {
	var sel column.Bitmap
	if r.raw.HasNulls() {
		sel = column.NewBitmap(n)
		sel.SetAll(n)
		kernel.AndNot(sel, r.raw.Nulls)
	}
	if err := castfn.Cast(ctx, &r.raw, r.c.Type, sel, &r.buf); err != nil {
		return nil, err
	}
	r.buf.Type = r.c.Type
	if sel != nil && !r.buf.Const {
		r.buf.Nulls = append(r.buf.Nulls[:0], r.raw.Nulls...)
	}
	return &r.buf, nil
}
