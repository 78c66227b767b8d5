package batchcodec

import (
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestEncodeWideRow(t *testing.T) {
	const columns, valueBytes = 40, 1 << 20
	value := column.NewConst(column.TextValue(strings.Repeat("x", valueBytes)), 1).Flatten()
	row := &column.Batch{N: 1, Cols: slices.Repeat([]*column.Vector{value}, columns)}
	before := testutil.AllocatedBytes()
	if _, err := Encode(row); err != nil || testutil.AllocatedBytes()-before > 2*columns*valueBytes {
		t.Errorf("allocated %d bytes; error: %v", testutil.AllocatedBytes()-before, err)
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(testutil.LiveBytes() + columns*valueBytes/2))
	if _, err := Encode(row); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want an out-of-memory error", err)
	}
}
