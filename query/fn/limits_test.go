package fn

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// callWithin calls a function with a memory limit of 16 MB.
func callWithin(t *testing.T, name string, args ...column.Value) (column.Value, error) {
	t.Helper()
	types, vectors := make([]schema.Type, len(args)), make([]*column.Vector, len(args))
	for i, a := range args {
		types[i], vectors[i] = a.Type, column.NewConst(a, 1)
	}
	f, _, err := Resolve(name, types, Postgres)
	if err != nil {
		t.Fatal(err)
	}
	out := &column.Vector{}
	ctx := &Context{Context: t.Context(), Memory: resource.NewAccount(16 << 20)}
	if err := f.Eval(ctx, vectors, 1, nil, out); err != nil {
		return column.Value{}, err
	}
	return out.Value(0), nil
}

func TestJSONPathLimits(t *testing.T) {
	for _, c := range []struct{ document, path, code string }{
		{"1", "$" + strings.Repeat("+$", maxJSONPathBytes), sqlerr.StatementTooComplex},
		{"1", "$" + strings.Repeat("+$", 1000), ""},
		{"1", "$" + strings.Repeat("[0,0,0,0,0,0,0,0]", 12), sqlerr.OutOfMemory},
		{"1", "$ ? (-$" + strings.Repeat("[0,0,0,0,0,0,0,0]", 12) + " == 2)", sqlerr.OutOfMemory},
		{strings.Repeat("[", 50) + "1" + strings.Repeat("]", 50), "$" + strings.Repeat(".**", 12), sqlerr.OutOfMemory},
		{"[1, 2]", "$ ? ($[0,1] == 3" + strings.Repeat(" || $[0,1] == 3", 40) + ")", ""},
	} {
		_, err := callWithin(t, "jsonb_path_query_array",
			column.BytesValue(schema.JSONB, []byte(c.document)), column.BytesValue(schema.Type{ID: schema.TypeJSONPath}, []byte(c.path)))
		if (err == nil) != (c.code == "") || err != nil && sqlerr.Code(err) != c.code {
			t.Errorf("%.60s: got %v, want SQLSTATE %q", c.path, err, c.code)
		}
	}
}

func TestJSONPrettyChargesIndentation(t *testing.T) {
	deep := strings.Repeat("[", 3000) + strings.Repeat("1,", 5000) + "1" + strings.Repeat("]", 3000)
	if _, err := callWithin(t, "jsonb_pretty", column.BytesValue(schema.JSONB, []byte(deep))); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want out of memory", err)
	}
}

func TestNestedRowsAreBounded(t *testing.T) {
	names := column.New(schema.Text, 1)
	names.AppendString("f1")
	v := column.BytesValue(schema.Text, []byte(`"`))
	for depth := 1; depth <= 40; depth++ {
		var err error
		if v, err = callWithin(t, "row", column.Value{Type: schema.Text.AsList(), List: names}, v); err != nil {
			if sqlerr.Code(err) != sqlerr.OutOfMemory || depth < 15 {
				t.Errorf("depth %d: %v", depth, err)
			}
			return
		}
	}
	t.Error("a row whose text has 2^40 bytes was accepted")
}
