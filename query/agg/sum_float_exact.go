package agg

import (
	"fmt"
	"math"
	"math/big"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// exactFloatSumDef and exactFloatAvgDef define sum and avg of floats without intermediate rounding,
// so that the result does not depend on the order of the rows. The state columns are the fields of
// exactFloatTotal. The payload of the first is a byte that is 1 for a negative sum, followed by the
// big-endian magnitude.
var (
	exactFloatSumDef = exactFloatDef(idExactFloatSum, "exact_float_sum", sumResult)
	exactFloatAvgDef = exactFloatDef(idExactFloatAvg, "exact_float_avg", avgResult)
)

func exactFloatDef(id accum.ID, name string, result func(*Spec) schema.Type) definition {
	return definition{
		id:       id,
		names:    []string{name},
		internal: true,
		bind:     bindOneArg(isFloat),
		result:   result,
		states:   fixedStates(schema.Bytea, schema.Float64, schema.Int64),
		open:     func(s *Spec) accum.Accumulator { return &exactFloatSum{spec: s} },
	}
}

// WithExactFloatSum returns the form of the aggregate for which FloatSum is false, which may be s
// itself. If there is none, the error has SQLSTATE 0A000.
func (s *Spec) WithExactFloatSum() (*Spec, error) {
	exact := *s
	switch {
	case !s.FloatSum():
		return s, nil
	case s.ID == idSum:
		exact.ID = idExactFloatSum
	case s.ID == idAvg:
		exact.ID = idExactFloatAvg
	default:
		return nil, sqlerr.Unsupported("an exactly reproducible " + s.Name + " of floating-point values").
			WithHint("Compute the figure from sum and avg. For a variance or standard deviation, you can also cast the argument to numeric.")
	}
	exact.Name = byID(exact.ID).names[0]
	return &exact, nil
}

const (
	// Every finite float64 is an integer multiple of 2^unitExponent.
	unitExponent = -1074
	// maxTotalBytes bounds the magnitude of the sum of 2^63 floats, in those units.
	maxTotalBytes = 272
	// exactTotalBytes bounds the memory of an exactFloatTotal, including the spare capacity of its big.Int.
	exactTotalBytes = maxTotalBytes + 96
)

type exactFloatTotal struct {
	units     big.Int // sum of the finite values, in units of 2^unitExponent
	nonFinite float64 // sum of the infinities and NaNs, or 0
	count     int64
}

// exactFloatSum adds floats as fixed-point numbers, and rounds the result once.
type exactFloatSum struct {
	spec *Spec
	st   []exactFloatTotal
	// term and scaled are scratch space.
	term   big.Int
	scaled big.Float
}

func (a *exactFloatSum) Grow(n int)   { a.st = accum.Extend(a.st, n) }
func (a *exactFloatSum) Bytes() int64 { return int64(cap(a.st)) * exactTotalBytes }

func (a *exactFloatSum) Update(groups []uint32, n int, args []*column.Vector) error {
	for i := range n {
		v := args[0].Value(i)
		if v.Null {
			continue
		}
		s := &a.st[accum.Group(groups, i)]
		s.count++
		if math.IsNaN(v.F) || math.IsInf(v.F, 0) {
			s.nonFinite += v.F
			continue
		}
		a.scaled.SetMantExp(a.scaled.SetFloat64(v.F), -unitExponent).Int(&a.term)
		s.units.Add(&s.units, &a.term)
	}
	return nil
}

func (a *exactFloatSum) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	sums, nonFinite, counts := flat(states[0]), flat(states[1]), flat(states[2])
	for i := range n {
		if sums.IsNull(i) {
			continue
		}
		payload, err := accum.ReadHeader(sums.Bytes(i), a.spec.ID)
		if err != nil {
			return err
		}
		if len(payload) == 0 || len(payload) > 1+maxTotalBytes || counts.Int64s[i] < 0 {
			return fmt.Errorf("%w: invalid exact sum", accum.ErrCorruptState)
		}
		if a.term.SetBytes(payload[1:]); payload[0] == 1 {
			a.term.Neg(&a.term)
		}
		s := &a.st[accum.Group(groups, i)]
		s.units.Add(&s.units, &a.term)
		s.nonFinite += nonFinite.Float64s[i]
		s.count += counts.Int64s[i]
	}
	return nil
}

func (a *exactFloatSum) State(from, to int, dst []*column.Vector) error {
	var encoded []byte
	for g := from; g < to; g++ {
		s, negative := &a.st[g], byte(0)
		if s.units.Sign() < 0 {
			negative = 1
		}
		encoded = append(accum.AppendHeader(encoded[:0], a.spec.ID), negative)
		encoded = append(encoded, s.units.Bytes()...)
		dst[0].Append(column.Value{Type: schema.Bytea, B: encoded})
		dst[1].Append(column.FloatValue(schema.Float64, s.nonFinite))
		dst[2].Append(column.IntValue(schema.Int64, s.count))
	}
	return nil
}

func (a *exactFloatSum) Final(from, to int, dst *column.Vector) error {
	for g := from; g < to; g++ {
		s := &a.st[g]
		if s.count == 0 || s.nonFinite != 0 {
			appendFloat(dst, s.nonFinite, s.count)
			continue
		}
		total := new(big.Float).SetInt(&s.units)
		if a.spec.ID == idExactFloatAvg {
			total.Quo(total, new(big.Float).SetInt64(s.count))
		}
		rounded, _ := total.SetMantExp(total, unitExponent).Float64()
		appendFloat(dst, rounded, s.count)
	}
	return nil
}
