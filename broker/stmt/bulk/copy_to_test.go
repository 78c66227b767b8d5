package bulk

import (
	"bytes"
	"testing"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestWideRowIsChargedAndNotKept(t *testing.T) {
	ctx := &fn.Context{}
	ctx.Styles.EscapedBytea = true
	for _, typ := range []schema.Type{schema.Text, schema.Bytea} {
		for _, c := range []byte{'a', '"', '\\', '\n', 1} {
			scalar := column.New(typ, 1)
			scalar.Append(column.BytesValue(typ, bytes.Repeat([]byte{c}, 2<<20)))
			for _, v := range []*column.Vector{scalar, column.NewConst(column.Value{Type: typ.AsList(), List: scalar}, 1)} {
				b := &column.Batch{N: 1, Cols: []*column.Vector{v}}
				w := NewCopyWriter(&Options{Delimiter: '\t'}, ctx, make([]plan.OutCol, 1))
				size, charged := len(w.AppendRow(nil, b, 0)), stmt.EncodingBytes(b, 0, true)
				if charged < 2*int64(size) || cap(w.field) > 0 {
					t.Errorf("%v of %q: a line of %d bytes is charged %d, and the writer keeps %d", v.Type, c, size, charged, cap(w.field))
				}
			}
		}
	}
}
