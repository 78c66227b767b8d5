package agg

import (
	"cmp"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
)

// init registers the Pinot-only aggregates. Most wrap another aggregate and share its state format.
// The wrappers look up the wrapped aggregate in definitions, so listing them in that variable's
// initializer would be an initialization cycle.
func init() {
	definitions = append(definitions,
		overElements(idCountMV, "countmv", &countDef, false),
		overElements(idSumMV, "summv", &sumDef, false),
		overElements(idMinMV, "minmv", &minDef, false),
		overElements(idMaxMV, "maxmv", &maxDef, false),
		overElements(idAvgMV, "avgmv", &avgDef, false),
		overElements(idDistinctCountMV, "distinctcountmv", &countDef, true),
		overElements(idDistinctSumMV, "distinctsummv", &sumDef, true),
		overElements(idDistinctAvgMV, "distinctavgmv", &avgDef, true),
		overElements(idHLLMV, "distinctcounthllmv", &hllDef, false),
		overElements(idThetaMV, "distinctcountthetasketchmv", &thetaDef, false),
		overElements(idPercentileMV, "percentilemv", &percentileDef100, false),
		overElements(idPercentileEstMV, "percentileestmv", &percentileEstDef, false),
		overElements(idPercentileTDigestMV, "percentiletdigestmv", &percentileTDigestDef, false),
		overElements(idPercentileKLLMV, "percentilekllmv", &percentileKLLDef, false),
		overElements(idArrayAggMV, "arrayaggmv", &arrayAggDef, false),
		overElements(idDistinctArrayAggMV, "distinctarrayaggmv", &arrayAggDef, true),
		overElements(idRawHLLMV, "distinctcountrawhllmv", rawHLLDef, false),
		overElements(idRawThetaMV, "distinctcountrawthetasketchmv", rawThetaDef, false),
		overElements(idRawPlusMV, "distinctcountrawhllplusmv", rawPlusDef, false),
		overElements(idRawULLMV, "distinctcountrawullmv", rawULLDef, false),
		overElements(idRawCPCMV, "distinctcountrawcpcsketchmv", rawCPCDef, false),
		overElements(idRawKLLMV, "percentilerawkllmv", rawKLLDef, false),
		overElements(idRawTDigestMV, "percentilerawtdigestmv", rawTDigestDef, false),
		overElements(idRawEstMV, "percentilerawestmv", rawEstDef, false),
		overElements(idFrequentLongsMV, "frequentlongssketchmv", frequentLongsDef, false),
		overElements(idFrequentStringsMV, "frequentstringssketchmv", frequentStringsDef, false),
		rawHLLDef, rawThetaDef, rawPlusDef, rawULLDef, rawCPCDef, rawKLLDef, rawTDigestDef, rawEstDef, frequentLongsDef, frequentStringsDef,
		tiesDef(idExprMin, "exprmin", -1), tiesDef(idExprMax, "exprmax", 1),
		exactOf(idMinExact, "minexact", &minDef), exactOf(idMaxExact, "maxexact", &maxDef), exactOf(idSumExact, "sumexact", &sumDef),
		momentDef(idSkewness, "skewness", powerSums.skewness), momentDef(idKurtosis, "kurtosis", powerSums.kurtosis),
		sumArrayDef(idSumArrayLong, "sumarraylong", schema.Int64, int64s), sumArrayDef(idSumArrayDouble, "sumarraydouble", schema.Float64, float64s),
	)
	definitions = slices.Concat(definitions, storedSketchDefs, sortedDefs())
}

// ResolvePinotName returns the registered name of an aggregate in Pinot's dialect, which ignores
// underscores in names. It returns "" if there is no such aggregate.
func ResolvePinotName(name string) string {
	name = fn.PinotName(name)
	if name == Median || slices.Contains(distinctCounts, name) {
		return name
	}
	return pinotNames()[name]
}

var pinotNames = sync.OnceValue(func() map[string]string {
	m := map[string]string{}
	for _, d := range definitions {
		for _, name := range d.names {
			if !d.internal {
				m[fn.PinotName(name)] = name
			}
		}
	}
	return m
})

// wrapDefinition defines a Pinot-only aggregate that delegates to an existing definition. inner
// translates the wrapper's spec to a spec of the wrapped aggregate.
func wrapDefinition(id accum.ID, name string, of *definition, inner func(*Spec) *Spec) *definition {
	d := &definition{
		id: id, names: []string{name}, pinotOnly: true, rowArgs: of.rowArgs, paramTypes: of.paramTypes, bind: of.bind, inner: inner,
		result: func(s *Spec) schema.Type { return inner(s).ResultType() },
		states: func(s *Spec) []schema.Type { return inner(s).StateTypes() },
		open:   func(s *Spec) accum.Accumulator { return inner(s).New() },
	}
	if of.params != nil {
		d.params = func(s *Spec, params []column.Value) ([]column.Value, error) { return of.params(inner(s), params) }
	}
	return d
}

// exactOf wraps an aggregate to use PostgreSQL's result type instead of Pinot's DOUBLE, for MINLONG
// and similar functions.
func exactOf(id accum.ID, name string, of *definition) *definition {
	d := wrapDefinition(id, name, of, func(s *Spec) *Spec { return &Spec{ID: of.id, Name: of.names[0], Args: s.Args, Dialect: fn.Postgres} })
	d.ignoresDistinct = of.ignoresDistinct
	return d
}

// overElements defines an aggregate that applies an existing aggregate to the elements of a
// multi-value (array) column.
func overElements(id accum.ID, name string, of *definition, distinct bool) *definition {
	d := wrapDefinition(id, name, of, func(s *Spec) *Spec {
		return &Spec{ID: of.id, Name: of.names[0], Distinct: distinct, Args: []schema.Type{s.Args[0].Elem()}, Params: s.Params, Dialect: s.Dialect}
	})
	d.bind = func(args []schema.Type, dialect fn.Dialect) ([]schema.Type, bool) {
		if len(args) != 1 || !args[0].List || args[0].More > 0 {
			return nil, false
		}
		castTo, ok := of.bind([]schema.Type{args[0].Elem()}, dialect)
		if !ok {
			return nil, false
		}
		return []schema.Type{castTo[0].AsList()}, true
	}
	d.open = func(s *Spec) accum.Accumulator {
		inner := d.inner(s)
		return &elements{Accumulator: inner.New(), spec: inner}
	}
	return d
}

// elements unnests list arguments and passes their elements to an accumulator.
type elements struct {
	accum.Accumulator
	spec      *Spec // of the wrapped accumulator
	numGroups int
	groups    []uint32 // group of each element in the current step
}

func (a *elements) Grow(n int) {
	a.numGroups = max(a.numGroups, n)
	a.Accumulator.Grow(n)
}

func (a *elements) Bytes() int64 { return a.Accumulator.Bytes() + int64(cap(a.groups))*4 }

// Growth implements Grower.
func (a *elements) Growth(groups, rows int) int64 {
	return accum.Growth(a.Accumulator, a.numGroups, groups, rows)
}

// Entries implements Grower.
func (a *elements) Entries() int {
	if g, ok := a.Accumulator.(accum.Grower); ok {
		return g.Entries()
	}
	return a.numGroups
}

func (a *elements) Update(groups []uint32, n int, args []*column.Vector) error {
	return a.update(groups, n, args[0], Limits{})
}

// update observes limits within a long list.
func (a *elements) update(groups []uint32, n int, lists *column.Vector, limits Limits) error {
	v, from := flat(lists), 0
	var excess *excessGrowth // the function Update reserves only the growth within one step
	if mergesSketches(a, []*column.Vector{v.Elems}) {
		excess = new(newExcessGrowth(a, a.Growth(0, n), limits))
		defer excess.release()
	}
	for i := 0; i < n && len(v.Nulls) > 0; i++ {
		if v.IsNull(i) && v.Offsets[i] != v.Offsets[i+1] { // skip elements stored under a NULL list
			if err := a.fold(groups, v, from, i, limits, excess); err != nil {
				return err
			}
			from = i + 1
		}
	}
	return a.fold(groups, v, from, n, limits, excess)
}

// fold passes the list elements of rows [from, to) to the wrapped accumulator, at most fastStep at a time.
// excess may be nil.
func (a *elements) fold(groups []uint32, v *column.Vector, from, to int, limits Limits, excess *excessGrowth) error {
	if from == to {
		return nil
	}
	for at, end, row := v.Offsets[from], v.Offsets[to], from; at < end; {
		stop := at + min(end-at, fastStep)
		var ids []uint32
		if groups != nil {
			ids = a.groups[:0]
			for next := at; next < stop; next++ {
				for next >= v.Offsets[row+1] {
					row++
				}
				ids = append(ids, groups[row])
			}
			a.groups = ids
		}
		if excess != nil {
			if err := excess.reserve(0, 0); err != nil {
				return err
			}
		}
		elems := v.Elems.Slice(int(at), int(stop))
		if err := cmp.Or(Update(a.Accumulator, ids, elems.N, []*column.Vector{elems}, limits), limits.check()); err != nil {
			return err
		}
		at = stop
	}
	return nil
}
