package minion

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

func TestExpiryChargesOrSpillsKeys(t *testing.T) {
	const rows, keyBytes = 20_000, 1000
	table := &pb.Table{
		Id: 1, Version: 1, Name: "t", Type: "OFFLINE", SchemaVersion: 1, Temporal: true, Horizon: &pb.Horizon{},
		Schema:     clusterstate.MustParseSchema(`{"schemaName":"t","dimensionFieldSpecs":[{"name":"k","dataType":"STRING"}]}`),
		ConfigJson: []byte(`{"tableName":"t","tableType":"OFFLINE","temporalConfig":{"mode":"SYSTEM","keyColumns":["k"]}}`),
	}
	st := clusterview.New("m", slog.New(slog.DiscardHandler)).State().With([]*pb.Change{{Entity: &pb.Change_Table{Table: table}}})
	def, err := clusterstate.DecodeTable(table)
	if err != nil {
		t.Fatal(err)
	}
	batch := &column.Batch{N: rows, Cols: []*column.Vector{column.New(schema.Text, rows)}}
	for i := range rows {
		batch.Cols[0].AppendString(fmt.Sprintf("%0*d", keyBytes, i))
	}
	for _, f := range def.Schema.Fields[1:] {
		batch.Cols = append(batch.Cols, column.NewConst(column.IntValue(f.Type, 0), rows))
	}
	fs := vfs.NewMem()
	cfg := build.Config{Table: def, Meta: &segment.Metadata{Partition: schema.Bucket(0).Partition(0)}}
	if _, err := build.FromBatches(t.Context(), fs, "/s", []*column.Batch{batch}, cfg); err != nil {
		t.Fatal(err)
	}
	seg, err := immutable.Open(fs, "/s", immutable.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer seg.Release()

	for _, keys := range []*keyring.Ring{nil, {}} {
		pool := resource.NewPool(rows * keyBytes / 2)
		w := &Work{m: &Minion{cfg: Config{Memory: pool, Keys: keys}}, dir: t.TempDir(), evict: func(error) {}}
		_, err := w.expiredRows(t.Context(), st, st.Tables[1], []segment.Segment{seg})
		if encrypted := keys != nil; encrypted && sqlerr.Code(err) != sqlerr.OutOfMemory || !encrypted && err != nil || pool.Used() != 0 {
			t.Errorf("encrypted is %t: got %v, and %d bytes remain reserved", encrypted, err, pool.Used())
		}
	}
}
