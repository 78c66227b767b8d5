package iceberg

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// row is a row of the test table.
type row struct {
	name string
	day  int64
}

func shapeOfTests() *Shape {
	return &Shape{
		Source:    "test",
		Columns:   []Column{{"name", schema.Text, "1"}, {"day", schema.Date, "2"}},
		Partition: []Partition{{1, "month"}}, Sort: []int{0},
	}
}

func batchOf(rows []row) *column.Batch {
	b := &column.Batch{N: len(rows), Cols: []*column.Vector{column.New(schema.Text, 0), column.New(schema.Date, 0)}}
	for _, r := range rows {
		b.Cols[0].AppendString(r.name)
		b.Cols[1].Append(column.IntValue(schema.Date, r.day))
	}
	return b
}

func openTempStore(t *testing.T) objstore.Store {
	t.Helper()
	store, err := objstore.Open(context.Background(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// commit writes rows as one snapshot, as an export statement does.
func commit(store objstore.Store, s *Shape, x *Snapshot, rows []row) error {
	ctx := context.Background()
	t, err := Open(ctx, store, "lake/t/")
	if err != nil {
		return err
	}
	w, err := t.Writer(ctx, s, x)
	if err != nil {
		return err
	}
	if _, there, err := w.Has(ctx, x); there || err != nil {
		return err
	}
	if err := w.Add(ctx, batchOf(rows)); err != nil {
		return err
	}
	return w.Commit(ctx, x)
}

// show summarizes each snapshot: its rows, its files, and the files added and removed.
func show(t *testing.T, store objstore.Store) string {
	t.Helper()
	ctx := context.Background()
	tab, err := Open(ctx, store, "lake/t/")
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for i := range tab.meta.Snapshots {
		s := &tab.meta.Snapshots[i]
		files, err := tab.files(ctx, tab.meta, s)
		if err != nil {
			t.Fatal(err)
		}
		rows := int64(0)
		for _, e := range files {
			rows += e.file.rows
			if _, err := store.Head(ctx, "lake/t/"+e.file.path[strings.Index(e.file.path, dataDir):]); err != nil {
				t.Error(err)
			}
		}
		out = append(out, fmt.Sprintf("%d: %d rows %d files +%s -%s", s.ID, rows, len(files), s.Summary["added-data-files"], s.Summary["deleted-data-files"]))
	}
	if tab.meta.Current != nil {
		out = append(out, fmt.Sprint("current ", *tab.meta.Current))
	}
	return strings.Join(out, ", ")
}

func TestSnapshots(t *testing.T) {
	store := openTempStore(t)
	january, march := []row{{"a", 3}, {"b", 4}}, []row{{"a", 70}}
	f := func(id int64, mark string, rows []row, want, wantCode string) {
		t.Helper()
		err := commit(store, shapeOfTests(), &Snapshot{ID: id, Mark: mark, At: time.UnixMilli(id), Tags: map[string]int64{"first": 2}}, rows)
		if got := show(t, store); got != want || sqlerr.Code(err) != wantCode && err != nil || err == nil && wantCode != "" {
			t.Errorf("%d: %v, the table has %s, want %s", id, err, got, want)
		}
	}
	const two = "2: 2 rows 1 files +1 -0"
	f(2, "x", january, two+", current 2", "")
	f(2, "x", january, two+", current 2", "") // repeating a snapshot changes nothing
	f(2, "y", january, two+", current 2", duplicateFile)
	const four = two + ", 4: 3 rows 2 files +1 -0"
	f(4, "x", slices.Concat(january, march), four+", current 4", "")
	const three = four + ", 3: 1 rows 1 files +1 -1"
	f(3, "x", march, three+", current 4", "") // an older snapshot does not become current
	const five = three + ", 5: 0 rows 0 files +0 -2"
	f(5, "x", nil, five+", current 5", "")
	f(0, "", nil, five+", current 5", "") // with ID 0 (auto-assign), no snapshot is added if the rows are unchanged
	f(0, "", january, five+", 6: 2 rows 1 files +1 -0, current 6", "")

	tab, err := Open(context.Background(), store, "lake/t/")
	if err != nil {
		t.Fatal(err)
	}
	if tab.hint != tab.version || tab.version != 5 || len(tab.meta.Before) != 4 {
		t.Errorf("version %d, the hint says %d, %d before", tab.version, tab.hint, len(tab.meta.Before))
	}
	if r := tab.meta.Refs; r["first"].Snapshot != 2 || r["commit-3"].Snapshot != 3 || r[mainBranch].Snapshot != 6 {
		t.Errorf("refs %v", r)
	}
	other := shapeOfTests()
	other.Source = "other"
	if err := commit(store, other, &Snapshot{ID: 9}, nil); sqlerr.Code(err) != duplicateFile {
		t.Errorf("rows from a different source: %v", err)
	}
	other = shapeOfTests()
	other.Partition = []Partition{{0, "identity"}}
	if err := commit(store, other, &Snapshot{ID: 2, Mark: "x"}, january); sqlerr.Code(err) != sqlerr.ObjectNotInState {
		t.Errorf("a snapshot with other partitions: %v", err)
	}
	other = shapeOfTests()
	other.Columns = append(other.Columns, Column{"note", schema.Text, "3"})
	if err := commit(store, other, &Snapshot{ID: 2, Mark: "x"}, nil); sqlerr.Code(err) != sqlerr.ObjectNotInState {
		t.Errorf("a snapshot with other columns: %v", err)
	}
}

// Exporting an older snapshot with other columns does not change the current schema.
func TestEarlierColumns(t *testing.T) {
	store := openTempStore(t)
	if err := commit(store, shapeOfTests(), &Snapshot{ID: 5, At: time.UnixMilli(5)}, []row{{"a", 3}}); err != nil {
		t.Fatal(err)
	}
	then := shapeOfTests()
	then.Columns[0].Name, then.Columns[1].Type = "old", schema.Timestamp
	tab, err := Open(context.Background(), store, "lake/t/")
	if err != nil {
		t.Fatal(err)
	}
	w, err := tab.Writer(context.Background(), then, &Snapshot{ID: 4})
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Commit(context.Background(), &Snapshot{ID: 4, At: time.UnixMilli(4)}); err != nil {
		t.Fatal(err)
	}
	m := tab.meta
	if *m.Current != 5 || m.SchemaID != 0 || m.SpecID != 0 || *m.snapshot(4).Schema != 1 || !strings.Contains(m.Properties[propertyColumns], `"2":2`) {
		t.Errorf("current snapshot %d, schema %d, older snapshot's schema %d, spec %d, columns %s",
			*m.Current, m.SchemaID, *m.snapshot(4).Schema, m.SpecID, m.Properties[propertyColumns])
	}
}

// An export may continue after another program has compacted the table ("replace"), but must fail
// rather than overwrite rows that the other program added ("append").
func TestOtherPrograms(t *testing.T) {
	for operation, want := range map[string]string{"replace": "", "append": sqlerr.ObjectNotInState} {
		store := openTempStore(t)
		if err := commit(store, shapeOfTests(), &Snapshot{ID: 1, At: time.UnixMilli(1)}, []row{{"a", 3}}); err != nil {
			t.Fatal(err)
		}
		tab, err := Open(context.Background(), store, "lake/t/")
		if err != nil {
			t.Fatal(err)
		}
		err = tab.update(context.Background(), func(m *metadata) (bool, error) {
			m.add(snapshot{ID: 77, Parent: m.Current, Sequence: 2, At: 2, List: "file:/elsewhere", Summary: map[string]string{"operation": operation}}, true)
			m.Snapshots = m.Snapshots[1:] // expire Alluvium's snapshot
			return true, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		err = commit(store, shapeOfTests(), &Snapshot{ID: 2, At: time.UnixMilli(1)}, []row{{"a", 3}, {"b", 3}})
		if err == nil && want != "" || err != nil && sqlerr.Code(err) != want {
			t.Errorf("after %s: %v, want %q", operation, err, want)
		}
	}
}

// The files of a compacted snapshot are unknown, so the next export must replace them even if it has no rows.
func TestExportAfterCompaction(t *testing.T) {
	for _, rows := range [][]row{nil, {{"b", 3}}} {
		store := openTempStore(t)
		if err := commit(store, shapeOfTests(), &Snapshot{}, []row{{"a", 3}}); err != nil {
			t.Fatal(err)
		}
		tab, err := Open(t.Context(), store, "lake/t/")
		if err != nil {
			t.Fatal(err)
		}
		if err := tab.update(t.Context(), func(m *metadata) (bool, error) {
			m.add(snapshot{ID: 77, Parent: m.Current, Sequence: 2, List: "file:/elsewhere", Summary: map[string]string{"operation": "replace"}}, true)
			return true, nil
		}); err != nil {
			t.Fatal(err)
		}
		for range 2 { // the second export changes nothing
			if err := errors.Join(commit(store, shapeOfTests(), &Snapshot{}, rows), tab.load(t.Context())); err != nil {
				t.Fatal(err)
			}
			s := tab.meta.snapshot(*tab.meta.Current)
			if s.ID != 3 || s.Summary["total-records"] != fmt.Sprint(len(rows)) || s.Summary["operation"] != "overwrite" {
				t.Errorf("after an export of %d rows, the current snapshot is %d: %v", len(rows), s.ID, s.Summary)
			}
		}
	}
}

// Rows that were removed and later reappear must get a new file, because snapshot expiry deletes
// removed files. Rows whose file is missing from the store must get a new file too.
func TestRemovedFilesAreNotReused(t *testing.T) {
	store, ctx := openTempStore(t), context.Background()
	january, march := []row{{"a", 3}, {"b", 4}}, []row{{"a", 70}}
	var last map[string]*entry
	were := map[string]bool{}
	for i, rows := range [][]row{january, march, january, slices.Concat(january, march), slices.Concat(january, march, []row{{"a", 99}})} {
		id := int64(i + 1)
		if err := commit(store, shapeOfTests(), &Snapshot{ID: id, At: time.UnixMilli(id)}, rows); err != nil {
			t.Fatal(err)
		}
		tab, err := Open(ctx, store, "lake/t/")
		if err != nil {
			t.Fatal(err)
		}
		files, err := tab.files(ctx, tab.meta, tab.meta.snapshot(id))
		if err != nil {
			t.Fatal(err)
		}
		for path := range files {
			if last[path] == nil && were[path] {
				t.Errorf("snapshot %d adds %s again", id, path)
			}
			if _, err := store.Head(ctx, "lake/t/"+path[strings.Index(path, dataDir):]); err != nil {
				t.Errorf("snapshot %d: %v", id, err)
			}
			were[path] = true
		}
		if last = files; id == 4 {
			// Delete the data files without updating the metadata, as happens when another program
			// compacts the table and records that in its own catalog.
			for path := range files {
				if err := store.Delete(ctx, "lake/t/"+path[strings.Index(path, dataDir):]); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

// TestCrashes fails each store operation in turn and retries the commit. Readers must see the old
// or the new snapshot, without duplicates.
func TestCrashes(t *testing.T) {
	testutil.Slow(t)
	down := errors.New("the store is away")
	before, after := []row{{"a", 3}, {"b", 70}}, []row{{"a", 3}, {"b", 71}}
	const first = "1: 2 rows 2 files +2 -0"
	const both = first + ", 2: 2 rows 2 files +1 -1, current 2"
	for n := 0; ; n++ {
		store := openTempStore(t)
		if err := commit(store, shapeOfTests(), &Snapshot{ID: 1, At: time.UnixMilli(1)}, before); err != nil {
			t.Fatal(err)
		}
		left := n
		failing := objstore.WithHooks(store, objstore.Hooks{Before: func(context.Context, objstore.Op, string) error {
			if left--; left < 0 {
				return down
			}
			return nil
		}})
		second := &Snapshot{ID: 2, At: time.UnixMilli(2)}
		err := commit(failing, shapeOfTests(), second, after)
		if err != nil && !errors.Is(err, down) {
			t.Fatal(err)
		}
		if got := show(t, store); got != first+", current 1" && got != both || err == nil && got != both {
			t.Fatalf("after %d operations: %s", n, got)
		}
		if err := commit(store, shapeOfTests(), second, after); err != nil {
			t.Fatal(err)
		}
		tab, openErr := Open(context.Background(), store, "lake/t/")
		if got := show(t, store); got != both || openErr != nil || tab.hint != 2 {
			t.Fatalf("after %d operations and another attempt: %s, %v", n, got, openErr)
		}
		if err == nil {
			if n < 8 {
				t.Errorf("a snapshot takes %d operations: the hooks see too few", n)
			}
			return
		}
	}
}

// TestRaces commits equal and different snapshots concurrently.
func TestRaces(t *testing.T) {
	store := openTempStore(t)
	if err := commit(store, shapeOfTests(), &Snapshot{ID: 1, At: time.UnixMilli(1)}, []row{{"a", 3}}); err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			id := int64(2 + i/2)
			rows := make([]row, id)
			if err := commit(store, shapeOfTests(), &Snapshot{ID: id, At: time.UnixMilli(id)}, rows); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	got := show(t, store)
	for id := 1; id <= 5; id++ {
		if strings.Count(got, fmt.Sprintf("%d: %d rows", id, id)) != 1 {
			t.Errorf("snapshot %d does not appear exactly once: %s", id, got)
		}
	}
	if !strings.HasSuffix(got, "current 5") {
		t.Error(got)
	}
}

// TestManifests reads a manifest with an independent Avro reader.
func TestManifests(t *testing.T) {
	store, ctx := openTempStore(t), context.Background()
	if err := commit(store, shapeOfTests(), &Snapshot{ID: 1, At: time.UnixMilli(1)}, []row{{"a", 3}, {"b", 70}, {"c", 71}}); err != nil {
		t.Fatal(err)
	}
	s := &schema.Schema{Fields: []schema.Field{
		{Name: "status", Type: schema.Int32},
		{Name: "rows", Path: "data_file.record_count", Type: schema.Int64},
		{Name: "month", Path: "data_file.partition.day_month", Type: schema.Int32},
		{Name: "format", Path: "data_file.file_format", Type: schema.Text},
	}}
	found := 0
	err := store.List(ctx, "lake/t/"+metadataDir, func(i objstore.Info) error {
		if !strings.HasSuffix(i.Key, ".avro") || strings.Contains(i.Key, "/snap-") {
			return nil
		}
		found++
		r, err := file.Open(ctx, file.Input{Path: strings.TrimPrefix(store.URI(i.Key), "file://"), Format: file.Avro, Bytes: i.Bytes}, s, file.Options{})
		if err != nil {
			return err
		}
		defer r.Close()
		b, err := r.Next(ctx)
		if err != nil {
			return err
		}
		got := fmt.Sprintln(b.Cols[0].Int32s[:b.N], b.Cols[1].Int64s[:b.N], b.Cols[2].Int32s[:b.N], string(b.Cols[3].Bytes(0)))
		if want := "[1 1] [1 2] [0 2] PARQUET\n"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
		return nil
	})
	if err != nil || found != 1 {
		t.Errorf("%d manifests, %v", found, err)
	}
}
