package writelog

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestDefaultOfAddedColumnIsNotCopied(t *testing.T) {
	v := column.New(schema.Text, 2)
	v.AppendString("a")
	v.AppendString("b")
	block, err := rowblock.Append(nil, &column.Batch{N: 2, Cols: []*column.Vector{v}})
	if err != nil {
		t.Fatal(err)
	}
	d := Decoder{Fields: []schema.Field{{Type: schema.Text}, {Type: schema.Text, Missing: column.EncodeMissing(v.Value(0))}, {Type: schema.Text}}}
	runs, n, err := d.DecodeBlock(block)
	if err != nil {
		t.Fatal(err)
	}
	if runs[1].Values.N != 1 || string(runs[1].Flatten(0, n).Bytes(1)) != "a" || !runs[2].Flatten(0, n).IsNull(1) {
		t.Errorf("added columns: %+v", runs[1:])
	}
}
