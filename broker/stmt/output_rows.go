package stmt

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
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
		if b == nil || err != nil || batchTextBytes(b, 0, b.N) <= OutputBatchBytes {
			return b, err
		}
		o.batch, o.next = b, 0
	}
	if err := o.ctx.Canceled(); err != nil {
		return nil, err
	}
	b, from, to := o.batch, o.next, o.next+1
	size := batchTextBytes(b, from, to)
	if size > OutputBatchBytes {
		// Reserve twice the row's size, because the encoder's old and new buffers coexist while the
		// buffer grows.
		if err := o.memory.Set(2 * int64(size+fn.EscapeBytes(b.Cols, from))); err != nil {
			return nil, err
		}
	}
	// Extend the output range by doubling it, which is cheaper than estimating the size of each row
	// separately.
	for to < b.N {
		end := min(2*to-from, b.N)
		if size += batchTextBytes(b, to, end); size > OutputBatchBytes {
			break
		}
		to = end
	}
	if o.next = to; to == b.N {
		o.batch = nil
	}
	return b.Slice(from, to), nil
}

func batchTextBytes(b *column.Batch, from, to int) (n int) {
	for _, v := range b.Cols {
		n += fn.TextBytes(v, from, to)
	}
	return n
}
