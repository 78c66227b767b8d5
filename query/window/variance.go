package window

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// stateBatch is the number of frames whose aggregate states are finalized at a time.
const stateBatch = 1024

// finishBatches computes the results of n frames. fill must set the states of the frames starting at
// from; the state vectors already have the length of the batch.
func (r *run) finishBatches(n int, fill func(from int, states []*column.Vector)) (*column.Vector, error) {
	out, states, groups := column.New(r.Type, n), r.Agg.NewStates(), upTo(min(n, stateBatch))
	var acc accum.Accumulator
	for from := 0; from < n; from += stateBatch {
		if err := r.limits.Check(); err != nil {
			return nil, err
		}
		size := min(stateBatch, n-from)
		for _, v := range states {
			v.Reset(v.Type)
			v.Resize(size)
		}
		fill(from, states)
		if resetter, ok := acc.(accum.Resetter); ok {
			resetter.Reset()
		} else {
			acc = r.Agg.New()
		}
		acc.Grow(size)
		if err := acc.Merge(groups[:size], size, states); err != nil {
			return nil, err
		}
		if err := r.Agg.Final(acc, 0, size, out, r.aggLimits()); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// variances computes variance and standard deviation in constant time per frame.
func variances(r *run, f *frames, args []*column.Vector) (*column.Vector, error) {
	switch v := args[0]; v.Kind() {
	case schema.KindFloat32:
		return floatVariances(r, f, v.Float32s[:v.N])
	case schema.KindFloat64:
		return floatVariances(r, f, v.Float64s[:v.N])
	}
	return exactVariances(r, f, args)
}

// prefixSums are the sum and the sum of squares of the values before row end.
type prefixSums struct {
	end     uint32
	sum     int64
	squares column.Int128
}

// advance extends the sums to cover vals[:end].
func (p *prefixSums) advance(vals []int64, end uint32) {
	for _, x := range vals[p.end:end] {
		// scaledInts bounds the sum of the absolute values by 2^63, and hence the squares by 2^126.
		square, _ := column.Int128From(x).Mul(x)
		p.sum, p.squares = p.sum+x, p.squares.Add(square)
	}
	p.end = end
}

// exactVariances subtracts the prefix sums at the two ends of each frame.
func exactVariances(r *run, f *frames, args []*column.Vector) (*column.Vector, error) {
	vals, scale, ok := scaledInts(args[0])
	if !ok || scale > column.MaxDecimalScale/2 {
		return genericAggregate(r, f, args)
	}
	ends := make([]struct{ lo, hi prefixSums }, len(f.spans))
	return r.finishBatches(f.n, func(from int, states []*column.Vector) {
		for i := range states[0].N {
			sum, squares := int64(0), column.Int128{}
			for k := range f.spans {
				lo, hi := &ends[k].lo, &ends[k].hi
				lo.advance(vals, f.spans[k].lo[from+i])
				hi.advance(vals, f.spans[k].hi[from+i])
				sum, squares = sum+hi.sum-lo.sum, squares.Add(hi.squares.Add(lo.squares.Neg()))
			}
			states[0].Int64s[i] = int64(f.rows(from + i))
			states[1].Decimals[i] = column.DecimalFromInt64(sum, scale)
			states[2].Decimals[i] = column.Decimal{Coef: squares, Scale: 2 * scale}
		}
	})
}

// floatVariances uses slidingFold instead of prefix sums, because subtracting large floats loses
// precision. Short frames and frames with a fixed start add their values in row order, so they
// round exactly as in PostgreSQL.
func floatVariances[T float32 | float64](r *run, f *frames, vals []T) (*column.Vector, error) {
	at := func(row uint32) (m agg.Moments) {
		m.Add(float64(vals[row]))
		return m
	}
	folders := make([]slidingFold[agg.Moments], len(f.spans))
	for k := range folders {
		folders[k] = slidingFold[agg.Moments]{at: at, join: joinMoments}
	}
	total := 0
	for i := range f.n {
		total += f.rows(i)
	}
	short := total <= f.n*shortFrame
	return r.finishBatches(f.n, func(from int, states []*column.Vector) {
		for i := range states[0].N {
			var m agg.Moments
			for k := range f.spans {
				lo, hi := f.spans[k].lo[from+i], f.spans[k].hi[from+i]
				if short {
					for _, x := range vals[lo:hi] {
						m.Add(float64(x))
					}
				} else if part, ok := folders[k].move(lo, hi, len(vals)); ok {
					m.Merge(part)
				}
			}
			states[0].Int64s[i], states[1].Float64s[i], states[2].Float64s[i] = m.N, m.Sx, m.Sxx
		}
	})
}

func joinMoments(a, b agg.Moments) agg.Moments {
	if b.N == 1 {
		a.Add(b.Sx)
	} else {
		a.Merge(b)
	}
	return a
}
