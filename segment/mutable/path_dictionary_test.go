package mutable

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

func TestCachedPathKeepsDictionaryOfRepeatingStrings(t *testing.T) {
	for distinct, want := range map[int]bool{500_000: true, 1 << 30: false} {
		r, p := rand.New(rand.NewPCG(1, 2)), &cachedPath{}
		for from := 0; from < 2*segment.BlockRows; from += extractRows {
			v := column.New(schema.Text, extractRows)
			for range extractRows {
				v.AppendString(strconv.Itoa(r.IntN(distinct)))
				p.types = append(p.types, segment.JSONString)
			}
			if err := p.append(segment.JSONString, v, from, len(p.types)); err != nil {
				t.Fatal(err)
			}
		}
		if got := p.writers[segment.JSONString].state().allDictEncoded; got != want {
			t.Errorf("%d distinct values: dictionary-encoded is %t", distinct, got)
		}
	}
}
