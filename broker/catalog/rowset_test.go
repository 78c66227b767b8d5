package catalog

import (
	"context"
	"testing"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestDefinitionsHaveDistinctOIDs(t *testing.T) {
	seen := map[uint32]bool{}
	for _, d := range relationDefs() {
		if seen[d.OID] || rowTypeDef(d.RowType) != d || rowTypeDef(d.RowType+1) != d {
			t.Errorf("%s.%s shares OID %d or row type %d", d.Schema, d.Name, d.OID, d.RowType)
		}
		seen[d.OID] = true
	}
}

func TestRowsetFillsRemainingColumns(t *testing.T) {
	d := parseDef("system t 1 v id:int8 tags:_text skipped:text flag:bool unset:text", nil)
	r := newRowset(d.Only([]int{0, 1, 3, 4}), "id", "tags", "skipped")
	r.Add(7, []string{"a", "b"}, "x")
	r.Add(8, nil, "y")
	c := r.Done(map[string]any{"flag": true}).Cols
	if r.Len() != 2 || c[0].Value(1).I != 8 || c[1].Value(0).List.N != 2 || !c[1].IsNull(1) {
		t.Errorf("per-row columns: %+v, %+v", c[0], c[1])
	}
	if !c[2].IsNull(1) || c[3].Value(1).I != 1 || !c[4].IsNull(1) {
		t.Errorf("constant columns: %+v, %+v, %+v", c[2], c[3], c[4])
	}
}

// The pool limits a catalog relation. The limit of the statement that happens to build it does not.
func TestRowsetObservesMemoryLimit(t *testing.T) {
	for _, width := range []int{8, 100 << 10} {
		r := newRowset(parseDef("system t 1 v body:text unset:text", nil), "body")
		memory := resource.NewPool(4<<20).Open(context.Background(), 1<<10, nil)
		defer memory.Close()
		err := plan.Interruptible(&fn.Context{Context: t.Context(), Memory: memory}, func() error {
			for range 8 << 20 / width {
				r.Add(make([]byte, width))
			}
			return nil
		})
		if bytes := r.Len() * width; sqlerr.Code(err) != sqlerr.OutOfMemory || bytes < 512<<10 || bytes > 4<<20 {
			t.Errorf("got %v after %d rows of %d bytes", err, r.Len(), width)
		}
	}
}

// A short row can take milliseconds, as in pg_attribute for a table with thousands of grants.
func TestCanceledRowsetEndsWithinFewRows(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r := newRowset(parseDef("system t 1 v id:int8", nil), "id")
	err := plan.Interruptible(&fn.Context{Context: ctx}, func() error {
		for i := range 1000 {
			r.Add(i)
		}
		return nil
	})
	if sqlerr.Code(err) != sqlerr.QueryCanceled || r.Len() > 100 {
		t.Errorf("got %v after %d rows", err, r.Len())
	}
}
