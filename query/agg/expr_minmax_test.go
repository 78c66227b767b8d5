package agg

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestTiesCountTheirKeys(t *testing.T) {
	const size = 1 << 20
	a := &ties{spec: &Spec{Args: []schema.Type{schema.Text, schema.Text}}, sign: 1}
	a.Grow(2)
	args := []*column.Vector{column.NewConst(column.TextValue(""), 2), column.NewConst(column.TextValue(strings.Repeat("x", size)), 2)}
	if err := a.Update([]uint32{0, 1}, 2, args); err != nil || a.Bytes() < 2*size {
		t.Errorf("got %d bytes, %v", a.Bytes(), err)
	}
}
