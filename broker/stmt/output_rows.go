package stmt

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/rel"
)

// OutputBatchBytes limits the estimated size of a result batch when encoded as text. A batch with a
// single row may exceed it.
const OutputBatchBytes = 4 << 20

// outputRows bounds the memory for encoding a query's result. The encoders buffer a row or a whole
// batch, whose text can be far larger than its vectors. outputRows therefore splits large batches,
// and charges a row above OutputBatchBytes to the statement until the next call of Next.
type outputRows struct {
	rel.Rows
	ctx    *fn.Context
	memory resource.Reservation
	batch  *column.Batch // the input batch that is being split, or nil
	next   int           // the first row of batch that has not been returned
}

// Next implements rel.Rows.
func (o *outputRows) Next() (*column.Batch, error) {
	_ = o.memory.Set(0) // releasing cannot fail
	if o.batch == nil {
		b, err := o.Rows.Next()
		if b == nil || err != nil || MaxTextBytes(b, 0, b.N) <= OutputBatchBytes {
			return b, err
		}
		o.batch, o.next = b, 0
	}
	if err := o.ctx.Canceled(); err != nil {
		return nil, err
	}
	b, from := o.batch, o.next
	if err := o.memory.Set(EncodingBytes(b, from, o.ctx.TextStyles().EscapedBytea)); err != nil {
		return nil, err
	}
	if o.next = outputEnd(b, from); o.next == b.N {
		o.batch = nil
	}
	return b.Slice(from, o.next), nil
}

// ReserveOutput charges the statement for encoding the largest row of batches, which are meant for ex.Batches. A write
// calls it before its commit, after which it must not fail.
func (ex *Execution) ReserveOutput(batches []*column.Batch) error {
	var most int64
	for _, b := range batches {
		for row := 0; row < b.N; row = outputEnd(b, row) {
			most = max(most, EncodingBytes(b, row, ex.FnCtx.TextStyles().EscapedBytea))
		}
	}
	return ex.Memory.Reserve(most)
}

// EncodingBytes returns the memory to charge for the output batch that starts with the given row of b. escapedBytea
// is true if bytea_output may be "escape".
func EncodingBytes(b *column.Batch, row int, escapedBytea bool) int64 {
	if MaxTextBytes(b, row, row+1) <= OutputBatchBytes {
		return 0
	}
	return 2 * int64(rowTextBytes(b, row, escapedBytea)) // the encoder's old and new buffers coexist while the buffer grows
}

// outputEnd returns the end of the output batch that starts with row from of b.
func outputEnd(b *column.Batch, from int) int {
	to := min(from+1, b.N)
	// Doubling the range is cheaper than estimating the size of each row separately.
	for size := MaxTextBytes(b, from, to); to < b.N; {
		end := min(2*to-from, b.N)
		if size += MaxTextBytes(b, to, end); size > OutputBatchBytes {
			break
		}
		to = end
	}
	return to
}

// MaxTextBytes bounds the text of some rows without reading their strings, in which each byte may need an escape.
func MaxTextBytes(b *column.Batch, from, to int) (n int) {
	for _, v := range b.Cols {
		factor := textFactor(v, true)
		if v.Type.Base().Kind() == schema.KindBytes {
			factor = max(factor, len(`\u0001`))
		}
		n += fn.MulSize(fn.TextBytes(v, from, to), factor)
	}
	return n
}

// rowTextBytes is like MaxTextBytes for one row, but counts the escapes.
func rowTextBytes(b *column.Batch, row int, escapedBytea bool) int {
	n := fn.EscapeBytes(b.Cols, row)
	for _, v := range b.Cols {
		n += fn.MulSize(fn.TextBytes(v, row, row+1), textFactor(v, escapedBytea))
	}
	return n
}

// textFactor returns how many times longer than fn.TextBytes the text of v can be, without escapes.
func textFactor(v *column.Vector, escapedBytea bool) int {
	switch base := v.Type.Base(); {
	case base.Kind() != schema.KindBytes, base.ID == schema.TypeRecord:
		return fn.MaxTextFactor
	case base.ID == schema.TypeBytea && escapedBytea:
		return 8 // the value, its array and COPY each double a backslash
	case base.ID == schema.TypeBytea:
		return 2
	}
	return 1
}
