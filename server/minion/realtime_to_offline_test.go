package minion

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"golang.org/x/sync/semaphore"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
)

// hybridTable returns the OFFLINE or REALTIME table of a hybrid table whose time column is in
// hours.
func hybridTable(id uint32, typ, more string) *pb.Table {
	return &pb.Table{Id: id, Version: 1, Name: "t", Type: typ, SchemaVersion: 1,
		Schema: clusterstate.MustParseSchema(`{"schemaName":"t","dateTimeFieldSpecs":[
			{"name":"at","dataType":"LONG","format":"1:HOURS:EPOCH","granularity":"1:HOURS"}]}`),
		ConfigJson: fmt.Appendf(nil, `{"tableName":"t","tableType":"%s","segmentsConfig":{"timeColumnName":"at","replication":"1"}%s}`, typ, more)}
}

// uploadChecker fails the test if a task holds memory while it waits for the deep store.
type uploadChecker struct {
	objstore.Store
	t      *testing.T
	memory *resource.Pool
}

func (s uploadChecker) Put(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...objstore.PutOption) error {
	if used := s.memory.Used(); used != 0 {
		s.t.Errorf("%d bytes are held during the upload of %s", used, key)
	}
	return s.Store.Put(ctx, key, r, size, opts...)
}

// Rounding times must not lower MaxTime, or the hybrid time boundary would double-count rows.
func TestRoundingPreservesMaxTime(t *testing.T) { synctest.Test(t, testRoundingPreservesMaxTime) }

func testRoundingPreservesMaxTime(t *testing.T) {
	store, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	memory := resource.NewPool(1000)
	m := &Minion{
		fs:      vfs.OS,
		view:    clusterview.New("m", slog.New(slog.DiscardHandler)),
		cfg:     Config{Dir: t.TempDir(), DeepStore: uploadChecker{store, t, memory}, Memory: memory},
		metrics: newMetrics(nil),
		merging: semaphore.NewWeighted(mergeLimit()),
	}
	realtime := hybridTable(1, "REALTIME",
		`,"tableIndexConfig":{"streamConfigs":{"streamType":"kafka","stream.kafka.topic.name":"t","stream.kafka.broker.list":"localhost:9092"}}`)
	offline := hybridTable(2, "OFFLINE", "")
	def, err := clusterstate.DecodeTable(realtime)
	if err != nil {
		t.Fatal(err)
	}
	hours := column.New(schema.Int64, 3)
	for _, at := range []int64{30, 40, 50} {
		hours.Append(column.IntValue(schema.Int64, at))
	}
	path := filepath.Join(t.TempDir(), "a")
	res, err := build.FromBatches(t.Context(), vfs.OS, path, []*column.Batch{{N: 3, Cols: []*column.Vector{hours}}},
		build.Config{Table: def, Meta: &segment.Metadata{Name: "a"}})
	if err != nil {
		t.Fatal(err)
	}
	first := newWork(m, &pb.SubtaskAttempt{Load: 1, Table: realtime, Prefix: "loads/t/1/"})
	if err := first.Add(t.Context(), path, res, def, &pb.Segment{}); err != nil {
		t.Fatal(err)
	}

	run := func(what string, a *pb.SubtaskAttempt, how any, from, to int64) []*pb.Segment {
		t.Helper()
		if a.Settings, err = json.Marshal(how); err != nil {
			t.Fatal(err)
		}
		a.Table, a.Prefix = offline, fmt.Sprintf("loads/t/%d/", a.Load)
		var statement *resource.Account // fills the pool until the task stops waiting for memory
		statement = m.cfg.Memory.Open(context.Background(), 0, func(error) { statement.Close() })
		if err := statement.Reserve(1000); err != nil {
			t.Fatal(err)
		}
		w := newWork(m, a)
		if err := w.execute(t.Context()); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if used := m.cfg.Memory.Used(); used != 0 {
			t.Fatalf("%s did not take its memory from the pool and return it: %d bytes are in use", what, used)
		}
		if len(w.outputs) != 1 || w.outputs[0].MinTime != from || w.outputs[0].MaxTime != to {
			t.Fatalf("%s: %v, want times from %d to %d", what, w.outputs, from, to)
		}
		if got, want := w.outputs[0].Rounded, from == 24; got != want {
			t.Errorf("%s: Rounded is %v", what, got)
		}
		return w.outputs
	}
	round := map[string]int64{"at": 24}
	moved := run("a move", &pb.SubtaskAttempt{Load: 2, Kind: schema.TaskRealtimeToOffline, Source: realtime, Reads: first.outputs},
		moveSettings{From: "0", To: "48", Newest: 47, Rows: 100, RollUp: true, Round: round}, 24, 47)
	run("a merge later", &pb.SubtaskAttempt{Load: 3, Kind: schema.TaskMerge, Replaces: moved}, struct{}{}, 24, 47)
	run("rewritten", &pb.SubtaskAttempt{Load: 4, Kind: schema.TaskRefresh, Replaces: moved}, struct{}{}, 24, 47)
	plain := run("a move as it is", &pb.SubtaskAttempt{Load: 5, Kind: schema.TaskRealtimeToOffline, Source: realtime, Reads: first.outputs},
		moveSettings{From: "0", To: "48", Newest: 47, Rows: 100}, 30, 40)
	w := newWork(m, &pb.SubtaskAttempt{
		Load:     7,
		Kind:     schema.TaskMerge,
		Table:    offline,
		Replaces: plain,
		Settings: []byte(`{"rollUp":true,"aggregations":{"price":"max"}}`),
	})
	if err := w.execute(t.Context()); err == nil || !strings.Contains(err.Error(), `cannot aggregate "price"`) {
		t.Errorf("an aggregation of a column that is not there: %v", err)
	}
	run("a merge that rounds", &pb.SubtaskAttempt{Load: 6, Kind: schema.TaskMerge, Replaces: plain}, moveSettings{RollUp: true, Round: round}, 24, 40)
}
