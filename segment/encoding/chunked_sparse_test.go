package encoding

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestGatherFromSmallChunks(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, c := range []struct{ oneIn, maxLen, target int }{{1, 256, 4096}, {3, 3, 4}, {20, 400, 1024}, {500, 256, 0}} {
		v := column.New(schema.Text, 0)
		for i := range 20_000 {
			n := 0
			if r.IntN(c.oneIn) == 0 {
				n = r.IntN(c.maxLen)
			}
			v.AppendBytes(bytes.Repeat([]byte{byte(i)}, n))
		}
		buf, err := AppendChunked(nil, v, CodecLZ4, c.target, func() {})
		if err != nil {
			t.Fatal(err)
		}
		chunks, err := NewChunked(buf, v.N)
		if err != nil || !chunks.bypassesCache(0) {
			t.Fatalf("%v: the chunks are cached or invalid: %v", c, err)
		}
		for _, gap := range []int{2, 20, 3000} {
			var docs []uint32
			for doc := 0; doc < v.N; doc += r.IntN(gap) {
				docs = append(docs, uint32(doc))
			}
			got := column.New(schema.Text, 0)
			if err := chunks.Gather(docs, got); err != nil {
				t.Fatal(err)
			}
			for i, doc := range docs {
				if !bytes.Equal(got.Bytes(i), v.Bytes(int(doc))) {
					t.Fatalf("%v: wrong value in row %d", c, doc)
				}
			}
		}
	}
}
