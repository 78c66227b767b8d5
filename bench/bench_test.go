package bench

import (
	"os"
	"testing"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/hits"
	"github.com/alluviumdb/alluvium/bench/ssb"
	"github.com/alluviumdb/alluvium/bench/tpch"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestReplaceSection(t *testing.T) {
	doc := "a\n<!-- bench:x -->\nold\n<!-- /bench:x -->\nb\n"
	got, err := replaceSection([]byte(doc), "x", []byte("new\n"))
	if want := "a\n<!-- bench:x -->\n\nnew\n\n<!-- /bench:x -->\nb\n"; err != nil || string(got) != want {
		t.Fatalf("%v: %q", err, got)
	}
	if _, err := replaceSection([]byte(doc), "y", nil); err == nil {
		t.Fatal("a missing section was not reported")
	}
}

func TestTablesAreAccepted(t *testing.T) {
	trees := ssb.Table()
	trees.Config = ssb.StarTreeConfig()
	tables := append([]data.Table{ssb.Table(), trees, hits.Table(), manyColumnsTable(5), longNamesTable()}, ssb.Tables(1000)...)
	for _, table := range append(tables, tpch.Tables(0.01)...) {
		want := table.Schema.Name
		_, name, typ, warnings, err := pinotconf.ParsePinotTable(table.Config)
		if err != nil || name != want || typ != schema.Offline || len(warnings) > 0 {
			t.Errorf("%s: %v %v %v %v", want, name, typ, warnings, err)
		}
		doc, err := pinotconf.MarshalSchema(table.Schema)
		if err != nil {
			t.Fatal(err)
		}
		got, _, err := pinotconf.ParsePinotSchema(doc)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range table.Schema.Fields {
			if i := got.Index(f.Name); i < 0 || got.Fields[i].Type != f.Type {
				t.Errorf("%s: column %s is not read back", want, f.Name)
			}
		}
	}
}

func TestDatasetIsMadeOnce(t *testing.T) {
	testutil.Slow(t)
	dir := t.TempDir()
	first, err := openDataset(dir, ssb.Table(), 1000)
	if err != nil {
		t.Fatal(err)
	}
	before, err := os.Stat(first.Files[0])
	if err != nil {
		t.Fatal(err)
	}
	again, err := openDataset(dir, ssb.Table(), 1000)
	if err != nil {
		t.Fatal(err)
	}
	after, err := os.Stat(again.Files[0])
	if err != nil || !os.SameFile(before, after) || len(again.Files) != datasetFiles || again.Bytes != first.Bytes || again.Bytes == 0 {
		t.Fatalf("%v: %+v", err, again)
	}
}

func TestTutorialHasTheBenchmarkedSQL(t *testing.T) {
	if _, err := readUsageApp(); err != nil {
		t.Fatal(err)
	}
}
