package agg

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
)

// Aggregate IDs appear in plan fragments and encoded states, so a number must never be reused.
const (
	idCount      accum.ID = 1
	idSum        accum.ID = 2
	idMin        accum.ID = 3
	idMax        accum.ID = 4
	idAvg        accum.ID = 5
	idBoolAnd    accum.ID = 6
	idBoolOr     accum.ID = 7
	idStddevSamp accum.ID = 8
	idStddevPop  accum.ID = 9
	idVarSamp    accum.ID = 10
	idVarPop     accum.ID = 11
	idArrayAgg   accum.ID = 12
	idStringAgg  accum.ID = 13
	idAnyValue   accum.ID = 14

	idPercentileCont accum.ID = 15
	idPercentileDisc accum.ID = 16
	idPercentile     accum.ID = 17
	idMode           accum.ID = 18

	idCovarPop      accum.ID = 19
	idCovarSamp     accum.ID = 20
	idCorr          accum.ID = 21
	idRegrSlope     accum.ID = 22
	idRegrIntercept accum.ID = 23
	idRegrR2        accum.ID = 24
	idRegrCount     accum.ID = 25
	idRegrAvgX      accum.ID = 26
	idRegrAvgY      accum.ID = 27
	idRegrSXX       accum.ID = 28
	idRegrSYY       accum.ID = 29
	idRegrSXY       accum.ID = 30

	idFirstWithTime accum.ID = 31
	idLastWithTime  accum.ID = 32
	idArgMin        accum.ID = 33
	idArgMax        accum.ID = 34
	idHLL           accum.ID = 35
	idHistogram     accum.ID = 36

	idApproxPercentile  accum.ID = 37
	idPercentileTDigest accum.ID = 38
	idPercentileKLL     accum.ID = 39
	idPercentileEst     accum.ID = 40
	idTheta             accum.ID = 41
	idCPC               accum.ID = 42

	idBitAnd accum.ID = 43
	idBitOr  accum.ID = 44
	idBitXor accum.ID = 45

	idCountMV             accum.ID = 46
	idSumMV               accum.ID = 47
	idMinMV               accum.ID = 48
	idMaxMV               accum.ID = 49
	idAvgMV               accum.ID = 50
	idDistinctCountMV     accum.ID = 51
	idDistinctSumMV       accum.ID = 52
	idDistinctAvgMV       accum.ID = 53
	idHLLMV               accum.ID = 54
	idThetaMV             accum.ID = 55
	idPercentileMV        accum.ID = 56
	idPercentileEstMV     accum.ID = 57
	idPercentileTDigestMV accum.ID = 58
	idPercentileKLLMV     accum.ID = 59
	idArrayAggMV          accum.ID = 60
	idDistinctArrayAggMV  accum.ID = 61
	idMinExact            accum.ID = 62
	idMaxExact            accum.ID = 63
	idSumExact            accum.ID = 64
	idSkewness            accum.ID = 65
	idKurtosis            accum.ID = 66
	idSumArrayLong        accum.ID = 67
	idSumArrayDouble      accum.ID = 68
	idExprMin             accum.ID = 69
	idExprMax             accum.ID = 70
	idRawHLL              accum.ID = 71
	idRawTheta            accum.ID = 72
	idStoredHLL           accum.ID = 73
	idStoredTheta         accum.ID = 74
	idRawHLLMV            accum.ID = 75
	idRawThetaMV          accum.ID = 76

	idRawPlus           accum.ID = 77
	idRawULL            accum.ID = 78
	idRawCPC            accum.ID = 79
	idRawKLL            accum.ID = 80
	idRawTDigest        accum.ID = 81
	idRawEst            accum.ID = 82
	idFrequentLongs     accum.ID = 83
	idFrequentStrings   accum.ID = 84
	idStoredPlus        accum.ID = 85
	idStoredULL         accum.ID = 86
	idStoredCPC         accum.ID = 87
	idStoredKLL         accum.ID = 88
	idStoredTDigest     accum.ID = 89
	idStoredEst         accum.ID = 90
	idRawTuple          accum.ID = 91
	idTupleCount        accum.ID = 92
	idTupleSum          accum.ID = 93
	idTupleAvg          accum.ID = 94
	idRawPlusMV         accum.ID = 95
	idRawULLMV          accum.ID = 96
	idRawCPCMV          accum.ID = 97
	idRawKLLMV          accum.ID = 98
	idRawTDigestMV      accum.ID = 99
	idRawEstMV          accum.ID = 100
	idFrequentLongsMV   accum.ID = 101
	idFrequentStringsMV accum.ID = 102

	idFunnelMaxStep       accum.ID = 103
	idFunnelMatchStep     accum.ID = 104
	idFunnelCompleteCount accum.ID = 105
	idFunnelDurations     accum.ID = 106
	idFunnelFields        accum.ID = 107
	idFunnelCount         accum.ID = 108
	idIDSet               accum.ID = 109
	idSTUnion             accum.ID = 110
	idGroupPercentileCont accum.ID = 111
	idGroupPercentileDisc accum.ID = 112
	idExactFloatSum       accum.ID = 113
	idExactFloatAvg       accum.ID = 114
	idPartial             accum.ID = 115
	idCombine             accum.ID = 116
)

// definition describes an aggregate function: its names, its types and its accumulator. To add an
// aggregate, create a file with its definition and list it in definitions.
type definition struct {
	id    accum.ID
	names []string // the first is canonical
	// bind returns the types to which the arguments must be cast; ok is false
	// when the aggregation does not take them.
	bind func(args []schema.Type, d fn.Dialect) (castTo []schema.Type, ok bool)
	// ignoresDistinct is true if duplicates never change the result.
	ignoresDistinct bool
	result          func(s *Spec) schema.Type
	states          func(s *Spec) []schema.Type
	open            func(s *Spec) accum.Accumulator
	// orderedSet marks an aggregation that is called WITHIN GROUP.
	orderedSet bool
	// withinGroup is true if the aggregate accepts an optional WITHIN GROUP clause.
	withinGroup bool
	// rowArgs is the number of leading arguments that are evaluated per row. The rest are constant
	// parameters. 0 means that all arguments are evaluated per row.
	rowArgs int
	// paramTypes are the default types of untyped constant arguments, such as statement parameters.
	paramTypes []schema.Type
	// params converts and validates the constant arguments. It is nil if the aggregate has none.
	params func(s *Spec, params []column.Value) ([]column.Value, error)
	// pinotOnly marks an aggregate that exists only in Pinot's dialect.
	pinotOnly bool
	// internal marks an aggregate that only the planner calls.
	internal bool
	// inner, if not nil, returns the spec of the wrapped aggregate.
	inner func(s *Spec) *Spec
}

var definitions = []*definition{
	&countDef, &sumDef, &minDef, &maxDef, &avgDef, &boolAndDef, &boolOrDef,
	&stddevSampDef, &stddevPopDef, &varSampDef, &varPopDef,
	&arrayAggDef, &stringAggDef, &anyValueDef,
	&percentileContDef, &percentileDiscDef, &percentileDef100, &modeDef,
	&covarPopDef, &covarSampDef, &corrDef, &regrSlopeDef, &regrInterceptDef, &regrR2Def,
	&regrCountDef, &regrAvgXDef, &regrAvgYDef, &regrSXXDef, &regrSYYDef, &regrSXYDef,
	&firstWithTimeDef, &lastWithTimeDef, &argMinDef, &argMaxDef, &hllDef, &histogramDef,
	&approxPercentileDef, &percentileTDigestDef, &percentileKLLDef, &percentileEstDef, &thetaDef, &cpcDef,
	&bitAndDef, &bitOrDef, &bitXorDef, &exactFloatSumDef, &exactFloatAvgDef,
	groupPercentileDef(idGroupPercentileCont, &percentileContDef, percentileCont),
	groupPercentileDef(idGroupPercentileDisc, &percentileDiscDef, percentileDisc),
}

// distinctCounts are Pinot's aliases for count(DISTINCT x). All of them return an exact count.
var distinctCounts = []string{"distinctcount", "distinctcountbitmap", "segmentpartitioneddistinctcount"}

// Median is an alias for percentile_cont with the fraction 0.5. The caller of Resolve supplies that
// parameter.
const Median = "median"

// unsupported lists Pinot aggregates that the PostgreSQL dialect rejects as unsupported.
var unsupported = []string{
	"distinctcountrawhll", "distinctcounthllplus", "distinctcountrawhllplus", "distinctcountrawthetasketch",
	"distinctcountrawcpcsketch", "distinctcountull", "distinctcountrawull", "distinctcounttuplesketch",
	"distinctcountrawintegersumtuplesketch", "distinctcountsmarthll", "distinctcountoffheap", "fasthll", "idset",
	"percentilerawest", "percentilerawtdigest", "percentilesmarttdigest", "percentilerawkll",
}

func byName(name string) *definition {
	for _, d := range definitions {
		if slices.Contains(d.names, name) {
			return d
		}
	}
	return nil
}

func byID(id accum.ID) *definition {
	if id == idPartial || id == idCombine {
		return &combinatorDef
	}
	for _, d := range definitions {
		if d.id == id {
			return d
		}
	}
	return nil
}

// Exists reports whether name, ignoring case, is an aggregate. For Pinot-only aggregates, see
// ResolvePinotName.
func Exists(name string) bool {
	name = strings.ToLower(name)
	def := byName(name)
	return name == Median || slices.Contains(distinctCounts, name) || slices.Contains(unsupported, name) || def != nil && !def.pinotOnly && !def.internal
}

// Names returns the sorted names of the aggregates, excluding Pinot-only aggregates.
func Names() []string {
	out := append([]string{Median}, distinctCounts...)
	for _, d := range definitions {
		if !d.pinotOnly && !d.internal {
			out = append(out, d.names...)
		}
	}
	slices.Sort(out)
	return out
}

// Resolve finds the aggregate for a call. count(*) has no arguments. castTo holds the type to which
// each argument must be cast, and equals Spec.Args. If no aggregate matches, the error has SQLSTATE
// 42883 (undefined function).
func Resolve(name string, args []schema.Type, distinct bool, d fn.Dialect) (spec *Spec, castTo []schema.Type, err error) {
	low := strings.ToLower(name)
	if slices.Contains(unsupported, low) && (d != fn.Pinot || byName(low) == nil) {
		return nil, nil, sqlerr.Unsupported("aggregate function " + low)
	}
	if slices.Contains(distinctCounts, low) {
		low, distinct = "count", true
	}
	if low == Median {
		low = percentileContDef.names[0]
	}
	def := byName(low)
	if def == nil && !distinct {
		if spec = resolveCombinator(low, args); spec != nil {
			return spec, args, nil
		}
	}
	if def == nil || def.pinotOnly && d != fn.Pinot {
		if err := builtins.UnsupportedName(low); err != nil && !builtins.Exists(low, d) {
			return nil, nil, err
		}
		return nil, nil, undefined(name, args)
	}
	castTo, ok := def.bind(args, d)
	if !ok {
		if err := builtins.UnsupportedOverload(strings.ToLower(name), args); err != nil && d == fn.Postgres {
			return nil, nil, err
		}
		return nil, nil, undefined(name, args)
	}
	if distinct && len(args) == 0 {
		return nil, nil, sqlerr.New(sqlerr.SyntaxError, "DISTINCT requires an argument in %s", low)
	}
	spec = &Spec{ID: def.id, Name: def.names[0], Args: castTo, Dialect: d}
	spec.Distinct = distinct && !def.ignoresDistinct
	return spec, castTo, nil
}

func undefined(name string, args []schema.Type) error {
	types := make([]string, len(args))
	for i, t := range args {
		types[i] = t.String()
	}
	err := sqlerr.New(sqlerr.UndefinedFunction, "function %s(%s) does not exist", name, strings.Join(types, ", "))
	if near, ok := sqlerr.Nearest(name, Names()); ok && !Exists(name) {
		return err.WithHint("Did you mean %s?", near)
	}
	return err.WithHint("No aggregate function matches the given name and argument types. You might need to add explicit type casts.")
}

// ResultType returns the type of the aggregation's result.
func (s *Spec) ResultType() schema.Type {
	def := byID(s.ID)
	if def == nil {
		return schema.Type{}
	}
	if s.Distinct && s.ID == idCount && s.Dialect == fn.Pinot {
		return schema.Int32
	}
	return def.result(s)
}

// StateTypes returns the types of the state columns.
func (s *Spec) StateTypes() []schema.Type {
	def := byID(s.ID)
	switch {
	case def == nil:
		return nil
	case s.Distinct:
		return []schema.Type{schema.Bytea}
	}
	return def.states(s)
}

// NewStates returns empty vectors for the states of the aggregation.
func (s *Spec) NewStates() []*column.Vector { return s.NewStatesFor(nil, 0) }

// NewStatesFor is like NewStates, with room for that many groups. The vectors belong to the statement of a,
// because each group's state can repeat a value that the accumulator holds once.
func (s *Spec) NewStatesFor(a *resource.Account, groups int) []*column.Vector {
	types := s.StateTypes()
	out := make([]*column.Vector, len(types))
	for i, t := range types {
		out[i] = column.New(t, groups)
		out[i].SetAccount(a)
	}
	return out
}

// New returns an empty accumulator.
func (s *Spec) New() accum.Accumulator {
	if s.Distinct {
		return newDistinct(s)
	}
	return byID(s.ID).open(s)
}

// Validate returns an error unless this release has the aggregate and accepts its arguments and
// parameters. Specs from another process must be validated before use.
func (s *Spec) Validate() error {
	def := byID(s.ID)
	if def == nil {
		return fmt.Errorf("agg: unknown aggregation %d (%q)", s.ID, s.Name)
	}
	castTo, ok := def.bind(s.Args, s.Dialect)
	if !ok || !slices.Equal(castTo, s.Args) {
		return fmt.Errorf("agg: %s does not accept arguments of types %v", s.Name, s.Args)
	}
	if s.Distinct && len(s.Args) == 0 {
		return fmt.Errorf("agg: %s(DISTINCT) requires an argument", s.Name)
	}
	if def.params != nil {
		if _, err := def.params(s, s.Params); err != nil {
			return fmt.Errorf("agg: invalid parameters for %s: %w", s.Name, err)
		}
	}
	return nil
}

// FloatSum reports whether the result depends on the order in which floats are
// added.
func (s *Spec) FloatSum() bool {
	if def := byID(s.ID); def != nil && def.inner != nil {
		return def.inner(s).FloatSum()
	}
	switch s.ID {
	case idSkewness, idKurtosis, idSumArrayDouble:
		return true
	case idSum, idAvg, idStddevSamp, idStddevPop, idVarSamp, idVarPop:
		return isFloat(s.Args[0])
	}
	return s.ID >= idCovarPop && s.ID <= idRegrSXY && s.ID != idRegrCount
}

// Approximate reports whether an aggregate of the PostgreSQL dialect estimates its result from a sketch.
func (s *Spec) Approximate() bool {
	return s.ID == idHLL || s.ID >= idApproxPercentile && s.ID <= idCPC
}

// DistinctInput reports whether the aggregate is duplicate-insensitive, either inherently or
// because of DISTINCT. Callers may then pass each distinct value of a group only once.
func (s *Spec) DistinctInput() bool {
	def := byID(s.ID)
	return s.Distinct || def != nil && def.ignoresDistinct
}

// OrderSensitive reports whether the result depends on the order of the rows.
func (s *Spec) OrderSensitive() bool {
	return s.ID == idArrayAgg || s.ID == idStringAgg || s.ID == idArrayAggMV || s.ID == idDistinctArrayAggMV
}

func isFloat(t schema.Type) bool {
	return t.Kind() == schema.KindFloat32 || t.Kind() == schema.KindFloat64
}

// bindOneArg returns a bind function for a single argument whose type satisfies accept.
func bindOneArg(accept func(schema.Type) bool) func([]schema.Type, fn.Dialect) ([]schema.Type, bool) {
	return func(args []schema.Type, _ fn.Dialect) ([]schema.Type, bool) {
		if len(args) != 1 {
			return nil, false
		}
		t := args[0]
		if t.ID == schema.TypeUnknown && !t.List {
			t = schema.Text
		}
		return []schema.Type{t}, accept(t)
	}
}

func fixed(t schema.Type) func(*Spec) schema.Type { return func(*Spec) schema.Type { return t } }

func fixedStates(t ...schema.Type) func(*Spec) []schema.Type {
	return func(*Spec) []schema.Type { return t }
}

func argType(s *Spec) schema.Type { return s.Args[0] }
