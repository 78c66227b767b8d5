package rowblock

import (
	"bytes"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestRemainderDigestOfWideRows(t *testing.T) {
	const rows, width = 200, 20_000
	v := column.New(schema.Text, rows)
	for i := range rows {
		v.AppendString(strings.Repeat("x", width-i))
	}
	all := &column.Batch{N: rows, Cols: []*column.Vector{v, column.NewConst(column.Value{Type: schema.Text, B: []byte("c")}, rows)}}
	sum := func(step int) []byte {
		var d RemainderDigest
		for from := 0; from < rows; from += step {
			d.Add(all.Slice(from, min(from+step, rows)), func(i int) uint64 { return uint64(1000 * (from + i)) })
			if held := len(d.rows.Cols[0].Data); held > remainderBatchBytes+width {
				t.Fatalf("the digest holds %d bytes", held)
			}
		}
		return d.Sum()
	}
	want := sum(rows)
	all.Cols[1] = all.Cols[1].Flatten()
	for _, step := range []int{1, 7, 64} {
		if !bytes.Equal(sum(step), want) {
			t.Errorf("adding %d rows at a time changes the digest", step)
		}
	}
}
