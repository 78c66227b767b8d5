package sqlbind

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/sql"
)

var windowFunnels = []string{"funnelmaxstep", "funnelmatchstep", "funnelcompletecount", "funnelstepdurationstats", "funneleventsfunctioneval"}

// windowFunnel binds FUNNELMAXSTEP(time, window, n, step 1, … step n, modes…) and related
// aggregates. It encodes the time and the steps of a row as one argument, the event.
func (x *exprBinder) windowFunnel(f *pg.FuncCall, name string) (plan.Expr, error) {
	n := 0
	if len(f.Args) > 3 {
		n = int(f.Args[2].GetAConst().GetIval().GetIval())
	}
	if n < 1 || n > min(pinotfn.MaxFunnelSteps, len(f.Args)-3) {
		return nil, sqlerr.New(sqlerr.InvalidParameter,
			"%s requires a timestamp, a window, the number of steps (1 to %d) and a predicate for each step",
			name, pinotfn.MaxFunnelSteps).At(int(f.Location))
	}
	defer x.setRepeats(x.repeats)
	// Each step predicate is bound twice: as an argument and in the aggregate's filter.
	if err := x.multiplyRepeats(2, int(f.Location)); err != nil {
		return nil, err
	}
	steps, modes := f.Args[3:3+n], f.Args[3+n:]
	event := sqltree.ScalarCall("funnelevent", f.Location, append(f.Args[:1:1], steps...)...)
	if name == "funneleventsfunctioneval" {
		var err error
		if event, modes, err = withFields(event, modes); err != nil {
			return nil, err
		}
	}
	all := false
	for _, m := range modes {
		text := m.GetAConst().GetSval()
		if text == nil {
			return nil, sqlerr.New(sqlerr.InvalidParameter,
				"the arguments of %s after the %d step predicates must be string constants that name funnel modes", name, n).At(sql.NodeLoc(m))
		}
		all = all || strings.Contains(strings.ToUpper(text.Sval), "KEEP_ALL")
	}
	window := sqltree.CastNode(f.Args[1], "int8", f.Location)
	events := sqltree.CallOf(f, name, append([]*pg.Node{sqltree.CallNode(event), window, f.Args[2]}, modes...)...)
	if !all {
		events.AggFilter = sqltree.LogicNode(pg.BoolExprType_AND_EXPR, f.AggFilter, sqltree.LogicNode(pg.BoolExprType_OR_EXPR, steps...))
	}
	return x.pinotAgg(events, name)
}

// withFields consumes a count and that many extra fields from args, and attaches them to event. It
// also returns the remaining arguments.
func withFields(event *pg.FuncCall, args []*pg.Node) (*pg.FuncCall, []*pg.Node, error) {
	n := -1
	if len(args) > 0 && args[0].GetAConst().GetIval() != nil {
		n = int(args[0].GetAConst().GetIval().Ival)
	}
	if n < 0 || n >= len(args) {
		return nil, nil, sqlerr.New(sqlerr.InvalidParameter,
			"funnelEventsFunctionEval requires a field count after the step predicates, followed by that many fields").At(int(event.Location))
	}
	if n > 0 {
		event = sqltree.ScalarCall("funnelfields", event.Location, append([]*pg.Node{sqltree.CallNode(event)}, args[1:1+n]...)...)
	}
	return event, args[1+n:], nil
}

// funnelCount binds FUNNELCOUNT(STEPS(…), CORRELATE_BY(x) [, SETTINGS(…)]). The settings are
// ignored, because the count is always exact.
func (x *exprBinder) funnelCount(f *pg.FuncCall) (plan.Expr, error) {
	parts := map[string][]*pg.Node{}
	for _, a := range f.Args {
		c := a.GetFuncCall()
		parts[fn.PinotName(strings.Join(sqltree.NameParts(c.GetFuncname()), "."))] = c.GetArgs()
	}
	delete(parts, "settings")
	steps, by := parts["steps"], parts["correlateby"]
	if len(parts) != 2 || len(steps) == 0 || len(steps) > pinotfn.MaxFunnelSteps || len(by) != 1 {
		return nil, sqlerr.New(sqlerr.InvalidParameter,
			"funnelCount requires STEPS(predicates) and CORRELATE_BY(column), optionally followed by SETTINGS(…)").At(int(f.Location))
	}
	defer x.setRepeats(x.repeats)
	if err := x.multiplyRepeats(2, int(f.Location)); err != nil { // as in windowFunnel
		return nil, err
	}
	c := sqltree.CallOf(f, "funnelcount", slices.Concat(by, steps)...)
	c.AggFilter = sqltree.LogicNode(pg.BoolExprType_AND_EXPR, f.AggFilter, sqltree.LogicNode(pg.BoolExprType_OR_EXPR, steps...))
	return x.pinotAgg(c, "funnelcount")
}
