package file

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// RowRange is the rows [From, To) of a Parquet row group.
type RowRange struct {
	Group    int
	From, To int64
}

// parquetRows reads a Parquet file row by row, as much of a row group at a time as fits in memory.
type parquetRows struct {
	p      *ParquetFile
	todo   []RowRange // the rows that have not been decoded
	cols   []*column.Vector
	at, n  int // index in cols of the next row to return, and number of rows in cols
	rows   int64
	memory *reservation // the memory reserved for cols
}

// OpenParquetRows is like Open for some rows of a Parquet file, or for all rows if there are no ranges.
// NeedsRecords(s) must be false.
func OpenParquetRows(ctx context.Context, in Input, s *schema.Schema, opt Options, ranges ...RowRange) (Reader, error) {
	p, err := OpenParquet(ctx, in, s, opt)
	if err != nil {
		return nil, err
	}
	r := &parquetRows{p: p, todo: slices.Clone(ranges), memory: newReservation(ctx, opt.pool)}
	for i := 0; i < len(p.file.Groups) && len(ranges) == 0; i++ {
		r.todo = append(r.todo, RowRange{Group: i, To: p.file.Groups[i]})
	}
	return r, nil
}

// Next implements Reader.
func (r *parquetRows) Next(ctx context.Context) (*column.Batch, error) {
	for r.at == r.n {
		if len(r.todo) == 0 {
			return nil, io.EOF
		}
		if err := r.load(ctx); err != nil {
			return nil, err
		}
	}
	to := min(r.at+r.step(), r.n)
	b := &column.Batch{N: to - r.at}
	for _, v := range r.cols {
		b.Cols = append(b.Cols, v.Slice(r.at, to))
	}
	r.rows += int64(to - r.at)
	r.at = to
	return b, nil
}

func (r *parquetRows) load(ctx context.Context) error {
	r.cols = nil
	r.memory.Release()
	r.memory = newReservation(ctx, r.p.opt.pool)
	next, limit := &r.todo[0], r.p.in.decodedLimit()
	// Start with a row count at which fixed-width values fill at most half of the limit, and reduce
	// it until the batch fits.
	for n := min(next.To-next.From, max(int64(limit/(2*valueBytes*len(r.p.cols))), 1)); ; n = max(n/4, 1) {
		switch b, err := r.p.readRows(ctx, r.memory, next.Group, next.From, next.From+n, limit); {
		case err == nil:
			r.cols, r.at, r.n = b.Cols, 0, b.N
			r.rows += n - int64(b.N)
			if next.From += n; next.From == next.To {
				r.todo = r.todo[1:]
			}
			return nil
		case !errors.Is(err, errBatchTooLarge):
			return err
		case n == 1:
			return &Error{Path: r.p.in.Path, Err: tooLarge("a row", limit)}
		}
	}
}

var errBatchTooLarge = errors.New("a batch of Parquet rows exceeds the memory limit")

// expandedBytes estimates the size of e after replacing its dictionary IDs with values.
func expandedBytes(e *column.Encoded) int {
	if e.IDs == nil {
		return decode.VectorBytes(e.Values)
	}
	if e.Values.Kind() == schema.KindBytes {
		return valueBytes*e.N + e.Bytes()
	}
	return valueBytes * e.N
}

// readRows returns rows [from, to), or errBatchTooLarge if they take more than limit bytes.
func (p *ParquetFile) readRows(ctx context.Context, memory *reservation, group int, from, to int64, limit int) (*column.Batch, error) {
	b, leftOut := &column.Batch{N: int(to - from)}, map[int64]*Error{}
	used := 0
	for i := range p.schema.Fields {
		v, excused := column.New(p.schema.Fields[i].Type, min(b.N, 1<<20)), column.NewBitmap(b.N)
		err := p.readColumn(ctx, memory, group, i, from, to, func(e *column.Encoded) error {
			if used += expandedBytes(e); used > limit {
				return errBatchTooLarge
			}
			if err := memory.Reserve(useBatch, used); err != nil {
				return err
			}
			e.AppendTo(v)
			return nil
		}, func(row int64, reason string) error {
			switch {
			case p.opt.Decode.ContinueOnErrorFor(&p.schema.Fields[i]) && p.cols[i].required == "":
				excused.Set(int(row - from))
			case p.opt.Rejected == nil:
				return p.mismatchError(group, i, row, reason)
			case leftOut[row] == nil:
				leftOut[row] = p.mismatchError(group, i, row, reason)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		if excused.Any() {
			null := allNull(v.Type, 1).Flatten(0, 1)
			v = expandWithDefault(&column.Encoded{N: v.N, Values: v}, excused, cmp.Or(p.cols[i].defaultValue, null)).Values
		}
		b.Cols = append(b.Cols, v)
	}
	if len(leftOut) == 0 {
		return b, nil
	}
	return b.Where(func(i int) bool {
		e := leftOut[from+int64(i)]
		if e != nil {
			p.opt.Rejected(e)
		}
		return e == nil
	}), nil
}

// Batch size limits, in rows and bytes. The rows are already in memory, so the limits only bound
// the caller's cost per batch.
const (
	largeBatch      = 64 << 10
	largeBatchBytes = 8 << 20
)

// step returns the number of rows in the next batch.
func (r *parquetRows) step() int {
	for n := largeBatch; n > batchRows; n /= 2 {
		bytes, to := 0, min(r.at+n, r.n)
		for _, v := range r.cols {
			bytes += decode.RangeBytes(v, r.at, to)
		}
		if bytes <= largeBatchBytes {
			return n
		}
	}
	return batchRows
}

// BytesRead implements Reader.
func (r *parquetRows) BytesRead() int64 {
	if r.p.file.Rows == 0 {
		return r.p.in.Bytes
	}
	return int64(float64(r.p.in.Bytes) * float64(r.rows) / float64(r.p.file.Rows))
}

// Close implements Reader.
func (r *parquetRows) Close() error {
	r.memory.Release()
	return r.p.Close()
}
