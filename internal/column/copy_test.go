package column

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestCopiesOwnTheirMemory(t *testing.T) {
	text := New(schema.Text, 4)
	text.AppendString("skipped")
	text.AppendString("a")
	text.AppendNull()
	text.AppendString("b")
	b := &Batch{N: 3, Cols: []*Vector{text.Slice(1, 4), NewConst(Value{Type: schema.Int64, I: 7}, 3)}}
	clone, flat, gathered := b.Clone(), b.CloneFlat(), text.Gather([]int{1, 2, 3})
	clear(text.Data)
	clear(b.Cols[1].Int64s)
	for name, v := range map[string]*Vector{"Clone": clone.Cols[0], "CloneFlat": flat.Cols[0], "Gather": gathered} {
		if v.N != 3 || string(v.Data) != "ab" || !v.IsNull(1) || string(v.Bytes(2)) != "b" {
			t.Errorf("%s = %+v, want a, NULL, b", name, v)
		}
	}
	if v := clone.Cols[1]; !v.Const || v.Value(2).I != 7 {
		t.Errorf("Clone of a constant = %+v", v)
	}
	if v := flat.Cols[1]; v.Const || v.Int64s[2] != 7 {
		t.Errorf("CloneFlat of a constant = %+v", v)
	}
}
