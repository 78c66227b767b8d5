package plan_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// unwalked lists the fields that the walks skip on purpose: hints and copies that are derived from other
// operators, and links to other operators.
var unwalked = []string{
	"Leaf.First", "Leaf.Of", "Leaf.Senders", "LeafJoin.From", "MergeAgg.Aggs", "MergeAgg.Pushdown", "DivideStates.Aggs", "CTEScan.CTE", "SubqueryExpr.Query",
}

// fillExprs sets every Expr field reachable from v to a ColRef whose name is the path of that
// field. It returns the names, sorted.
func fillExprs(v reflect.Value, path string) (names []string) {
	switch typ := v.Type(); {
	case typ == reflect.TypeFor[plan.Expr]():
		v.Set(reflect.ValueOf(&plan.ColRef{Name: path}))
		return []string{path}
	case typ.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(typ, 1, 1))
		return fillExprs(v.Index(0), path)
	case typ.Kind() == reflect.Pointer && strings.Contains(typ.Elem().PkgPath(), "query/plan"):
		if v.IsNil() {
			v.Set(reflect.New(typ.Elem()))
		}
		return fillExprs(v.Elem(), path)
	case typ.Kind() == reflect.Struct:
		for i := range typ.NumField() {
			if f := typ.Field(i); f.IsExported() && !slices.Contains(unwalked, typ.Name()+"."+f.Name) {
				names = append(names, fillExprs(v.Field(i), path+"."+f.Name)...)
			}
		}
	}
	slices.Sort(names)
	return names
}

// visited returns the sorted names of the columns that a walk reaches.
func visited[T any](walk func(T, func(plan.Expr)), root T) (names []string) {
	walk(root, func(e plan.Expr) { names = append(names, e.(*plan.ColRef).Name) })
	slices.Sort(names)
	return names
}

func unnamed(plan.Expr) plan.Expr { return &plan.ColRef{} }

// emptyOperators returns the zero value of each operator. It omits CTE, which is shared between its
// CTEScans and is never the input of another operator.
func emptyOperators() []plan.Node {
	return []plan.Node{
		&plan.Leaf{}, &plan.MergeAgg{}, &plan.Aggregate{}, &plan.Filter{}, &plan.Project{}, &plan.Sort{},
		&plan.Limit{}, &plan.Distinct{}, &plan.Join{}, &plan.SetOp{}, &plan.Values{}, &plan.VirtualScan{},
		&plan.FunctionScan{}, &plan.CTEScan{}, &plan.Window{}, &plan.GapFill{}, &plan.Gather{}, &plan.Redistribute{},
		&plan.RangePartition{}, &plan.Scatter{}, &plan.EncodedRows{}, &plan.DivideStates{}, &plan.Materialize{},
	}
}

func TestInputWalksReachEveryInput(t *testing.T) {
	for _, n := range emptyOperators() {
		var want, got []plan.Node
		newInput := func() plan.Node {
			want = append(want, &plan.Values{})
			return want[len(want)-1]
		}
		for field, v := range reflect.ValueOf(n).Elem().Fields() {
			if field.Type == reflect.TypeFor[plan.Node]() {
				v.Set(reflect.ValueOf(newInput()))
			}
		}
		if leaf, ok := n.(*plan.Leaf); ok {
			leaf.Joins = []plan.LeafJoin{{Build: newInput()}, {Build: newInput()}}
		}
		err := plan.EachInput(n, func(in *plan.Node) error { got = append(got, *in); return nil })
		if err != nil || !slices.Equal(got, want) || !slices.Equal(n.Inputs(), want) {
			t.Errorf("%T: EachInput visited %v (error %v) and Inputs returned %v, want %v", n, got, err, n.Inputs(), want)
		}
	}
}

func TestOperatorWalksReachEveryExpression(t *testing.T) {
	for _, n := range emptyOperators() {
		want := fillExprs(reflect.ValueOf(n), "")
		replaced := plan.CopyNode(n)
		plan.ReplaceExprs(replaced, unnamed)
		if got := visited(plan.EachExpr, n); !slices.Equal(got, want) {
			t.Errorf("%T: visited %q, want %q", n, got, want)
		}
		if got := visited(plan.EachExpr, replaced); !slices.Equal(got, make([]string, len(want))) {
			t.Errorf("%T: not replaced: %q", n, got)
		}
	}
}

func TestExpressionWalksReachEveryChild(t *testing.T) {
	for _, e := range []plan.Expr{
		&plan.Call{}, &plan.Cast{}, &plan.And{}, &plan.Or{}, &plan.Not{}, &plan.IsNull{}, &plan.In{}, &plan.Case{},
		&plan.Array{}, &plan.Let{}, &plan.Subquery{}, &logical.AggExpr{}, &logical.WindowExpr{}, &logical.SubqueryExpr{},
	} {
		want := fillExprs(reflect.ValueOf(e), "")
		replaced := plan.RewriteChildren(e, unnamed)
		if got := visited(plan.EachChild, e); !slices.Equal(got, want) {
			t.Errorf("%T: visited %q, want %q", e, got, want)
		}
		if got := visited(plan.EachChild, replaced); !slices.Equal(got, make([]string, len(want))) {
			t.Errorf("%T: not replaced: %q", e, got)
		}
		copied := plan.RewriteChildren(e, func(c plan.Expr) plan.Expr { return &plan.ColRef{Name: c.(*plan.ColRef).Name} })
		if !reflect.DeepEqual(copied, e) {
			t.Errorf("%T: a rewrite moved a child to another field", e)
		}
	}
}

func TestOuterAggregateIsRewrittenButNotWalked(t *testing.T) {
	e := &logical.OuterAgg{Agg: &logical.AggExpr{Call: plan.AggCall{Args: []plan.Expr{&plan.ColRef{Name: "a"}}}}}
	if got := visited(plan.EachChild, plan.Expr(e)); got != nil {
		t.Errorf("visited %q", got)
	}
	if plan.RewriteChildren(e, unnamed) == plan.Expr(e) {
		t.Error("the argument was not rewritten")
	}
}
