package ddl_test

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// stored encodes a table definition and decodes it again, as a round trip through the
// controller does.
func stored(t *testing.T, def *ddl.Table) *schema.Table {
	t.Helper()
	encoded, configJSON := def.Stored()
	s, err := clusterstate.DecodeSchema(encoded)
	if err == nil {
		err = pinotconf.CheckSchema(s)
	}
	if err != nil {
		t.Fatal(err)
	}
	config, name, typ, _, err := pinotconf.ParsePinotTable(configJSON)
	if err != nil {
		t.Fatal(err)
	}
	return &schema.Table{Name: name, Type: typ, Schema: s, Config: config}
}

// run executes "create table t" followed by text, which may contain further statements on t.
func run(t *testing.T, text string) (def *ddl.Table, indexes []*ddl.Index, err error) {
	t.Helper()
	list, err := sql.Parse("create table t "+text, false)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	def = ddl.New("t")
	def.Versioning = list[0].Versioning()
	err = def.Create(list[0].Node.GetCreateStmt(), nil)
	for i := 1; i < len(list) && err == nil; i++ {
		if def, err = ddl.Open(stored(t, def)); err != nil {
			t.Fatal(err)
		}
		switch n := list[i].Node.Node.(type) {
		case *pg.Node_AlterTableStmt:
			err = def.Alter(n.AlterTableStmt.Cmds)
		case *pg.Node_RenameStmt:
			if r := n.RenameStmt; r.RenameType == pg.ObjectType_OBJECT_COLUMN {
				err = def.RenameColumn(r.Subname, r.Newname)
			} else {
				_, err = def.RenameConstraint(r.Subname, r.Newname)
			}
		case *pg.Node_IndexStmt:
			var x *ddl.Index
			x, err = def.CreateIndex(n.IndexStmt, n.IndexStmt.Idxname)
			indexes = append(indexes, x)
		default:
			t.Fatalf("unexpected statement %T", n)
		}
	}
	return def, indexes, err
}

// describe formats a table definition and the follow-up work, such as backfills and validations,
// that its last statement requires.
func describe(t *testing.T, def *ddl.Table) string {
	var out []string
	add := func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) }
	for _, f := range def.Schema.Fields {
		text := fmt.Sprint(f.Name, " ", f.Type, " ", f.Identity)
		if f.NotNull {
			text += " not null"
		}
		if f.HasDefault || f.Computed != "" {
			text += " = " + f.Default + f.Computed
		}
		add("%s", strings.Join(strings.Fields(text), " "))
	}
	for _, k := range def.Keys() {
		add("key %s %v", k.Name, k.Columns)
	}
	for _, x := range def.Schema.UniqueIndexes {
		add("unique index %s %v", x.Name, x.Parts)
	}
	for _, k := range def.Schema.Checks {
		add("check %s %s", k.Name, k.Expression)
	}
	for _, c := range def.SerialColumns {
		add("sequence for %s", c.Column)
	}
	for _, x := range def.Fills {
		if x.Using == "" {
			add("backfill %s", x.Field.Name)
		} else {
			add("rewrite %s using %s", x.Field.Name, x.Using)
		}
	}
	unverified := def.Unverified()
	for _, name := range unverified.NotNull {
		add("validate %s", name)
	}
	for _, k := range unverified.Checks {
		add("validate %s", k.Expression)
	}
	for _, text := range def.Notices {
		add("notice: %s", text)
	}
	return strings.Join(append(out, ddl.TableOptions(stored(t, def), nil)...), "; ")
}

func TestDefinitions(t *testing.T) {
	data, err := os.ReadFile("testdata/definitions.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		text, want, _ := strings.Cut(line, " => ")
		t.Run(text, func(t *testing.T) {
			def, _, err := run(t, text)
			if err != nil {
				if sqlerr.Code(err) != want {
					t.Errorf("got %s %v, want %s", sqlerr.Code(err), err, want)
				}
			} else if got := describe(t, def); got != want {
				t.Errorf("got %s\nwant %s", got, want)
			}
		})
	}
}

func TestDropIndexKeepsSharedColumns(t *testing.T) {
	def, indexes, err := run(t, "(a int, b int); create index x on t (a, b); create index y on t (b)")
	if err != nil {
		t.Fatal(err)
	}
	def.DropIndexes(map[*ddl.Index]string{indexes[0]: "x"}, indexes[1:])
	if got := ddl.TableOptions(stored(t, def), nil); !slices.Equal(got, []string{"range=b"}) {
		t.Errorf("got %v, want range=b", got)
	}
	if got := ddl.TableOptions(stored(t, def), indexes[1:]); got != nil {
		t.Errorf("options repeat an index: %v", got)
	}
}

func TestOpenLeavesTheOriginalUnchanged(t *testing.T) {
	def, _, err := run(t, "(a int primary key check (a > 0), b int, unique (a, b)) with (bloom = a)")
	if err != nil {
		t.Fatal(err)
	}
	original := stored(t, def)
	opened, err := ddl.Open(original)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(opened.RenameColumn("a", "c"), opened.Rename("u")); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(original, stored(t, def)) {
		t.Errorf("the original changed: %+v", original.Schema)
	}
}

func TestExpressionIndexFollowsItsColumns(t *testing.T) {
	def, indexes, err := run(t, "(a text, b int); create index x on t (lower(a)) where b > 0; alter table t rename a to c")
	if err != nil {
		t.Fatal(err)
	}
	x, s := indexes[0], def.Schema
	if got := x.ExpressionIndex(s, "x"); got.Parts[0] != "lower(c)" || got.Where != "b > 0" {
		t.Errorf("after the rename: %+v", got)
	}
	s.Fields[1].ID = 9 // simulate a type change, which assigns a new column ID
	if !x.UsesDroppedColumn(s) {
		t.Error("the index does not depend on the column of its predicate")
	}
	if !x.Renumber(map[uint32]uint32{2: 9}) || x.UsesDroppedColumn(s) {
		t.Errorf("Renumber left %+v", x)
	}
}

func TestRollupIsAddedOnce(t *testing.T) {
	def, _, err := run(t, "(a int, b int)")
	if err != nil {
		t.Fatal(err)
	}
	a, b := &schema.StarTreeConfig{Dimensions: []string{"a"}}, &schema.StarTreeConfig{Dimensions: []string{"b"}}
	def.AddRollup(a)
	def.AddRollup(b)
	def.AddRollup(a)
	def.DropRollup(b)
	if got := stored(t, def).Config.Indexing.StarTrees; len(got) != 1 || !slices.Equal(got[0].Dimensions, a.Dimensions) {
		t.Errorf("got %+v, want one star-tree on a", got)
	}
}
