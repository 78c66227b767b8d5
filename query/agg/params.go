package agg

import (
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg/approx"
)

// OrderedSet reports whether the named aggregate requires WITHIN GROUP (ORDER BY …). The direct
// arguments of such an aggregate are constant parameters.
func OrderedSet(name string) bool {
	def := byName(strings.ToLower(name))
	return def != nil && def.orderedSet
}

// WithinGroup reports whether the aggregation of that name may be called WITHIN
// GROUP (ORDER BY …).
func WithinGroup(name string) bool {
	def := byName(strings.ToLower(name))
	return def != nil && (def.orderedSet || def.withinGroup)
}

// ConstArgs returns the number of trailing arguments, in a call with n arguments, that are constant
// parameters rather than per-row values.
func ConstArgs(name string, n int) int {
	def := byName(strings.ToLower(name))
	if def == nil || def.rowArgs == 0 || def.orderedSet {
		return 0
	}
	return max(0, n-def.rowArgs)
}

// ParamType returns the default type of the aggregate's constant argument i.
func ParamType(name string, i int) schema.Type {
	def := byName(strings.ToLower(name))
	if def == nil || i >= len(def.paramTypes) {
		return schema.Text
	}
	return def.paramTypes[i]
}

// SetParams validates params, converts them to the aggregate's types and stores them in s.
func (s *Spec) SetParams(params []column.Value) error {
	def := byID(s.ID)
	s.Params = nil
	switch {
	case def != nil && def.params != nil:
		p, err := def.params(s, params)
		s.Params = p
		return err
	case len(params) > 0:
		return badParams(s)
	}
	return nil
}

// badParams returns the error for a wrong number or type of parameters.
func badParams(s *Spec) error {
	return sqlerr.New(sqlerr.UndefinedFunction, "invalid constant arguments for %s", s.Name)
}

// floatOf returns a constant as a float.
func floatOf(v column.Value) (float64, bool) {
	switch {
	case v.Null:
		return 0, false
	case isFloat(v.Type):
		return v.F, true
	case v.Type.ID == schema.TypeUnknown && !v.Type.List:
		f, err := strconv.ParseFloat(string(v.B), 64)
		return f, err == nil
	case v.Type.IsNumeric():
		return exactValue(v).Float64(), true
	}
	return 0, false
}

// fraction converts a constant to a float between 0 and limit. NULL stays
// NULL.
func fraction(s *Spec, v column.Value, limit float64) (column.Value, error) {
	if v.Null {
		return column.NullValue(schema.Float64), nil
	}
	f, ok := floatOf(v)
	if !ok {
		return v, badParams(s)
	}
	if !(f >= 0 && f <= limit) {
		return v, sqlerr.New(sqlerr.NumericOutOfRange, "percentile value %v is not between 0 and %v", f, limit)
	}
	return column.FloatValue(schema.Float64, f), nil
}

// descParam strips the optional trailing DESC flag of an ordered-set aggregate. ok is false unless
// want parameters remain.
func descParam(params []column.Value, want int) (rest []column.Value, desc, ok bool) {
	switch {
	case len(params) == want:
		return params, false, true
	case len(params) == want+1 && params[want].Type == schema.Bool && params[want].I == 1:
		return params[:want], true, true
	}
	return nil, false, false
}

// sketchConfig returns the configuration of the aggregate's sketch. The size is constant parameter
// i, or defaultSize if the call omits it.
func (s *Spec) sketchConfig(i, defaultSize int) approx.Config {
	return approx.Config{ID: s.ID, Name: s.Name, Size: intParam(s.Params, i, defaultSize)}
}

// sizeParam validates a sketch size as an integer in [lo, hi].
func sizeParam(s *Spec, v column.Value, what string, lo, hi int) (column.Value, error) {
	f, ok := floatOf(v)
	if !ok || f != float64(int(f)) || f < float64(lo) || f > float64(hi) {
		return v, sqlerr.New(sqlerr.InvalidParameter, "the %s of %s must be an integer between %d and %d", what, s.Name, lo, hi)
	}
	return column.IntValue(schema.Int32, int64(f)), nil
}

func (s *Spec) rankConfig(ranksOnly bool) rankConfig {
	return rankConfig{ID: s.ID, Name: s.Name, Type: s.Args[0], Descending: s.descending(), RanksOnly: ranksOnly}
}

// descending reports whether the call is WITHIN GROUP (ORDER BY … DESC), which is encoded as a
// trailing boolean parameter.
func (s *Spec) descending() bool {
	n := len(s.Params)
	return n > 0 && s.Params[n-1].Type == schema.Bool
}
