package subcolumn

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// These tests check which columns a rewrite reads. Package exec tests the values that it computes.

const textID, intID = segment.FirstSubColumnID, segment.FirstSubColumnID + 1

// fakePaths has sub-columns for the string "name" and the integer "user.age", and none for "rare".
type fakePaths struct{ segment.JSONPaths }

func (fakePaths) Inputs([]string) []uint32 { return nil }

func (fakePaths) Lookup(_ context.Context, keys []string) (p segment.JSONPath, ok bool, err error) {
	switch strings.Join(keys, ".") {
	case "", "user":
		p.Counts[segment.JSONObject] = 1
	case "name":
		p.Counts[segment.JSONString], p.Columns[segment.JSONString] = 1, textID
	case "user.age":
		p.Counts[segment.JSONInt], p.Columns[segment.JSONInt] = 1, intID
	case "rare":
		return p, false, nil
	case "corrupt":
		return p, false, segment.ErrCorrupt
	}
	return p, true, nil
}

type fakeSegment struct {
	segment.Segment
	paths segment.JSONPaths
}

func (s fakeSegment) Metadata() *segment.Metadata {
	return &segment.Metadata{Columns: []segment.ColumnMeta{
		{ID: 1, Type: schema.JSONB, JSON: s.paths}, {ID: textID, Type: schema.Text}, {ID: intID, Type: schema.Int64},
	}}
}

var docColumn = &plan.ColRef{Name: "doc", Typ: schema.JSONB}

func newPlanner(t *testing.T, exprs ...plan.Expr) *Planner {
	leaf := &plan.Leaf{Table: &schema.Table{}, Cols: []plan.LeafCol{{ID: 1, Name: "doc", Type: schema.JSONB}}}
	return &Planner{Ctx: &fn.Context{Context: t.Context()}, Leaf: leaf, Exprs: exprs, FirstInput: 1}
}

// extractText returns doc -> key ->> lastKey.
func extractText(t *testing.T, keys ...string) plan.Expr {
	var e plan.Expr = docColumn
	for i, key := range keys {
		operator, typ := "->", schema.JSONB
		if i == len(keys)-1 {
			operator, typ = "->>", schema.Text
		}
		f, _, err := builtins.Resolve(operator, []schema.Type{schema.JSONB, schema.Text}, fn.Postgres)
		if err != nil {
			t.Fatal(err)
		}
		e = &plan.Call{Fn: f, Args: []plan.Expr{e, &plan.Const{Value: column.TextValue(key)}}, Typ: typ}
	}
	return e
}

func TestPlanInputs(t *testing.T) {
	name := extractText(t, "name")
	for want, exprs := range map[string][]plan.Expr{
		"sub-columns (doc.name text)":             {name, &plan.IsNull{Arg: name}},
		"sub-columns (doc.user.age bigint)":       {extractText(t, "user", "age")},
		"sub-columns (doc.user assembled)":        {extractText(t, "user")},
		"sub-columns (doc.rare assembled)":        {extractText(t, "rare")},
		"no sub-columns needed":                   {extractText(t, "absent")},
		"sub-columns (doc.name text, all of doc)": {name, docColumn},
	} {
		p, err := newPlanner(t, exprs...).Plan(fakeSegment{paths: fakePaths{}})
		if err != nil || p == nil || p.String() != want {
			t.Fatalf("got %v, %v, want %s", p, err, want)
		}
		if readsDocument := len(p.Unread) == 0; readsDocument != slices.Contains(exprs, plan.Expr(docColumn)) {
			t.Errorf("%s: Unread = %v", want, p.Unread)
		}
	}
}

func TestCastReadsTypedSubColumn(t *testing.T) {
	p, err := newPlanner(t, &plan.Cast{Arg: extractText(t, "user", "age"), Typ: schema.Int64}).Plan(fakeSegment{paths: fakePaths{}})
	if err != nil {
		t.Fatal(err)
	}
	if ref, ok := p.Exprs[0].(*plan.ColRef); !ok || p.Leaf.Cols[ref.Index].ID != intID {
		t.Errorf("got %s, want the bigint sub-column without a conversion", plan.ExprString(p.Exprs[0]))
	}
}

func TestSegmentWithoutSubColumnsHasNoPlan(t *testing.T) {
	if p, err := newPlanner(t, extractText(t, "name")).Plan(fakeSegment{}); p != nil || err != nil {
		t.Errorf("got %v, %v", p, err)
	}
}

func TestPlanReturnsFirstLookupError(t *testing.T) {
	_, err := newPlanner(t, extractText(t, "corrupt"), extractText(t, "name")).Plan(fakeSegment{paths: fakePaths{}})
	if !errors.Is(err, segment.ErrCorrupt) {
		t.Errorf("got %v, want ErrCorrupt", err)
	}
}

func TestAccessedMembers(t *testing.T) {
	for jsonpath, want := range map[string][][]string{
		`$."a"."b"[*]."c"`:   {{"a", "b"}},
		`$."a"?(@ == $."b")`: {{"a"}, {"b"}},
		`$."a"?(@ == "$")`:   {{"a"}},
		`$."a"."b\"c"`:       {{"a"}},
		`$.*`:                nil,
		`strict $."a"`:       nil,
		`$."a".keyvalue()`:   nil,
	} {
		if got := accessedMembers(jsonpath); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %q, want %q", jsonpath, got, want)
		}
	}
}

func TestJSONMatchIsParsedInItsUsersTurn(t *testing.T) {
	f, _, err := builtins.Resolve("json_match", []schema.Type{schema.JSONB, schema.Text}, fn.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	leaf := newPlanner(t).Leaf
	leaf.Filter = &plan.Call{Fn: f, Args: []plan.Expr{docColumn, &plan.Const{Value: column.TextValue(`"$.name" = 'a'`)}}, Typ: schema.Bool}
	contextOf := func(ctx context.Context) *fn.Context {
		return &fn.Context{Context: ctx, Memory: resource.NewPool(1<<30).OpenFor(ctx, "busy", 0, func(error) {})}
	}
	ctx := contextOf(t.Context())
	if len(Paths(ctx, leaf)) == 0 {
		t.Fatal("found no path")
	}
	started := make(chan struct{})
	for range resource.Cores() {
		go fn.Compile(ctx, func() (struct{}, error) {
			started <- struct{}{}
			return <-t.Context().Done(), nil
		})
		<-started
	}
	short, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if paths := Paths(contextOf(short), leaf); len(paths) > 0 {
		t.Errorf("found %v without waiting for a turn", paths)
	}
}
