package match

import (
	"context"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// The predicate selects rows for permanent deletion, so injected clauses must be rejected.
func TestInvalidPredicates(t *testing.T) {
	def := schema.NewTable(1, 1, "t", schema.Realtime, &schema.Schema{Name: "t", Fields: []schema.Field{
		{ID: 1, Name: "a", Type: schema.Int64},
	}}, &schema.TableConfig{})
	f := func(where, fault string) {
		t.Helper()
		_, err := Columns(def, where)
		if fault == "" && err != nil || fault != "" && (err == nil || !strings.Contains(err.Error(), fault)) {
			t.Errorf("%s: %v, want %q", where, err, fault)
		}
	}
	f("a = 5", "")
	f("a IN (5, 6) OR a IS NULL -- both", "")
	f("b = 5", `"b" does not exist`)
	f("true", "matches every row")
	f("a = 5) LIMIT (3", "must be a single predicate")
	f("a = 5) GROUP BY (a", "GROUP BY")
	f("a = 5) UNION ALL SELECT a FROM t WHERE (a = 7", "must be a single predicate")
	f("a = $1", "must be a single predicate")
	f("a = 5); SELECT 1 FROM t WHERE (a = 1", "must be a single predicate")
}

func TestCheckColumns(t *testing.T) {
	table := func(email, other uint32) *schema.Table {
		fields := []schema.Field{{ID: email, Name: "email", Type: schema.Text}, {ID: other, Name: "other", Type: schema.Text}}
		return schema.NewTable(1, 1, "t", schema.Offline, &schema.Schema{Fields: fields}, &schema.TableConfig{})
	}
	const where = "email IS NULL"
	earlier, err := Columns(table(1, 2), where)
	if err != nil {
		t.Fatal(err)
	}
	for later, wantErr := range map[*schema.Table]bool{table(1, 2): false, table(1, 3): false, table(3, 2): true, table(2, 1): true} {
		cond, err := Compile(t.Context(), later, where, 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := cond.CheckColumns(earlier); (err != nil) != wantErr {
			t.Errorf("%v: got %v", later.Schema.Fields, err)
		}
	}
}

func TestConditionsTakeMemoryFromTheScope(t *testing.T) {
	def := schema.NewTable(1, 1, "t", schema.Offline, &schema.Schema{Name: "t", Fields: []schema.Field{
		{ID: 1, Name: "a", Type: schema.Int64},
	}}, &schema.TableConfig{})
	fs, rows := vfs.NewMem(), &column.Batch{N: 2, Cols: []*column.Vector{{Type: schema.Int64, N: 2, Int64s: []int64{1, 2}}}}
	if _, err := build.FromBatches(t.Context(), fs, "seg", []*column.Batch{rows}, build.Config{Table: def}); err != nil {
		t.Fatal(err)
	}
	seg, err := immutable.Open(fs, "seg", immutable.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer seg.Release()
	f := func(where string, fits bool) {
		t.Helper()
		pool := resource.NewPool(4 << 20)
		ctx, cancel := pool.WithScope(t.Context(), "")
		defer cancel()
		cond, err := Compile(ctx, def, where, 0)
		if err == nil {
			_, err = cond.Docs(ctx, seg)
		}
		if fits != (err == nil) || fits != (context.Cause(ctx) == nil) || pool.Used() > 0 {
			t.Errorf("%s: error %v, scope %v, %d bytes left charged", where, err, context.Cause(ctx), pool.Used())
		}
	}
	f("md5(repeat(a::text, 1000)) < '8'", true)
	f("md5(repeat(a::text, 8000000)) < '8'", false)
	f("a::text < md5(repeat('x', 8000000))", false)
}
