package transform

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func firstRow(t *testing.T, tab *schema.Table, record string) string {
	t.Helper()
	b, err := openText(t, "a.json", record, tab, nil).Next(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return show(t, b)[0]
}

// A segment that is rebuilt under an older schema version gets the same rows, also after two
// columns have swapped their names.
func TestOlderVersionAfterRename(t *testing.T) {
	const record = `{"a":50,"b":8}`
	tab := table(t, "a:INT b:INT difference:INT quotient:INT", `"transformConfigs":[{"columnName":"difference","transformFunction":"a - b"}]`)
	tab.Schema.Fields[3].Identity, tab.Schema.Fields[3].Computed = schema.GeneratedStored, "a / b"
	want := firstRow(t, tab, record)
	swap := map[string]string{"a": "b", "b": "a"}
	tab.Schema.UseCurrentNames(swap)
	tab.Config.Ingestion = tab.Config.Ingestion.Renamed(swap)
	if got := firstRow(t, tab, record); got != want || !strings.Contains(got, "42") {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTimePrecision(t *testing.T) {
	tab := table(t, "at:TIMESTAMP", "")
	want := firstRow(t, tab, `{"at":"2024-01-01 10:00:01"}`)
	tab.Schema.Fields[0].HasTimePrecision = true
	if got := firstRow(t, tab, `{"at":"2024-01-01 10:00:00.6"}`); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTreatedColumnInCheck(t *testing.T) {
	tab := table(t, "text:STRING n:INT", `"privacyConfigs":[{"columnName":"text","treatment":"DROP"}]`)
	tab.Schema.Checks = []schema.Check{{Expression: "n::text <> ''"}}
	if err := Check(t.Context(), tab); err != nil {
		t.Errorf("a type name was taken for the column: %v", err)
	}
	tab.Schema.Checks[0].Expression = "text <> ''"
	if err := Check(t.Context(), tab); err == nil || !strings.Contains(err.Error(), "used by a CHECK") {
		t.Errorf("got %v, want a rejection", err)
	}
}

// The owner of a stream table needs no further privilege to add a generated column.
func TestBindingOfGeneratedColumnsIsLimited(t *testing.T) {
	withConstants := func(n int) *schema.Table {
		tab := table(t, "a:STRING b:BOOLEAN", "")
		b := &tab.Schema.Fields[1]
		b.Identity, b.Computed = schema.GeneratedStored, "a IN ('y'"+strings.Repeat(", repeat('x', 30000)", n)+")"
		return tab
	}
	if err := Check(t.Context(), withConstants(100)); err != nil {
		t.Error(err)
	}
	if err := Check(t.Context(), withConstants(200)); !errors.Is(err, errConstantsTooLarge) {
		t.Errorf("got %v, want %v", err, errConstantsTooLarge)
	}
	ctx, cancel := resource.NewPool(1<<20).WithScope(t.Context(), "")
	defer cancel()
	if err := Check(ctx, withConstants(100)); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("with a small pool: got %v, want out of memory", err)
	}
	ctx, cancel = context.WithCancel(t.Context())
	cancel()
	if err := Check(ctx, withConstants(100)); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want a cancellation", err)
	}
}

// Each of the values is too small for the allocator to charge for it.
func TestManyMediumValuesAreCharged(t *testing.T) {
	for _, value := range []string{"repeat('x', 60000)", "repeat(a, 60000)"} {
		tab := table(t, "a:STRING b:BOOLEAN", "")
		b := &tab.Schema.Fields[1]
		b.Identity, b.Computed = schema.GeneratedStored, "false"+strings.Repeat(" OR a = "+value, 200)
		ctx, cancel := resource.NewPool(4<<20).WithScope(t.Context(), "")
		err := Decode(ctx, newDecoder(t, tab), []ingest.Record{{Value: []byte(`{"a":"x"}`)}}, &ingest.Decoded{}, nil)
		if cancel(); !errors.Is(err, resource.ErrScopeEvicted) {
			t.Errorf("%s: got %v, want out of memory", value, err)
		}
	}
}

func TestCheckPaths(t *testing.T) {
	for path, valid := range map[string]bool{"$.a[*].y": true, "$.a[*].b[*]": true, "$.b[*].y": false, "$.a[0]": false} {
		tab := table(t, "x:INT y:INT", "")
		tab.Schema.Fields[0].Path, tab.Schema.Fields[1].Path = "$.a[*].x", path
		if err := Check(t.Context(), tab); (err == nil) != valid {
			t.Errorf("%s: got %v", path, err)
		}
	}
}

func TestOrderOfUntypedFieldsMustBeKnown(t *testing.T) {
	for expression, valid := range map[string]bool{
		"nullif(a, '') > nullif(b, '')":                 false,
		"greatest(nullif(a, ''), b) IS NULL":            false,
		"nullif(nullif(a, ''), 'n/a') > b":              false,
		"CASE WHEN k = 1 THEN a ELSE NULL END > b":      false,
		"greater_than(nullif(a, ''), b)":                false,
		"guarded > b":                                   false,
		"guarded > 'm'":                                 true,
		"nullif(a, '') > 'm'":                           true,
		"CAST(nullif(a, '') AS DOUBLE) > nullif(b, '')": true,
	} {
		if err := Check(t.Context(), table(t, "x:BOOLEAN y:STRING", transforms("guarded", "nullif(g, '')", "y", "guarded", "x", expression))); (err == nil) != valid {
			t.Errorf("%s: got %v", expression, err)
		}
	}
}
