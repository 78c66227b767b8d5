package scatter

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestLargeRequestsReserveMemory(t *testing.T) {
	pool := resource.NewPool(8 << 20)
	r := &remote{memory: pool.OpenFor("u", nil, 1<<20, func(error) {})}
	defer r.memory.Close()
	encode := func(bytes int) error {
		constant := &plan.Const{Value: column.TextValue(strings.Repeat("x", bytes))}
		_, err := r.request(t.Context(), "q", &plan.Fragment{Leaf: &plan.Leaf{Table: &schema.Table{}, Output: []plan.Expr{constant}}})
		return err
	}
	if err := encode(2 << 20); err != nil || pool.Used() != 0 {
		t.Fatalf("constant that fits in the pool: got %v, and %d bytes remain reserved", err, pool.Used())
	}
	if err := encode(4 << 20); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Fatalf("large constant: got %v", err)
	}
	req := &pb.QueryRequest{BuildSides: [][]byte{make([]byte, 9<<20)}}
	if _, err := r.receive(t.Context(), req, nil, nil); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Fatalf("large build side: got %v", err)
	}
}
