package exchange

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// BenchmarkGroupKeys measures the alternatives to sending string keys as they are (see DESIGN.md). An operation
// handles the 2^18 rows of one sender, and leaves out the network.
//
//   - strings: partition, encode, decode and group the keys, as an exchange does.
//   - codes: the same with a dictionary that the sender already has, which is the best case.
//   - built-codes: the same with a dictionary that the sender must build, as a stage would.
//   - rehash: the work that hashes in the message would save the receiver.
//   - sent-hashes: the work that they would add.
func BenchmarkGroupKeys(b *testing.B) {
	const rows = 1 << 18
	for _, shape := range []struct{ width, repeats int }{{12, 1}, {36, 1}, {36, 4}, {36, 64}} {
		var keys []*column.Vector
		for i, x := range rand.New(rand.NewPCG(1, 2)).Perm(rows) {
			if i%maxBatchRows == 0 {
				keys = append(keys, column.New(schema.Text, maxBatchRows))
			}
			keys[len(keys)-1].AppendString(fmt.Sprintf("%0*d", shape.width, x/shape.repeats))
		}
		run := func(name string, f func(*keyShuffle)) {
			b.Run(fmt.Sprintf("width=%d/repeats=%d/%s", shape.width, shape.repeats, name), func(b *testing.B) {
				s, start := &keyShuffle{b: b}, testutil.CPUTime()
				for b.Loop() {
					s.groups = kernel.NewRowTable([]schema.Type{schema.Text})
					f(s)
				}
				b.ReportMetric(float64(testutil.CPUTime()-start)/float64(b.N*rows), "cpu-ns/row")
				b.ReportMetric(float64(s.bytes)/float64(b.N*rows), "B/row")
			})
		}
		dictionary, codes := buildDictionary(keys)
		hashes := column.New(schema.Int64, maxBatchRows)
		for i := range maxBatchRows {
			hashes.Append(column.IntValue(schema.Int64, int64(kernel.StableHashValue(keys[0], i))))
		}
		run("strings", func(s *keyShuffle) {
			for _, v := range keys {
				s.sendStrings(v, s.ids[:])
			}
		})
		run("codes", func(s *keyShuffle) { s.sendCodes(dictionary, codes) })
		run("built-codes", func(s *keyShuffle) { s.sendCodes(buildDictionary(keys)) })
		run("rehash", func(s *keyShuffle) {
			for range keys {
				kernel.HashRows(s.hashes[:], keys[0], 0) // decoding has left the batch in the CPU cache
			}
		})
		run("sent-hashes", func(s *keyShuffle) {
			for range keys {
				s.transfer(hashes)
			}
		})
	}
}

func buildDictionary(keys []*column.Vector) (dictionary *column.Vector, codes []*column.Vector) {
	table, ids := kernel.NewRowTable([]schema.Type{schema.Text}), make([]uint32, maxBatchRows)
	for _, v := range keys {
		table.Number([]*column.Vector{v}, ids)
		c := &column.Vector{Type: schema.Int32, N: v.N, Int32s: make([]int32, v.N)}
		for i, id := range ids {
			c.Int32s[i] = int32(id)
		}
		codes = append(codes, c)
	}
	return table.Rows()[0], codes
}

// keyShuffle models a sender and a receiver of batches with maxBatchRows keys.
type keyShuffle struct {
	b       *testing.B
	groups  *kernel.RowTable
	hashes  [maxBatchRows]uint64
	ids     [maxBatchRows]uint32
	pos     []uint32
	waiting column.Vector
	bytes   int
}

// transfer copies v to the buffer of a receiver, and encodes and decodes it.
func (s *keyShuffle) transfer(v *column.Vector) []*column.Vector {
	for len(s.pos) < v.N {
		s.pos = append(s.pos, uint32(len(s.pos)))
	}
	s.waiting.Reset(v.Type)
	kernel.AppendRows(&s.waiting, v, s.pos)
	raw, err := batchcodec.Encode(&column.Batch{N: v.N, Cols: []*column.Vector{&s.waiting}})
	if err != nil {
		s.b.Fatal(err)
	}
	received, err := batchcodec.Decode(raw)
	if err != nil {
		s.b.Fatal(err)
	}
	s.bytes += len(raw)
	return received.Cols
}

func (s *keyShuffle) sendStrings(v *column.Vector, groups []uint32) {
	kernel.StableHashRows(s.hashes[:], v)
	s.groups.Number(s.transfer(v), groups)
}

// sendCodes looks up each value of the dictionary, because the codes of different senders are unrelated.
func (s *keyShuffle) sendCodes(dictionary *column.Vector, codes []*column.Vector) {
	groups := make([]uint32, dictionary.N)
	for from := 0; from < dictionary.N; from += maxBatchRows {
		s.sendStrings(dictionary.Slice(from, from+maxBatchRows), groups[from:from+maxBatchRows])
	}
	for _, v := range codes {
		for i, code := range s.transfer(v)[0].Int32s {
			s.ids[i] = groups[code]
		}
	}
}
