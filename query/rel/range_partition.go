package rel

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// rangePartition executes a plan.RangePartition. The bounds are the quantiles of the sample.
type rangePartition struct {
	rt            *queryRuntime
	input, sample operator
	ranges        int
	encoder       *SortKeyEncoder
	bounds        *rangeBounds // nil until the sample has been read
	numbers       *column.Vector
}

func (b *builder) rangePartition(n *plan.RangePartition) (_ operator, err error) {
	r := &rangePartition{rt: b.Runtime(), ranges: n.Ranges, numbers: column.New(schema.Int32, 0)}
	if r.input, err = b.Build(n.Input); err != nil {
		return nil, err
	}
	if r.sample, err = b.Build(n.Sample); err != nil {
		return nil, err
	}
	r.encoder, err = NewSortKeyEncoder(r.rt.Ctx, n.Keys)
	return r, err
}

func (r *rangePartition) Open() error {
	r.bounds = nil
	if err := r.sample.Open(); err != nil {
		return err
	}
	return r.input.Open()
}

func (r *rangePartition) Close() {
	r.sample.Close()
	r.input.Close()
}

func (r *rangePartition) Next() (*column.Batch, error) {
	if r.bounds == nil {
		if err := r.chooseBounds(); err != nil {
			return nil, nameOperator(err, "sort")
		}
	}
	b, err := r.input.Next()
	if err != nil || b == nil {
		return nil, err
	}
	if err := r.encoder.SetBatch(b); err != nil {
		return nil, err
	}
	r.numbers.Reset(schema.Int32)
	r.numbers.Resize(b.N)
	for i := range b.N {
		r.numbers.Int32s[i] = int32(r.bounds.find(r.encoder.Key(i)))
	}
	return &column.Batch{N: b.N, Cols: append(slices.Clip(b.Cols), r.numbers)}, nil
}

// chooseBounds reads the sample. The bounds must not depend on the order of its rows, which differs
// between servers.
func (r *rangePartition) chooseBounds() error {
	sample := newBuffer(r.rt, typesOf(plan.KeySampleColumns()))
	defer sample.Drop()
	if err := drain(r.rt, r.sample, func(b *column.Batch, _ bool) error { return sample.Add(b) }); err != nil {
		return err
	}
	keys, weights := sample.Batch.Cols[0], sample.Batch.Cols[1].Int64s
	var total, seen int64
	for _, w := range weights {
		total += w
	}
	var bounds [][]byte
	for _, i := range reduce.Order(sample.Batch, []reduce.SortKey{{Col: 0}}, -1) {
		seen += weights[i]
		for len(bounds) < r.ranges-1 && seen*int64(r.ranges) >= total*int64(len(bounds)+1) {
			bounds = append(bounds, bytes.Clone(keys.Bytes(int(i))))
		}
	}
	r.bounds = newRangeBounds(bounds)
	return nil
}

// rangeBounds finds the range of a sort key. It compares abbreviated keys without branches, because the
// processor would mispredict half of them.
type rangeBounds struct {
	keys   [][]byte // keys[i] is the largest key of range i
	prefix []byte   // the common prefix of keys
	words  []uint64 // the eight bytes that follow it in each key
}

func newRangeBounds(keys [][]byte) *rangeBounds {
	b := &rangeBounds{keys: keys}
	if len(keys) == 0 {
		return b
	}
	b.prefix = keys[0]
	for !bytes.HasPrefix(keys[len(keys)-1], b.prefix) {
		b.prefix = b.prefix[:len(b.prefix)-1]
	}
	for _, key := range keys {
		b.words = append(b.words, firstWord(key[len(b.prefix):]))
	}
	return b
}

// find returns the number of bounds that are smaller than key.
func (b *rangeBounds) find(key []byte) (n int) {
	rest, ok := bytes.CutPrefix(key, b.prefix)
	if !ok {
		n, _ = slices.BinarySearchFunc(b.keys, key, bytes.Compare)
		return n
	}
	word := firstWord(rest)
	for left := len(b.words); left > 0; left /= 2 {
		_, smaller := bits.Sub64(b.words[n+left/2], word, 0)
		n += int(smaller) * (left - left/2)
	}
	for n < len(b.words) && b.words[n] == word && bytes.Compare(b.keys[n], key) < 0 {
		n++
	}
	return n
}

func firstWord(key []byte) uint64 {
	var padded [8]byte
	copy(padded[:], key)
	return binary.BigEndian.Uint64(padded[:])
}

// SortKeyEncoder encodes the sort keys of rows so that bytes.Compare gives their order.
type SortKeyEncoder struct {
	ctx      *fn.Context
	keys     []plan.SortKey
	programs []*eval.Program
	values   []*column.Vector
	key      []byte
}

// NewSortKeyEncoder compiles keys, which must not contain subqueries or outer references.
func NewSortKeyEncoder(ctx *fn.Context, keys []plan.SortKey) (*SortKeyEncoder, error) {
	programs, err := eval.CompileAll(sortExprs(keys), nil)
	return &SortKeyEncoder{ctx: ctx, keys: keys, programs: programs}, err
}

// SetBatch evaluates the keys for the rows of b.
func (e *SortKeyEncoder) SetBatch(b *column.Batch) (err error) {
	e.values, err = evalAll(e.ctx, e.programs, b)
	return err
}

// Key returns the encoded key of a row of the batch. It is valid until the next call. A long key lacks its last
// columns, which cannot affect its range, because the sampled bounds are much shorter.
func (e *SortKeyEncoder) Key(row int) []byte {
	key := e.key[:0]
	for i, v := range e.values {
		if len(key) > fn.SmallBytes {
			break
		}
		key = kernel.AppendOrderKey(key, v, row, e.keys[i].Desc, e.keys[i].NullsFirst)
	}
	e.key = key
	return key
}

func sortExprs(keys []plan.SortKey) []plan.Expr {
	exprs := make([]plan.Expr, len(keys))
	for i, k := range keys {
		exprs[i] = k.Expr
	}
	return exprs
}
