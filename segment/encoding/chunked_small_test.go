package encoding

import (
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestGatherFromManySmallChunks(t *testing.T) {
	values, got := column.New(schema.Text, 0), column.New(schema.Text, 0)
	for i := range 5000 {
		values.AppendString(strconv.Itoa(i))
	}
	buf, err := AppendChunked(nil, values, CodecZSTD, 64, func() {})
	if err != nil {
		t.Fatal(err)
	}
	c, err := NewChunked(buf, values.N)
	if err != nil {
		t.Fatal(err)
	}
	docs := []uint32{0, 1, 1, 700, 701, 4999}
	if err := c.Gather(docs, got); err != nil || len(c.entries) <= cacheSlots/8 {
		t.Fatalf("%d chunks: %v", len(c.entries), err)
	}
	for i, doc := range docs {
		if string(got.Bytes(i)) != strconv.Itoa(int(doc)) {
			t.Errorf("document %d: got %q", doc, got.Bytes(i))
		}
	}
}
