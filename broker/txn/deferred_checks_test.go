package txn

import (
	"runtime"
	"strconv"
	"testing"
	"unsafe"
	"weak"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestVectorsOfPendingKeysAreCharged(t *testing.T) {
	keys := &column.Batch{N: 1}
	for range schema.MaxKeyColumns {
		keys.Cols = append(keys.Cols, column.NewConst(column.IntValue(schema.Int32, 1), 1))
	}
	var d DeferredChecks
	d.Add(PendingKeys{Keys: keys})
	if least := int64(schema.MaxKeyColumns * unsafe.Sizeof(column.Vector{})); d.Bytes() < least {
		t.Errorf("a key counts as %d bytes, but its vectors take %d", d.Bytes(), least)
	}
}

func TestRollbackFreesPendingKeys(t *testing.T) {
	d := DeferredChecks{Pending: make([]PendingKeys, 0, 4)}
	d.Add(PendingKeys{Keys: &column.Batch{N: 1}})
	saved := d
	d.Add(PendingKeys{Keys: &column.Batch{N: 2}})
	later := weak.Make(d.Pending[1].Keys)
	d.RollbackTo(saved)
	if runtime.GC(); later.Value() != nil {
		t.Error("the keys that were rolled back are still in memory")
	}
	if len(d.Pending) != 1 || d.Pending[0].Keys.N != 1 {
		t.Errorf("got %v, want the keys from before the savepoint", d.Pending)
	}
}

// A savepoint after each SET CONSTRAINTS keeps each copy of the modes.
func TestCopiesOfConstraintModesAreCharged(t *testing.T) {
	const constraints, copies = 1000, 10
	names := make([]string, constraints)
	for i := range names {
		names[i] = strconv.Itoa(i)
	}
	var d DeferredChecks
	d.SetMode(true, names)
	for i := range copies {
		d.SetMode(i%2 == 1, names[:1])
	}
	if least := int64(constraints * copies * unsafe.Sizeof("")); d.Bytes() < least {
		t.Errorf("the modes count as %d bytes, but their copies take more than %d", d.Bytes(), least)
	}
}
