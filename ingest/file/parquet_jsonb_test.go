package file

import (
	"encoding/binary"
	"errors"
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestParquetChargesJSONB(t *testing.T) {
	doc := []byte(`{"":0`)
	for i := range 40_000 {
		doc = fmt.Appendf(doc, `,"%x":0`, i)
	}
	doc = append(doc, '}')
	page := append(binary.LittleEndian.AppendUint32(nil, uint32(len(doc))), doc...)
	text := encodeThrift(1, 6, 3, 0, 4, "j", 6, 0) // a required BYTE_ARRAY in UTF-8
	data := buildParquet(1, []thriftValue{groupElement("root", 1), text}, testChunk{values: 1, pages: plainPage(1, len(page), page)})
	in := Input{Path: writeTemp(t, "keys.parquet", data), Format: Parquet, Bytes: int64(len(data))}
	for size, want := range map[int64]error{1 << 20: resource.ErrScopeEvicted, 16 << 20: nil} {
		pool := resource.NewPool(size)
		ctx, cancel := pool.WithScope(t.Context(), "")
		defer cancel()
		r, err := Open(ctx, in, &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "j", Type: schema.JSONB}}}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		if _, err := r.Next(ctx); !errors.Is(err, want) || pool.Used() != 0 {
			t.Errorf("a pool of %d bytes: got %v, and %d bytes are still reserved", size, err, pool.Used())
		}
	}
}
