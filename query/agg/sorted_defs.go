package agg

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
)

// sortedDefs returns the aggregates whose accumulator is sortedRows. The binder translates Pinot's
// syntax of the funnels to their arguments.
func sortedDefs() []*definition {
	return []*definition{
		windowFunnelDef(idFunnelMaxStep, "funnelmaxstep", schema.Int32, (*pinotfn.Funnel).MaxStep),
		windowFunnelDef(idFunnelMatchStep, "funnelmatchstep", schema.Int32.AsList(), (*pinotfn.Funnel).MatchStep),
		windowFunnelDef(idFunnelCompleteCount, "funnelcompletecount", schema.Int32, (*pinotfn.Funnel).CompleteCount),
		windowFunnelDef(idFunnelDurations, "funnelstepdurationstats", schema.Float64.AsList(), (*pinotfn.Funnel).StepDurationStats),
		windowFunnelDef(idFunnelFields, "funneleventsfunctioneval", schema.Text.AsList(), (*pinotfn.Funnel).RoundFields),
		sortedDef(definition{
			id: idFunnelCount, names: []string{"funnelcount"}, ignoresDistinct: true, result: fixed(schema.Int64.AsList()), bind: bindFunnelCount,
		}, func(s *Spec) (pinotfn.Finalizer, error) { return pinotfn.FunnelCount(len(s.Args) - 1), nil }),
		sortedDef(definition{
			id: idIDSet, names: []string{"idset"}, ignoresDistinct: true, result: fixed(schema.Text), rowArgs: 1,
			bind: bindOneArg(func(t schema.Type) bool { return t.More == 0 }),
		}, prepareIDSet),
		sortedDef(definition{
			id: idSTUnion, names: []string{"stunion"}, ignoresDistinct: true, result: fixed(schema.Bytea),
			bind: bindOneArg(func(t schema.Type) bool { return t == schema.Bytea || t == schema.Bytea.AsList() }),
		}, func(*Spec) (pinotfn.Finalizer, error) { return pinotfn.Union, nil }),
	}
}

// windowFunnelDef defines name(event, window, steps, options…), where event is a result of funnelevent.
func windowFunnelDef(id accum.ID, name string, result schema.Type, compute func(*pinotfn.Funnel, *column.Vector) error) *definition {
	return sortedDef(definition{
		id: id, names: []string{name}, result: fixed(result), rowArgs: 1, paramTypes: []schema.Type{schema.Int64, schema.Int32},
		bind: bindOneArg(func(t schema.Type) bool { return t == schema.Bytea }),
	}, func(s *Spec) (pinotfn.Finalizer, error) {
		if len(s.Params) < 2 || !s.Params[0].Type.IsInteger() || !s.Params[1].Type.IsInteger() {
			return nil, badParams(s)
		}
		var options []string
		for _, p := range s.Params[2:] {
			options = append(options, string(p.B))
		}
		return pinotfn.WindowFunnel(s.Params[0].I, s.Params[1].I, options, compute)
	})
}

// bindFunnelCount accepts the value to correlate by, and a predicate for each step.
func bindFunnelCount(args []schema.Type, d fn.Dialect) ([]schema.Type, bool) {
	if len(args) < 2 {
		return nil, false
	}
	by, ok := bindOneArg(func(t schema.Type) bool { return t.Kind() != schema.KindInvalid && t.Elem().Kind() != schema.KindList })(args[:1], d)
	return append(by, slices.Repeat([]schema.Type{schema.Bool}, len(args)-1)...), ok
}

func prepareIDSet(s *Spec) (pinotfn.Finalizer, error) {
	switch t := s.Args[0].Elem(); {
	case !pinotfn.SketchSupportsType(t):
		return nil, sqlerr.Unsupported("an ID set of type " + t.String())
	case len(s.Params) == 0:
		return pinotfn.IDSet("")
	case len(s.Params) > 1 || !s.Params[0].Type.IsText() && s.Params[0].Type.ID != schema.TypeUnknown:
		return nil, badParams(s)
	}
	return pinotfn.IDSet(string(s.Params[0].B))
}
