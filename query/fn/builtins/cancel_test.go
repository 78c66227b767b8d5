package builtins

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
	"github.com/alluviumdb/alluvium/query/fn"
)

// expiringContext is canceled after a number of checks.
type expiringContext struct {
	context.Context
	checks int
}

func (c *expiringContext) Err() error {
	if c.checks--; c.checks < 0 {
		return context.Canceled
	}
	return nil
}

func TestQuadraticFunctionsCanBeCanceled(t *testing.T) {
	const n = 2000
	one, two := column.IntValue(schema.Int32, 1), column.IntValue(schema.Int32, 2)
	ones := slices.Repeat([]column.Value{one}, n)
	twos := hostile.List(schema.Int32.AsList(), slices.Repeat([]column.Value{two}, n)...)
	document := func(text string) column.Value { return column.BytesValue(schema.JSONB, []byte(text)) }
	// Few comparisons, each of which reads a wide document.
	wide := func(last string) column.Value {
		return hostile.List(schema.JSONB.AsList(), slices.Repeat([]column.Value{document("[" + strings.Repeat("1, ", 20*n) + last + "]")}, 10)...)
	}
	for _, c := range []struct {
		name string
		a, b column.Value
	}{
		{"&&", hostile.List(twos.Type, ones...), twos},
		{"@>", hostile.List(twos.Type, append(ones, two)...), twos},
		{"@>", document("[" + strings.Repeat("1, ", n) + "2]"), document("[" + strings.Repeat("2, ", n) + "2]")},
		{"&&", wide("1"), wide("2")},
		{"~~", column.TextValue(strings.Repeat("a", 2*n)), column.TextValue("%" + strings.Repeat("_", n) + "b%")},
		{"~~", column.TextValue(strings.Repeat("a", 20*n)), column.TextValue("%" + strings.Repeat("_", 60) + "b%")},
	} {
		f, _, err := Resolve(c.name, []schema.Type{c.a.Type, c.b.Type}, fn.Postgres)
		if err != nil {
			t.Fatal(err)
		}
		ctx := &fn.Context{Context: &expiringContext{context.Background(), 5}}
		err = f.Eval(ctx, []*column.Vector{column.NewConst(c.a, 1), column.NewConst(c.b, 1)}, 1, nil, &column.Vector{})
		if err == nil || sqlerr.Code(err) != sqlerr.QueryCanceled {
			t.Errorf("%v %s %v: got %v, want SQLSTATE 57014", c.a.Type, c.name, c.b.Type, err)
		}
	}
}

// Compiling cannot be interrupted, so a statement must wait for its user's other compilations, and only for those.
func TestPatternsAreCompiledInTurns(t *testing.T) {
	pool := resource.NewPool(1 << 30)
	contextOf := func(user string, timeout time.Duration) *fn.Context {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		t.Cleanup(cancel)
		return &fn.Context{Context: ctx, Memory: pool.OpenFor(ctx, user, 0, func(error) {})}
	}
	started := make(chan struct{})
	for range resource.Cores() {
		go fn.Compile(contextOf("busy", time.Minute), func() (struct{}, error) {
			started <- struct{}{}
			return <-t.Context().Done(), nil
		})
		<-started
	}
	document := column.BytesValue(schema.JSONB, []byte(`{"a": "b"}`))
	for name, args := range map[string][2]column.Value{
		"~":          {column.TextValue("a"), column.TextValue(rand.Text())}, // not cached
		"text_match": {column.TextValue("a"), column.TextValue("/a+/")},
		"json_match": {document, column.TextValue(`REGEXP_LIKE("$.a", 'b+')`)},
		"@?":         {document, column.BytesValue(schema.Type{ID: schema.TypeJSONPath}, []byte(`$.a ? (@ like_regex "b+")`))},
	} {
		f, _, err := Resolve(name, []schema.Type{args[0].Type, args[1].Type}, fn.Postgres)
		if err != nil {
			t.Fatal(err)
		}
		eval := func(ctx *fn.Context) error {
			return f.Eval(ctx, []*column.Vector{column.NewConst(args[0], 1), column.NewConst(args[1], 1)}, 1, nil, &column.Vector{})
		}
		if err := eval(contextOf("busy", 50*time.Millisecond)); err == nil || sqlerr.Code(err) != sqlerr.QueryCanceled {
			t.Errorf("%s of the busy user: got %v, want SQLSTATE 57014", name, err)
		}
		if err := eval(contextOf("other", time.Minute)); err != nil {
			t.Errorf("%s of another user: %v", name, err)
		}
	}
}
