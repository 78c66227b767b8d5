package mutable

import (
	"math/rand/v2"
	"strconv"
	"strings"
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

func TestColumnKeepsDictionaryOfRepeatingIdentifiers(t *testing.T) {
	for padding, want := range map[int]bool{0: true, maxIdentifierBytes: false} {
		w, err := newColumnWriter(&schema.Field{Type: schema.Text}, storage{})
		if err != nil {
			t.Fatal(err)
		}
		r, v := rand.New(rand.NewPCG(1, 2)), column.New(schema.Text, segment.BlockRows)
		for range segment.BlockRows {
			v.AppendString(strings.Repeat("x", padding) + strconv.Itoa(r.IntN(500_000)))
		}
		w.take(&column.Encoded{N: v.N, Values: v}, 0, v.N, 0, make([]uint32, v.N))
		if got := w.state().allDictEncoded; got != want {
			t.Errorf("%d bytes of padding: dictionary-encoded is %t", padding, got)
		}
	}
}
