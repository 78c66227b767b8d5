package minion

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

type emptyMetadataSegment struct{ segment.Segment }

func (emptyMetadataSegment) Metadata() *segment.Metadata { return &segment.Metadata{} }

// An aborted re-ingestion leaves unused row numbers after the segment that is marked with Reread.
func TestMergeKeepsRereadOfLastInput(t *testing.T) {
	w := &Work{Attempt: &pb.SubtaskAttempt{Table: &pb.Table{Name: "t", Type: "REALTIME"}}}
	input := build.MergeInput{Segment: emptyMetadataSegment{}}
	seg, _ := w.mergedMetadata([]*pb.Segment{{Reread: 3}, {Sequence: 1, Reread: 7}}, []build.MergeInput{input, input})
	if seg.Reread != 7 {
		t.Errorf("Reread is %d, want 7", seg.Reread)
	}
}

// footprintOf measures a segment with one row, whose two strings have the given sizes in kB.
func footprintOf(t *testing.T, sizes [2]int) build.Footprint {
	t.Helper()
	def := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "a", Type: schema.Text}, {ID: 2, Name: "b", Type: schema.Text}}}}
	row := &column.Batch{N: 1}
	for _, size := range sizes {
		row.Cols = append(row.Cols, column.NewConst(column.TextValue(strings.Repeat("x", 1000*size)), 1))
	}
	return measureRows(t, def, row)
}

// measureRows measures a segment with the given rows.
func measureRows(t *testing.T, def *schema.Table, rows *column.Batch) build.Footprint {
	t.Helper()
	fs := vfs.NewMem()
	if _, err := build.FromBatches(t.Context(), fs, "/s", []*column.Batch{rows}, build.Config{Table: def}); err != nil {
		t.Fatal(err)
	}
	seg, err := immutable.Open(fs, "/s", immutable.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer seg.Release()
	f, err := build.Measure(t.Context(), build.MergeInput{Segment: seg}, build.Config{Table: def})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestLargeIndexDoesNotPreventPurge(t *testing.T) {
	def := &schema.Table{
		Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "s", Type: schema.Text}}},
		Config: &schema.TableConfig{Indexing: schema.IndexingConfig{Text: []string{"s"}}},
	}
	words := column.New(schema.Text, 1000)
	for i := range 1000 {
		words.AppendString(fmt.Sprintf("a%d b%d c%d d%d", i, i, i, i))
	}
	size := measureRows(t, def, &column.Batch{N: words.N, Cols: []*column.Vector{words}})
	pool := resource.NewPool(size.WithoutIndexes().Bytes())
	w := &Work{m: &Minion{cfg: Config{Memory: pool}, merging: semaphore.NewWeighted(mergeLimit())}}
	for _, purging := range []bool{false, true} {
		_, err := w.runMerge(t.Context(), size, purging, build.Config{}, func(build.Config) (build.Result, error) { return build.Result{}, nil })
		if (err == nil) != purging {
			t.Errorf("purging is %t: got %v", purging, err)
		}
	}
}

func TestMergeableInputs(t *testing.T) {
	limit := footprintOf(t, [2]int{100, 0}).Bytes()
	f := func(want int, sizes ...[2]int) {
		t.Helper()
		var inputs []build.Footprint
		for _, s := range sizes {
			inputs = append(inputs, footprintOf(t, s))
		}
		if n, total := mergeableInputs(inputs, limit); n != want || total.Bytes() < inputs[0].Bytes() {
			t.Errorf("%v: %d inputs that need %d bytes, want %d inputs", sizes, n, total.Bytes(), want)
		}
	}
	f(2, [2]int{40, 0}, [2]int{59, 0}, [2]int{2, 0})
	f(2, [2]int{80, 0}, [2]int{5, 90}) // columns are loaded one at a time
	f(1, [2]int{500, 0}, [2]int{1, 0})
	f(1, [2]int{1, 0}, [2]int{0, 500})
	f(2, [2]int{}, [2]int{})
}

func TestMergeWaitsForStatements(t *testing.T) {
	f := func(statementBytes int64, runTime, wantWait time.Duration, wantCanceled bool) {
		synctest.Test(t, func(t *testing.T) {
			pool, canceled := resource.NewPool(1000), false
			var statement *resource.Account
			statement = pool.Open(context.Background(), 0, func(error) {
				canceled = true
				statement.Close()
			})
			if err := statement.Reserve(statementBytes); err != nil {
				t.Fatal(err)
			}
			defer time.AfterFunc(runTime, statement.Close).Stop()
			began := time.Now()
			var used int64
			w := &Work{m: &Minion{cfg: Config{Memory: pool}}}
			_, err := w.runBuild(t.Context(), 900, began.Add(maxStatementWait), build.Config{}, func(build.Config) (build.Result, error) {
				used = pool.Used()
				return build.Result{}, nil
			})
			if waited := time.Since(began).Truncate(time.Second); err != nil || waited != wantWait || canceled != wantCanceled || used < 750 {
				t.Errorf("a statement with %d bytes for %v: waited for %v, canceled %t, %d bytes used; error: %v", statementBytes, runTime, waited, canceled, used, err)
			}
		})
	}
	f(200, time.Hour, 0, false)
	f(500, time.Minute, time.Minute, false)
	f(500, time.Hour, maxStatementWait, true)
}

func TestMergeLimitsOpenInputs(t *testing.T) {
	store, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	m := &Minion{
		fs: vfs.OS, view: clusterview.New("m", slog.New(slog.DiscardHandler)), cfg: Config{Dir: t.TempDir(), DeepStore: store},
		metrics: newMetrics(nil), merging: semaphore.NewWeighted(mergeLimit()),
	}
	table := hybridTable(1, "OFFLINE", "")
	def, err := clusterstate.DecodeTable(table)
	if err != nil {
		t.Fatal(err)
	}
	load := newWork(m, &pb.SubtaskAttempt{Load: 1, Table: table, Prefix: "loads/t/1/"})
	for i := range 5 {
		path, rows := filepath.Join(t.TempDir(), "s"), &column.Batch{N: 1 << i, Cols: []*column.Vector{column.NewConst(column.IntValue(schema.Int64, 1), 1<<i)}}
		res, err := build.FromBatches(t.Context(), vfs.OS, path, []*column.Batch{rows}, build.Config{Table: def, Meta: &segment.Metadata{Name: fmt.Sprint(i)}})
		if err == nil {
			err = load.Add(t.Context(), path, res, def, &pb.Segment{SchemaVersion: 1})
		}
		if err != nil {
			t.Fatal(err)
		}
		load.outputs[i].Bytes = 1 << 50 // as if the file had a huge directory
	}
	w := newWork(m, &pb.SubtaskAttempt{Load: 2, Table: table, Prefix: "loads/t/2/", Replaces: load.outputs, Settings: []byte("{}")})
	w.dir = t.TempDir()
	if err := merge(t.Context(), w); err != nil {
		t.Fatal(err)
	}
	var rows []uint64
	for _, seg := range w.outputs {
		rows = append(rows, seg.Rows)
	}
	if want := []uint64{1 + 2, 4 + 8, 16}; !slices.Equal(rows, want) {
		t.Errorf("the outputs have %v rows, want %v", rows, want)
	}
	pieces, err := w.openMergeInputs(t.Context(), load.outputs)
	if release(pieces); err == nil || !strings.Contains(err.Error(), "out of memory") {
		t.Errorf("opening all inputs: %v", err)
	}
}

func TestEncryptedMergesAreLimitedByFileSize(t *testing.T) {
	fifth := &pb.Segment{Bytes: uint64(mergeLimit() / 5)}
	for keys, want := range map[*keyring.Ring]int{nil: 5, new(keyring.Ring): 3} {
		w := &Work{m: &Minion{cfg: Config{Keys: keys}}}
		if n := len(w.decryptable([]*pb.Segment{fifth, fifth, fifth, fifth, fifth})); n != want {
			t.Errorf("a merge takes %d segments, want %d", n, want)
		}
	}
}
