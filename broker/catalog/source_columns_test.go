package catalog

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// newSourceWithDefinitions returns a source with two views, two materialized views and a function.
func newSourceWithDefinitions() *fakeSource {
	src := newFakeSource()
	for i, o := range [][2]string{{KindView, "v"}, {KindView, "w"}, {KindMaterialized, "m"}, {KindMaterialized, "n"}, {KindFunction, "f()"}} {
		body, _ := json.Marshal(Definition{SQL: fmt.Sprint("SELECT ", i), Returns: "integer"})
		src.objects = append(src.objects, &pb.SQLObject{Id: uint32(10 + i), Kind: o[0], Name: o[1], Definition: body})
	}
	return src
}

func TestDefinitionsAreParsedOnlyForTheirSource(t *testing.T) {
	for _, test := range []struct {
		query  string
		want   []string
		parsed []string
	}{
		{"select proname from pg_proc where pronamespace = 2200", []string{"f"}, nil},
		{"select prosrc from pg_proc where pronamespace = 2200", []string{"SELECT 4"}, []string{"f()"}},
		{"select routine_name from information_schema.routines", []string{"f"}, nil},
		{"select routine_name from information_schema.routines where routine_definition = 'SELECT 4'", []string{"f"}, []string{"f()"}},
		{"select viewname from pg_views where schemaname = 'public'", []string{"v", "w"}, nil},
		{"select definition from pg_views where schemaname = 'public'", []string{" SELECT 0;", " SELECT 1;"}, []string{"v", "w"}},
		{"select definition from pg_views where viewname = 'w'", []string{" SELECT 1;"}, []string{"w"}},
		{"select matviewname from pg_matviews", []string{"m", "n"}, nil},
		{"select definition from pg_matviews where matviewname = 'm'", []string{" SELECT 2;"}, []string{"m"}},
		{"select table_name from information_schema.views where table_schema = 'public'", []string{"v", "w"}, nil},
		{"select view_definition from information_schema.views where table_name = 'v'", []string{" SELECT 0;"}, []string{"v"}},
	} {
		src := newSourceWithDefinitions()
		c := New(src)
		got := mustQuery(t, c, test.query)
		var parsed []string
		for _, o := range src.objects {
			if c.snapshot().objects[o.Id].trees.byText != nil {
				parsed = append(parsed, o.Name)
			}
		}
		if !slices.Equal(got, test.want) || !slices.Equal(parsed, test.parsed) {
			t.Errorf("%s returned %q and parsed %q, want %q and %q", test.query, got, parsed, test.want, test.parsed)
		}
	}
}

func TestLookupOfViewFollowsRenamedHybridTable(t *testing.T) {
	src := newFakeSource()
	offline := *src.tables[0]
	offline.ID, offline.Type = 3, schema.Offline
	src.tables = append(src.tables, &offline)
	body, _ := json.Marshal(Definition{SQL: "SELECT id FROM former_offline e", Refs: []Ref{{Name: "former_offline", ID: 3, TableType: schema.Offline}}})
	src.objects = []*pb.SQLObject{{Id: 10, Kind: KindView, Name: "v", Definition: body}}
	got := mustQuery(t, New(src), "select definition from pg_views where viewname = 'v'")
	if want := []string{` SELECT id FROM "events_OFFLINE" e;`}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// pg_dump reads prosrc with one query per function.
func TestFunctionSourcesArePrintedOnce(t *testing.T) {
	c, d := New(newFakeSource()), defsBySchema()["pg_catalog"]["pg_proc"]
	at := d.Index["prosrc"]
	first, err := c.builtin(d).Scan(&fn.Context{Context: t.Context()}, []int{at})
	if err != nil {
		t.Fatal(err)
	}
	second, err := c.builtin(d).Scan(&fn.Context{Context: t.Context()}, []int{at})
	if err != nil || first.Cols[at] != second.Cols[at] {
		t.Errorf("the second scan built prosrc again, or failed: %v", err)
	}
}

func TestWaitForAnotherStatementsParseIsCanceled(t *testing.T) {
	view := New(newSourceWithDefinitions()).snapshot().objects[10]
	view.trees.mu.Lock()
	defer view.trees.mu.Unlock()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := plan.Interruptible(&fn.Context{Context: ctx}, func() error {
		_, err := view.statement()
		return err
	})
	if sqlerr.Code(err) != sqlerr.QueryCanceled {
		t.Errorf("got %v, want a cancellation", err)
	}
}

func TestSharedRowsAreBuiltWithoutTheUsersThrottle(t *testing.T) {
	d := &relationDef{Schema: "test", Name: "shared"}
	var throttled bool
	tableRelations["test.shared"] = func(*Catalog, *snapshot, *relationDef) *column.Batch {
		throttled = plan.Current().Throttle != nil
		return &column.Batch{}
	}
	defer delete(tableRelations, "test.shared")
	c := New(newFakeSource())
	if _, err := c.snapshot().cached(&fn.Context{Context: t.Context(), Throttle: &resource.Throttle{}}, c, d); err != nil || throttled {
		t.Errorf("got error %v and throttled = %v", err, throttled)
	}
}

func TestSourceIsParsedAgainOnlyIfItsNamesChange(t *testing.T) {
	src := newFakeSource()
	events := *src.tables[0]
	ref := Ref{Name: events.Name, ID: events.ID}
	for _, f := range events.Schema.Fields {
		ref.Columns = append(ref.Columns, RefColumn{f.ID, f.Name})
	}
	body, _ := json.Marshal(Definition{SQL: "SELECT id FROM events e", Refs: []Ref{ref}})
	objects := []*pb.SQLObject{{Id: 10, Kind: KindView, Name: "v", Definition: body}}
	var s *snapshot
	check := func(table schema.Table, path []string, want string, wantParse bool) {
		t.Helper()
		s = newSnapshot([]*schema.Table{&table}, 0, objects, nil, s)
		view := s.objects[10]
		view.trees.byText = nil
		if got := s.definitionSQL(view, path); got != want || (view.trees.byText != nil) != wantParse {
			t.Errorf("got %q with parse = %v, want %q with %v", got, view.trees.byText != nil, want, wantParse)
		}
	}
	public := []string{schema.PublicSchema}
	check(events, public, "SELECT id FROM events e", true)
	check(events, public, "SELECT id FROM events e", false)
	check(events, nil, "SELECT id FROM public.events e", true)
	events.Name = "renamed"
	check(events, nil, "SELECT id FROM public.renamed e", true)
	check(events, nil, "SELECT id FROM public.renamed e", false)
	id := events.Schema.Fields[events.Schema.Index("id")]
	id.Name = "num"
	events.Schema = &schema.Schema{Fields: []schema.Field{id}}
	check(events, nil, "SELECT id FROM (SELECT num AS id FROM public.renamed) e", true)
}
