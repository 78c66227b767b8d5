package agg

import (
	"math/big"

	"github.com/alluviumdb/alluvium/internal/column"
)

// wideSums holds a sum and a sum of squares with arbitrary precision. The sum is scaled by 10^scale
// and the sum of squares by 10^(2·scale). A wideSums is immutable.
type wideSums struct {
	sum, sq *big.Int
	scale   int
}

// squareOf returns the sum and sum of squares of the single value n, which must not be NaN.
func squareOf(n column.Numeric) *wideSums {
	return &wideSums{sum: n.Coef, sq: new(big.Int).Mul(n.Coef, n.Coef), scale: n.Scale}
}

// sumsFrom builds wideSums from a sum and a sum of squares. It is the inverse of wideSums.states.
func sumsFrom(sum, sq column.Numeric) *wideSums {
	scale := max(sum.Scale, (sq.Scale+1)/2)
	return &wideSums{sum: sum.Scaled(scale), sq: sq.Scaled(2 * scale), scale: scale}
}

// states returns the sums as numerics, or an error on overflow.
func (w *wideSums) states() (sum, sq column.Numeric, err error) {
	if sum, err = (column.Numeric{Coef: w.sum, Scale: w.scale}).Checked(); err != nil {
		return sum, sq, err
	}
	sq, err = column.Numeric{Coef: w.sq, Scale: 2 * w.scale}.Checked()
	if err == nil && sq.Scale > column.MaxNumericScale {
		err = column.ErrNumericOverflow
	}
	return sum, sq, err
}

// bytes estimates the memory used by w, which may be nil.
func (w *wideSums) bytes() int64 {
	if w == nil {
		return 0
	}
	return int64(wideNumberBytes + w.sum.BitLen()/8 + w.sq.BitLen()/8)
}

// widened returns the sums with arbitrary precision.
func (s exactSums) widened() *wideSums {
	if s.wide != nil {
		return s.wide
	}
	return sumsFrom(column.NumericOf(s.sum), column.NumericOf(s.sq))
}

func (w *wideSums) plus(o *wideSums) *wideSums {
	scale := max(w.scale, o.scale)
	a, b := w.scaled(scale), o.scaled(scale)
	return &wideSums{sum: new(big.Int).Add(a.sum, b.sum), sq: new(big.Int).Add(a.sq, b.sq), scale: scale}
}

func (w *wideSums) scaled(scale int) *wideSums {
	if scale == w.scale {
		return w
	}
	more := scale - w.scale
	return &wideSums{
		sum: new(big.Int).Mul(w.sum, column.Pow10(more)), sq: new(big.Int).Mul(w.sq, column.Pow10(2*more)), scale: scale,
	}
}
