package broker

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/internal/column"
)

// oneServerCluster is the controller of a cluster in which one server holds a segment.
type oneServerCluster struct{ api.Controller }

func (oneServerCluster) Watch(ctx context.Context, _ *pb.WatchRequest, f func(*pb.WatchEvent) error) error {
	err := f(&pb.WatchEvent{Index: 1, ClusterId: "c", Snapshot: true, SnapshotEnd: true, Changes: []*pb.Change{
		{Entity: &pb.Change_Instance{Instance: &pb.Instance{Id: "Server_1", Role: pb.Role_ROLE_SERVER}}},
		{Entity: &pb.Change_Table{Table: &pb.Table{Id: 1, Name: "t_OFFLINE", Type: "OFFLINE",
			Version: 1, SchemaVersion: 1,
			ConfigJson: []byte(`{"tableName":"t","tableType":"OFFLINE"}`),
			Schema:     clusterstate.MustParseSchema(`{"schemaName":"t","dimensionFieldSpecs":[{"name":"a","dataType":"INT"}]}`)}}},
		{Entity: &pb.Change_Segment{Segment: &pb.Segment{TableId: 1, Name: "s", Replicas: []string{"Server_1"}}}},
	}})
	<-ctx.Done()
	return errors.Join(err, ctx.Err())
}

func (oneServerCluster) SelectedStatus(context.Context, *pb.ReportSelection) (*pb.StatusResponse, error) {
	return nil, errors.New("no status")
}

// failingServer responds to each request for a system table with a gRPC error.
type failingServer struct {
	scatter.Server
	code codes.Code
}

func (s failingServer) SystemTable(context.Context, string, ...string) (*column.Batch, error) {
	return nil, api.Plain(status.Error(s.code, "failed"))
}

func TestIngestionMismatchesReportsFailedServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := oneServerCluster{}
		b := New(Config{Instance: &pb.Instance{Id: "Broker_1"}, Controller: c, Logger: slog.New(slog.DiscardHandler)})
		defer b.scatter.Close()
		go b.view.Run(t.Context(), c)
		synctest.Wait()
		if err := b.view.State().Tables[1].Err; err != nil {
			t.Fatal(err)
		}
		for _, code := range []codes.Code{codes.NotFound, codes.Unavailable} {
			src := &source{b: b, servers: scatter.Local{ID: "Server_1", S: failingServer{code: code}}, observer: observer{status: c.SelectedStatus}}
			if _, err := src.IngestionMismatches(t.Context()); err == nil {
				t.Errorf("server status %v: got no error", code)
			}
		}
	})
}
