package controlplane

import (
	"fmt"
	"iter"
	"math/rand/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/segment"
)

// serverID returns the instance ID of a simulated server.
func serverID(i int) string { return fmt.Sprintf("Server_10.0.%d.%d_8098", i/250, i%250) }

// bigState builds the state of a large cluster. Each segment has column statistics and two
// replicas.
func bigState(o *Options) (*state.State, error) {
	verifier, err := auth.NewVerifier(benchPassword)
	if err != nil {
		return nil, err
	}
	return state.FromRecords(func(yield func(*pb.SnapshotRecord) bool) {
		entity := func(c *pb.Change) bool { return yield(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entity{Entity: c}}) }
		yield(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Header{Header: &pb.SnapshotHeader{
			Version:     1,
			Index:       100,
			ClusterId:   "bench",
			NextTableId: uint32(o.Tables) + 1,
		}}})
		entity(&pb.Change{Entity: &pb.Change_User{User: &pb.User{Name: auth.LoopbackUser, ScramVerifier: verifier, Admin: true}}})
		for i := range o.Servers {
			entity(&pb.Change{Entity: &pb.Change_Instance{Instance: serverInstance(i)}})
		}
		for i := range o.Tables {
			entity(&pb.Change{Entity: &pb.Change_Table{Table: bigTable(i, o.Columns)}})
		}
		for seg := range bigSegments(o) {
			if !entity(&pb.Change{Entity: &pb.Change_Segment{Segment: seg}}) {
				return
			}
		}
	})
}

func serverInstance(i int) *pb.Instance {
	return &pb.Instance{
		Id:   serverID(i),
		Role: pb.Role_ROLE_SERVER,
		Host: fmt.Sprintf("10.0.%d.%d", i/250, i%250),
		Port: 8098,
		Tags: []string{schema.DefaultTenant},
	}
}

func bigTable(i, columns int) *pb.Table {
	name := fmt.Sprintf("table_%04d", i)
	fields := ""
	t := &pb.Table{Id: uint32(i) + 1, Version: 1, Name: name, Type: "OFFLINE", SchemaVersion: 1}
	for c := range columns {
		if c > 0 {
			fields += ","
		}
		fields += fmt.Sprintf(`{"name":"column_%02d","dataType":%q}`, c, []string{"LONG", "STRING"}[c%2])
	}
	t.Schema = clusterstate.MustParseSchema(fmt.Sprintf(`{"schemaName":%q,"dimensionFieldSpecs":[%s]}`, name, fields))
	t.ConfigJson = fmt.Appendf(nil,
		`{"tableName":%q,"tableType":"OFFLINE","segmentsConfig":{"schemaName":%q,"replication":"2"},"tableIndexConfig":{},"tenants":{"broker":%q},"metadata":{}}`,
		name, name, brokerTenant(i))
	return t
}

func bigSegments(o *Options) iter.Seq[*pb.Segment] {
	return func(yield func(*pb.Segment) bool) {
		rng := rand.New(rand.NewPCG(1, 2))
		for i := range o.Segments {
			table := i * o.Tables / o.Segments
			first := rng.IntN(o.Servers)
			replicas := []string{serverID(first), serverID((first + 1 + rng.IntN(max(o.Servers-1, 1))) % o.Servers)}
			name := fmt.Sprintf("table_%04d__0__%d__20260115T101112.123Z", table, i)
			ok := yield(&pb.Segment{
				Name:            name,
				TableId:         uint32(table) + 1,
				Sequence:        uint64(i),
				Status:          pb.SegmentStatus_SEGMENT_DURABLE,
				Rows:            1_000_000,
				Records:         1_000_000,
				SchemaVersion:   1,
				Crc:             rng.Uint32(),
				Bytes:           100_000_000 + rng.Uint64N(1<<20),
				Uri:             fmt.Sprintf("s3://bucket/cluster/segments/table_%04d/%s-%08x.seg", table, name, rng.Uint32()),
				Replicas:        replicas,
				Serving:         replicas,
				CreatedMicros:   1_768_000_000_000_000 + int64(i),
				EndedMicros:     1_768_000_100_000_000 + int64(i),
				CommittedMicros: 1_768_000_110_000_000 + int64(i),
				RowSum:          rng.Uint64(),
				HasTime:         true,
				MinTime:         1_768_000_000_000,
				MaxTime:         1_768_000_100_000,
				ColumnStats:     bigStats(rng, o.Columns),
			})
			if !ok {
				return
			}
		}
	}
}

func bigStats(rng *rand.Rand, columns int) []byte {
	m := &segment.Metadata{NumDocs: 1_000_000}
	for c := range columns {
		x := segment.ColumnMeta{ID: uint32(c) + 1, Type: schema.Int64, HasRange: true, Cardinality: rng.Uint32N(1 << 20)}
		x.Min, x.Max = column.IntValue(schema.Int64, rng.Int64N(1000)), column.IntValue(schema.Int64, 1_000_000+rng.Int64N(1<<40))
		if c%2 == 1 {
			x.Type = schema.Text
			x.Min, x.Max = column.Value{Type: schema.Text, B: fmt.Appendf(nil, "aa%08x", rng.Uint32())},
				column.Value{Type: schema.Text, B: fmt.Appendf(nil, "zz%08x", rng.Uint32())}
		}
		m.Columns = append(m.Columns, x)
	}
	return segment.EncodeStats(m, nil)
}
