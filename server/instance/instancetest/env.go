// Package instancetest provides a server environment with a fixed cluster state, for testing
// components without a controller.
package instancetest

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// TableID is the ID of the table that Table describes.
const TableID = 1

// fixedState is a controller whose state never changes. Its other methods panic.
type fixedState struct {
	api.Controller
	snapshot *pb.WatchEvent
}

func (s fixedState) Watch(ctx context.Context, _ *pb.WatchRequest, f func(*pb.WatchEvent) error) error {
	if err := f(s.snapshot); err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}

// NewEnv returns the environment of server id, with an in-memory disk and a view of the given state.
// It has no controller or deep store. Its goroutines are awaited when the test ends.
func NewEnv(t testing.TB, id string, state ...*pb.Change) *instance.Env {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	env := instance.NewEnv(t.Context(), instance.Config{
		Instance: &pb.Instance{Id: id}, DataDir: "data", FS: vfs.NewMem(), View: clusterview.New(id, log), Log: log,
	}, metrics.New(nil))
	controller := fixedState{snapshot: &pb.WatchEvent{Index: 2, Snapshot: true, SnapshotEnd: true, Changes: state}}
	safego.Daemon(&env.WG, func() { env.View.Run(env.Ctx, controller) })
	t.Cleanup(env.WG.Wait)
	if _, err := env.View.WaitFor(env.Ctx, func(st *clusterview.State) bool { return st.Synced }); err != nil {
		t.Fatal(err)
	}
	return env
}

// Table describes a stream table "t" whose only column is the primary key n. moreConfig holds
// further members of the table config, each preceded by a comma.
func Table(moreConfig string) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Table{Table: &pb.Table{
		Id: TableID, Version: 1, Name: "t", Type: "REALTIME", SchemaVersion: 1,
		Schema: clusterstate.MustParseSchema(`{"schemaName":"t","dimensionFieldSpecs":[{"name":"n","dataType":"LONG"}],"primaryKeyColumns":["n"]}`),
		ConfigJson: []byte(`{"tableName":"t","tableType":"REALTIME","tableIndexConfig":{"streamConfigs":{"streamType":"kafka",
			"stream.kafka.topic.name":"t","stream.kafka.broker.list":"none:1"}}` + moreConfig + `}`),
	}}}
}

// Consuming adds a consuming segment of partition 0 of the table to set.
func Consuming(t testing.TB, env *instance.Env, set *segstore.Set, name string, firstSeq uint64) *mutable.Segment {
	t.Helper()
	table := env.View.State().Tables[TableID]
	if table.Err != nil {
		t.Fatal(table.Err)
	}
	live, err := mutable.New(mutable.Config{Name: name, Table: table.Def, FirstSeq: firstSeq})
	if err != nil {
		t.Fatal(err)
	}
	h := set.NewHandle(table, &pb.Segment{Name: name, TableId: TableID}, segstore.StateConsuming)
	h.SetConsuming(live, nil)
	set.Add(h)
	return live
}

// Append publishes one row for each value.
func Append(t testing.TB, live *mutable.Segment, values ...int64) {
	t.Helper()
	v := column.New(schema.Int64, len(values))
	v.Resize(len(values))
	copy(v.Int64s, values)
	if err := errors.Join(live.Append(&column.Batch{N: v.N, Cols: []*column.Vector{v}}), live.Commit(mutable.Commit{})); err != nil {
		t.Fatal(err)
	}
}
