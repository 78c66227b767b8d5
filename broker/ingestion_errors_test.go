package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

const segmentsPerTable = 2*segmentsPerRequest + 1

// replicatedCluster has the tables "wanted" and "other". Each segment has two replicas and a rejected record.
type replicatedCluster struct{ oneServerCluster }

func (replicatedCluster) Watch(ctx context.Context, _ *pb.WatchRequest, f func(*pb.WatchEvent) error) error {
	var changes []*pb.Change
	for i, name := range []string{"wanted", "other"} {
		id := uint32(i + 1)
		changes = append(changes, &pb.Change{Entity: &pb.Change_Table{Table: &pb.Table{
			Id: id, Name: name, Type: "OFFLINE", Version: 1, SchemaVersion: 1,
			ConfigJson: fmt.Appendf(nil, `{"tableName":%q,"tableType":"OFFLINE"}`, name),
			Schema:     clusterstate.MustParseSchema(`{"schemaName":"t","dimensionFieldSpecs":[{"name":"doc","dataType":"JSON"}]}`),
		}}})
		for n := range segmentsPerTable {
			changes = append(changes, &pb.Change{Entity: &pb.Change_Segment{Segment: &pb.Segment{
				TableId: id, Name: fmt.Sprint(name, n), Sequence: uint64(n), Status: pb.SegmentStatus_SEGMENT_DURABLE, Rejected: 1, Replicas: []string{"a", "b"},
			}}})
		}
	}
	err := f(&pb.WatchEvent{Index: 1, ClusterId: "c", Snapshot: true, SnapshotEnd: true, Changes: changes})
	<-ctx.Done()
	return errors.Join(err, ctx.Err())
}

// pagedServers connects to a pagedServer, whatever the ID.
type pagedServers struct{ scatter.Local }

func (pagedServers) Server(*clusterview.State, string) (scatter.Server, error) {
	return pagedServer{}, nil
}

// pagedServer returns a row for each segment. It rejects large requests and those about the table "other".
type pagedServer struct{ scatter.Server }

func (pagedServer) SystemTable(_ context.Context, table string, segments ...string) (*column.Batch, error) {
	if len(segments) > segmentsPerRequest || strings.Contains(fmt.Sprint(segments), "other") {
		return nil, fmt.Errorf("the request names the segments %v", segments)
	}
	names, root, one := column.New(schema.Text, 0), column.New(schema.Text, 0), column.New(schema.Int64, 0)
	for _, name := range segments {
		names.Append(column.BytesValue(schema.Text, []byte(name)))
		root.Append(column.BytesValue(schema.Text, []byte("$")))
		one.Append(column.IntValue(schema.Int64, 1))
	}
	if table == clusterstate.SystemJSONPaths {
		return &column.Batch{N: len(segments), Cols: []*column.Vector{root, root, root, root, one, one}}, nil
	}
	return &column.Batch{N: len(segments), Cols: []*column.Vector{names, one, root, one, root, root}}, nil
}

func TestSystemTablesCountEachWantedSegmentOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatedCluster{}
		b := New(Config{Instance: &pb.Instance{Id: "Broker_1"}, Controller: c, Logger: slog.New(slog.DiscardHandler)})
		defer b.scatter.Close()
		go b.view.Run(t.Context(), c)
		synctest.Wait()
		src := &source{b: b, servers: pagedServers{}, observer: observer{status: c.SelectedStatus}}
		want := func(t *schema.Table) bool { return t.Name == "wanted" }

		next := src.IngestionErrors(t.Context(), want)
		for _, rows := range []int{segmentsPerRequest, segmentsPerRequest, 1, 0} {
			if page, err := next(); len(page) != rows || err != nil {
				t.Fatalf("got a page of %d rejected records and the error %v, want %d records", len(page), err, rows)
			}
		}
		if paths, err := src.JSONPaths(t.Context(), want)(); err != nil || len(paths) != 1 || paths[0].Rows != segmentsPerTable {
			t.Errorf("got the paths %v and the error %v, want one path with %d rows", paths, err, segmentsPerTable)
		}
	})
}

func TestPagesOfRejectedRecordsAreSmall(t *testing.T) {
	for _, g := range []*pb.Segment{{Status: pb.SegmentStatus_SEGMENT_CONSUMING}, {Status: pb.SegmentStatus_SEGMENT_DURABLE, Rejected: 1 << 20}} {
		if n := errorPageLength(slices.Repeat([]*pb.Segment{g}, 100)); n != 4 {
			t.Errorf("a page has %d segments like %v, want 4", n, g)
		}
	}
}
