package exchange

import (
	"bytes"
	"math/rand/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
)

// maxSampleKeyBytes bounds the size of a sample. A truncated key is still a valid bound of a range.
const maxSampleKeyBytes = 128

// keySampler draws the sample of a plan.KeySample from an input of unknown size. It takes one row in
// stride. Whenever the sample is full, it drops every other key and doubles the stride.
type keySampler struct {
	encoder *rel.SortKeyEncoder
	random  *rand.Rand
	keys    [][]byte
	stride  int
	skip    int // rows before the next one to take
}

func newKeySampler(ctx *fn.Context, keys []plan.SortKey) (*keySampler, error) {
	encoder, err := rel.NewSortKeyEncoder(ctx, keys)
	return &keySampler{encoder: encoder, random: rand.New(rand.NewPCG(1, 1)), stride: 1}, err
}

func (s *keySampler) add(b *column.Batch) error {
	if s.skip < b.N {
		if err := s.encoder.SetBatch(b); err != nil {
			return err
		}
	}
	// The gaps are random, because periodic data could have the same key at every fixed distance.
	for ; s.skip < b.N; s.skip += 1 + s.random.IntN(2*s.stride-1) {
		key := s.encoder.Key(s.skip)
		s.keys = append(s.keys, bytes.Clone(key[:min(len(key), maxSampleKeyBytes)]))
		if len(s.keys) == plan.KeySampleRows {
			s.halve()
		}
	}
	s.skip -= b.N
	return nil
}

func (s *keySampler) halve() {
	n := len(s.keys) / 2
	for i := range n {
		s.keys[i] = s.keys[2*i+s.random.IntN(2)]
	}
	s.keys, s.stride = s.keys[:n], 2*s.stride
}

// batch returns the sample, with plan.KeySampleColumns.
func (s *keySampler) batch() *column.Batch {
	keys, weights := column.New(schema.Bytea, len(s.keys)), column.New(schema.Int64, len(s.keys))
	for _, key := range s.keys {
		keys.Append(column.Value{Type: schema.Bytea, B: key})
		weights.Append(column.IntValue(schema.Int64, int64(s.stride)))
	}
	return &column.Batch{N: len(s.keys), Cols: []*column.Vector{keys, weights}}
}
