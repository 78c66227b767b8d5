package plan

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
)

func callNode(f *pg.FuncCall) *pg.Node { return &pg.Node{Node: &pg.Node_FuncCall{FuncCall: f}} }

func scalarCall(name string, loc int32, args ...*pg.Node) *pg.FuncCall {
	return &pg.FuncCall{Funcname: []*pg.Node{stringNode(name)}, Args: args, Location: loc}
}

func logicNode(op pg.BoolExprType, args ...*pg.Node) *pg.Node {
	if args = slices.DeleteFunc(slices.Clone(args), func(n *pg.Node) bool { return n == nil }); len(args) == 1 {
		return args[0]
	}
	return &pg.Node{Node: &pg.Node_BoolExpr{BoolExpr: &pg.BoolExpr{Boolop: op, Args: args, Location: -1}}}
}

var windowFunnels = []string{"funnelmaxstep", "funnelmatchstep", "funnelcompletecount", "funnelstepdurationstats", "funneleventsfunctioneval"}

// windowFunnel binds FUNNELMAXSTEP(time, window, n, step 1, … step n, modes…) and its like: the
// events are collected, and a function walks them.
func (x *exprBinder) windowFunnel(f *pg.FuncCall, name string) (Expr, error) {
	n := 0
	if len(f.Args) > 3 {
		n = int(f.Args[2].GetAConst().GetIval().GetIval())
	}
	if n < 1 || n > min(pinotfn.MaxFunnelSteps, len(f.Args)-3) {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "%s requires a timestamp, a window, the number of steps (1 to %d) and a predicate for each step", name, pinotfn.MaxFunnelSteps).At(int(f.Location))
	}
	defer x.setRepeats(x.repeats)
	if err := x.bindTimes(2, int(f.Location)); err != nil { // the steps are also the filter
		return nil, err
	}
	steps, modes := f.Args[3:3+n], f.Args[3+n:]
	event := scalarCall("funnelevent", f.Location, append(f.Args[:1:1], steps...)...)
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
			return nil, sqlerr.New(sqlerr.InvalidParameter, "the mode arguments of %s, which follow its %d step predicates, must be string constants", name, n).At(nodeLoc(m))
		}
		all = all || strings.Contains(strings.ToUpper(text.Sval), "KEEP_ALL")
	}
	events := callOf(f, "array_agg", callNode(event))
	if !all {
		events.AggFilter = logicNode(pg.BoolExprType_AND_EXPR, f.AggFilter, logicNode(pg.BoolExprType_OR_EXPR, steps...))
	}
	return x.funcCall(scalarCall(name+"of", f.Location, slices.Concat([]*pg.Node{callNode(events)}, f.Args[1:3], modes)...))
}

// withFields lets an event carry the values that follow the steps, after their number, and returns the arguments behind them.
func withFields(event *pg.FuncCall, args []*pg.Node) (*pg.FuncCall, []*pg.Node, error) {
	n := -1
	if len(args) > 0 && args[0].GetAConst().GetIval() != nil {
		n = int(args[0].GetAConst().GetIval().Ival)
	}
	if n < 0 || n >= len(args) {
		return nil, nil, sqlerr.New(sqlerr.InvalidParameter, "funnelEventsFunctionEval requires a field count after the step predicates, followed by that many fields").At(int(event.Location))
	}
	if n > 0 {
		event = scalarCall("funnelfields", event.Location, append([]*pg.Node{callNode(event)}, args[1:1+n]...)...)
	}
	return event, args[1+n:], nil
}

// funnelCount binds FUNNELCOUNT(STEPS(…), CORRELATE_BY(x) [, SETTINGS(…)]). The settings choose among
// Pinot's ways to count; here it is always exact.
func (x *exprBinder) funnelCount(f *pg.FuncCall) (Expr, error) {
	parts := map[string][]*pg.Node{}
	for _, a := range f.Args {
		c := a.GetFuncCall()
		parts[fn.PinotName(strings.Join(names(c.GetFuncname()), "."))] = c.GetArgs()
	}
	delete(parts, "settings")
	steps, by := parts["steps"], parts["correlateby"]
	if len(parts) != 2 || len(steps) == 0 || len(steps) > pinotfn.MaxFunnelSteps || len(by) != 1 {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "funnelCount requires STEPS(predicates) and CORRELATE_BY(column), optionally followed by SETTINGS(…)").At(int(f.Location))
	}
	defer x.setRepeats(x.repeats)
	if err := x.bindTimes(len(steps), int(f.Location)); err != nil {
		return nil, err
	}
	lists := make([]*pg.Node, len(steps))
	for i, step := range steps {
		c := callOf(f, "array_agg", by[0])
		c.AggDistinct, c.AggFilter = true, logicNode(pg.BoolExprType_AND_EXPR, f.AggFilter, step)
		lists[i] = callNode(c)
	}
	return x.funcCall(scalarCall("funnelcountof", f.Location, lists...))
}
