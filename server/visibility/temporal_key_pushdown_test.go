package visibility

import (
	"context"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/temporal"
)

// longKey is a column without a dictionary that has one row of 1 MiB.
type longKey struct{ segment.Column }

func (longKey) Dictionary() segment.Dictionary { return nil }

func (longKey) Read(_ uint32, _ int, dst *column.Vector) error {
	dst.Reset(schema.Text)
	dst.AppendBytes(make([]byte, 1<<20))
	return nil
}

func TestKeyPushdownObeysLimits(t *testing.T) {
	cols := temporal.Columns{Key: []uint32{1}}
	table := &temporalTable{&temporalIndex{Table: temporal.NewTable(nil, "", cols)}, cols}
	defer table.Release()
	if err := table.Keys().NewEncoder().Encode([]segment.Column{longKey{}}, 0, 1, t.Context().Err, func([]uint32, int64) error { return nil }); err != nil {
		t.Fatal(err)
	}
	leaf := &plan.Leaf{Cols: []plan.LeafCol{{ID: 1, Type: schema.Text}}, Filter: &plan.IsNull{Arg: &plan.ColRef{Typ: schema.Text}, Negated: true}}
	ctx, cancel := context.WithCancel(t.Context())
	if keys, err := matchingKeys(&fn.Context{Context: ctx, Memory: resource.NewAccount(16 << 20)}, leaf, table); err != nil || keys == nil {
		t.Errorf("got %v, %v", keys, err)
	}
	if _, err := matchingKeys(&fn.Context{Context: ctx, Memory: resource.NewAccount(1 << 19)}, leaf, table); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want SQLSTATE 53200", err)
	}
	cancel()
	if _, err := matchingKeys(&fn.Context{Context: ctx}, leaf, table); sqlerr.Code(err) != sqlerr.QueryCanceled {
		t.Errorf("got %v, want SQLSTATE 57014", err)
	}
}
