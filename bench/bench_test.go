package bench

import (
	"math"
	"os"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/hits"
	"github.com/alluviumdb/alluvium/bench/ssb"
	"github.com/alluviumdb/alluvium/bench/tpch"
	"github.com/alluviumdb/alluvium/bench/wide"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/schema/pinotconf"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestReplaceSection(t *testing.T) {
	doc := "a\n<!-- bench:x -->\nold\n<!-- /bench:x -->\nb\n"
	got, err := replaceSection([]byte(doc), "x", []byte("new\n"))
	if want := "a\n<!-- bench:x -->\n\nnew\n\n<!-- /bench:x -->\nb\n"; err != nil || string(got) != want {
		t.Fatalf("%v: %q", err, got)
	}
	if _, err := replaceSection([]byte(doc), "y", nil); err == nil {
		t.Fatal("a missing section is not told")
	}
}

func TestQuantile(t *testing.T) {
	v := []float64{5, 1, 4, 2, 3}
	if median(v) != 3 || p99(v) != 5 || median([]float64{7}) != 7 {
		t.Fatal(median(v), p99(v))
	}
	var g geomean
	g.add(2)
	g.add(8)
	if math.Abs(g.value()-4) > 1e-12 {
		t.Fatal(g.value())
	}
}

func TestTablesAreAccepted(t *testing.T) {
	trees := ssb.Table()
	trees.Config = ssb.StarTreeConfig()
	tables := append([]data.Table{ssb.Table(), trees, hits.Table(), wide.Columns(5), wide.Names()}, ssb.Tables(1000)...)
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

func TestMeterSeesThisProcess(t *testing.T) {
	m := startMeter(os.Getpid())
	ballast := make([]byte, 32<<20)
	for i := 0; i < len(ballast); i += 4096 {
		ballast[i] = 1
	}
	peak, anon := m.stop()
	if memory(os.Getpid()).Now == 0 {
		t.Log("this system does not tell the memory of processes")
		return
	}
	if peak < 32<<20 || anon == 0 || ballast[0] != 1 {
		t.Fatalf("peak %d, anonymous %d", peak, anon)
	}
}

func TestKernelLoopsRun(t *testing.T) {
	loops, err := kernelLoops()
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range loops {
		l.run()
		once := l.check()
		l.run()
		if again := l.check(); once == 0 || again != once {
			t.Errorf("%s: %d and %d", l.name, once, again)
		}
	}
}

func TestLoadSummary(t *testing.T) {
	c := []client{{took: []time.Duration{3, 1}}, {took: []time.Duration{2, 10}, errs: 1, err: errFailed}}
	r := summarise(c, 2*time.Second)
	if r.Queries != 4 || r.QPS != 2 || r.P50 != 2 || r.P99 != 10 || r.Max != 10 || r.Errors != 1 || r.Error == "" {
		t.Fatalf("%+v", r)
	}
	j := loadJob{SQL: "SELECT $1", Keys: 5, KeyFormat: "k%03d"}
	if got := j.text("k001"); got != "SELECT 'k001'" {
		t.Fatal(got)
	}
}
