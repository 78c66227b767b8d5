package plan

import (
	pg "github.com/sqlc-dev/oliphant"
)

// composedAggs are the aggregates that expand to join(array_agg(item(args))). They inherit ORDER
// BY, FILTER, OVER and partial aggregation from array_agg.
var composedAggs = map[string]struct{ item, join string }{
	"json_agg":         {"json_agg_item", "json_agg_items"},
	"jsonb_agg":        {"json_agg_item", "jsonb_agg_items"},
	"json_object_agg":  {"json_object_agg_item", "json_object_agg_items"},
	"jsonb_object_agg": {"json_object_agg_item", "jsonb_object_agg_items"},
}

// ComposedAggregates returns the names of the aggregates that the binder expands to other
// aggregates, for the system catalog.
func ComposedAggregates() []string {
	return []string{"json_agg", "json_object_agg", "jsonb_agg", "jsonb_object_agg"}
}

// composedAgg binds one of composedAggs. DISTINCT compares the serialized items and overrides ORDER
// BY.
func (x *exprBinder) composedAgg(f *pg.FuncCall, name string) (Expr, error) {
	parts := composedAggs[name]
	call := func(name string, args ...*pg.Node) *pg.FuncCall {
		return &pg.FuncCall{Funcname: []*pg.Node{{Node: &pg.Node_String_{String_: &pg.String{Sval: name}}}}, Args: args, Location: f.Location}
	}
	inner := call("array_agg", &pg.Node{Node: &pg.Node_FuncCall{FuncCall: call(parts.item, f.Args...)}})
	inner.AggOrder, inner.AggFilter, inner.AggDistinct, inner.Over = f.AggOrder, f.AggFilter, f.AggDistinct, f.Over
	if f.AggDistinct {
		inner.AggOrder = nil
	}
	return x.funcCall(call(parts.join, &pg.Node{Node: &pg.Node_FuncCall{FuncCall: inner}}))
}
