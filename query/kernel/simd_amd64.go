//go:build goexperiment.simd && amd64

package kernel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/simd"
)

// level selects the SIMD variants of the kernels that dispatch with a switch. Calling them through
// function variables would make the callers' slices escape to the heap.
var level struct {
	bits, scaled, table, gather64, widen, add, mul, arith32 simd.Level
	matchInts, matchFloats, matchIDs, matchSet, selectID    simd.Level
}

// Wide reports whether MatchIDRange uses SIMD instructions.
func Wide() bool { return level.matchIDs != simd.Plain }

func init() {
	simd.Register(
		simd.Func("positions", &Positions, func() { s := samples(); s.ids = Positions(s.half, 0, s.ids[:0]) },
			simd.For(simd.AVX2, positionsAVX2), simd.For(simd.AVX512, positionsAVX512)),
		simd.Func("sum-int32", &SumInt32, func() { SumInt32(samples().i32) },
			simd.For(simd.AVX2, sumInt32AVX2), simd.For(simd.AVX512, sumInt32AVX512)),
		simd.Func("sum-int64", &SumInt64, func() { SumInt64(samples().i64) },
			simd.For(simd.AVX2, sumInt64AVX2), simd.For(simd.AVX512, sumInt64AVX512)),
		simd.Func("sum-float64", &SumFloat64, func() { SumFloat64(samples().f64) },
			simd.For(simd.AVX2, sumFloat64AVX2), simd.For(simd.AVX512, sumFloat64AVX512)),
		simd.Func("sum-int32-not-null", &SumInt32Except, func() { s := samples(); SumInt32Except(s.i32, s.half) },
			simd.For(simd.AVX2, sumInt32ExceptAVX2), simd.For(simd.AVX512, sumInt32ExceptAVX512)),
		simd.Func("sum-int64-not-null", &SumInt64Except, func() { s := samples(); SumInt64Except(s.i64, s.half) },
			simd.For(simd.AVX2, sumInt64ExceptAVX2), simd.For(simd.AVX512, sumInt64ExceptAVX512)),
		simd.Func("extremes-int32", &MinMaxInt32, func() { MinMaxInt32(samples().i32) },
			simd.For(simd.AVX2, minMaxInt32AVX2), simd.For(simd.AVX512, minMaxInt32AVX512)),
		simd.Func("extremes-int64", &MinMaxInt64, func() { MinMaxInt64(samples().i64) },
			simd.For(simd.AVX512, minMaxInt64AVX512)),
		simd.Func("magnitude-int64", &Magnitude, func() { Magnitude(samples().i64) }, simd.For(simd.AVX2, magnitudeAVX2)),
		simd.Switch("bitmaps", &level.bits, func() { s := samples(); And(s.words, s.half); Or(s.words, s.half) }, simd.AVX2, simd.AVX512),
		simd.Switch("scale-ids", &level.scaled, func() { s := samples(); SetScaled(s.out, s.codes, 7, 3) }, simd.AVX2, simd.AVX512),
		simd.Switch("small-tables", &level.table, func() { s := samples(); AddTable(s.out, s.codes, s.table) }, simd.AVX2, simd.AVX512),
		simd.Switch("small-tables64", &level.gather64, func() { s := samples(); s.decode() }, simd.AVX512),
		simd.Switch("widen-int32", &level.widen, func() { s := samples(); WidenInt32(s.out64, s.i32) }, simd.AVX512),
		simd.Switch("arithmetic-int32", &level.arith32, func() { s := samples(); AddInt32(s.out32, s.i32, s.i32) }, simd.AVX2),
		simd.Switch("add-int64", &level.add, func() { s := samples(); AddInt64(s.out64, s.i64, s.i64) }, simd.AVX2, simd.AVX512),
		simd.Switch("multiply-int64", &level.mul, func() { s := samples(); MulInt64(s.out64, s.i64, s.i64) }, simd.AVX512),
		simd.Switch("match-ints", &level.matchInts, func() { s := samples(); MatchInt64(s.i64, 300, 1000, s.words) }, simd.AVX512),
		simd.Switch("match-floats", &level.matchFloats, func() { s := samples(); MatchFloat64(s.f64, 300, 1000, s.words) }, simd.AVX512),
		simd.Switch("match-ids", &level.matchIDs, func() { s := samples(); MatchIDRange(s.codes, 3, 11, s.words) }, simd.AVX2, simd.AVX512),
		simd.Switch("match-id-set", &level.matchSet, func() { s := samples(); MatchIDBits(s.codes, s.half, s.words) }, simd.AVX2, simd.AVX512),
		simd.Switch("select-ids", &level.selectID, func() { s := samples(); s.ids = SelectIDs(s.codes, 3, 11, s.ids[:0]) }, simd.AVX2, simd.AVX512),
	)
}

// The *Wide functions process a prefix of the input with SIMD instructions and return its length.

func andWide(dst, src []uint64) int {
	switch level.bits {
	case simd.AVX512:
		return andAVX512(dst, src)
	case simd.AVX2:
		return andAVX2(dst, src)
	}
	return 0
}

func orWide(dst, src []uint64) int {
	switch level.bits {
	case simd.AVX512:
		return orAVX512(dst, src)
	case simd.AVX2:
		return orAVX2(dst, src)
	}
	return 0
}

func andNotWide(dst, src []uint64) int {
	switch level.bits {
	case simd.AVX512:
		return andNotAVX512(dst, src)
	case simd.AVX2:
		return andNotAVX2(dst, src)
	}
	return 0
}

func setScaledWide(dst, ids []uint32, stride, base uint32) int {
	switch level.scaled {
	case simd.AVX512:
		return setScaledAVX512(dst, ids, stride, base)
	case simd.AVX2:
		return setScaledAVX2(dst, ids, stride, base)
	}
	return 0
}

func addScaledWide(dst, ids []uint32, stride, base uint32) int {
	switch level.scaled {
	case simd.AVX512:
		return addScaledAVX512(dst, ids, stride, base)
	case simd.AVX2:
		return addScaledAVX2(dst, ids, stride, base)
	}
	return 0
}

func matchInt32Wide(v []int32, lo, hi int32, dst column.Bitmap) int {
	if level.matchInts == simd.Plain {
		return 0
	}
	return matchInt32AVX512(v, lo, hi, dst)
}

func matchInt64Wide(v []int64, lo, hi int64, dst column.Bitmap) int {
	if level.matchInts == simd.Plain {
		return 0
	}
	return matchInt64AVX512(v, lo, hi, dst)
}

func matchFloat32Wide(v []float32, lo, hi float32, dst column.Bitmap) int {
	if level.matchFloats == simd.Plain || lo != lo {
		return 0
	}
	return matchFloat32AVX512(v, lo, hi, dst)
}

func matchFloat64Wide(v []float64, lo, hi float64, dst column.Bitmap) int {
	if level.matchFloats == simd.Plain || lo != lo {
		return 0
	}
	return matchFloat64AVX512(v, lo, hi, dst)
}

func matchIDRangeWide(ids []uint32, lo, hi uint32, dst column.Bitmap) int {
	switch level.matchIDs {
	case simd.AVX512:
		return matchIDRangeAVX512(ids, lo, hi, dst)
	case simd.AVX2:
		return matchIDRangeAVX2(ids, lo, hi, dst)
	}
	return 0
}

func matchIDBitsWide(ids []uint32, set, dst column.Bitmap) int {
	switch level.matchSet {
	case simd.AVX512:
		return matchIDBitsAVX512(ids, set, dst)
	case simd.AVX2:
		return matchIDBitsAVX2(ids, set, dst)
	}
	return 0
}

func selectIDsWide(ids []uint32, lo, hi uint32, dst []uint32) ([]uint32, int) {
	switch level.selectID {
	case simd.AVX512:
		return selectIDsAVX512(ids, lo, hi, dst)
	case simd.AVX2:
		return selectIDsAVX2(ids, lo, hi, dst)
	}
	return dst, 0
}

func setTableWide(dst, ids, table []uint32) int {
	switch level.table {
	case simd.AVX512:
		return setTableAVX512(dst, ids, table)
	case simd.AVX2:
		return setTableAVX2(dst, ids, table)
	}
	return 0
}

func addTableWide(dst, ids, table []uint32) int {
	switch level.table {
	case simd.AVX512:
		return addTableAVX512(dst, ids, table)
	case simd.AVX2:
		return addTableAVX2(dst, ids, table)
	}
	return 0
}

func gather64Wide(dst []uint64, ids []uint32, table []uint64) int {
	if level.gather64 == simd.Plain {
		return 0
	}
	return gather64AVX512(dst, ids, table)
}

func widenInt32Wide(dst []int64, src []int32) int {
	if level.widen == simd.Plain {
		return 0
	}
	return widenInt32AVX512(dst, src)
}

func addInt64Wide(dst, a, b []int64) (int, bool) {
	switch level.add {
	case simd.AVX512:
		return addInt64AVX512(dst, a, b)
	case simd.AVX2:
		return addInt64AVX2(dst, a, b)
	}
	return 0, false
}

func subInt64Wide(dst, a, b []int64) (int, bool) {
	switch level.add {
	case simd.AVX512:
		return subInt64AVX512(dst, a, b)
	case simd.AVX2:
		return subInt64AVX2(dst, a, b)
	}
	return 0, false
}

func mulInt64Wide(dst, a, b []int64) (int, bool) {
	if level.mul == simd.Plain {
		return 0, false
	}
	return mulInt64AVX512(dst, a, b)
}

func addInt32Wide(dst, a, b []int32) (int, bool) {
	if level.arith32 == simd.Plain {
		return 0, false
	}
	return addInt32AVX2(dst, a, b)
}

func subInt32Wide(dst, a, b []int32) (int, bool) {
	if level.arith32 == simd.Plain {
		return 0, false
	}
	return subInt32AVX2(dst, a, b)
}

func mulInt32Wide(dst, a, b []int32) (int, bool) {
	if level.arith32 == simd.Plain {
		return 0, false
	}
	return mulInt32AVX2(dst, a, b)
}
