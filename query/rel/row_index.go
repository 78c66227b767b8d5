package rel

import (
	"cmp"
	"slices"
	"sort"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// rowIndex holds the input of a plan.Materialize, sorted by its index key: the hash of Keys, and then Order. Unlike a
// hash table, sorted blocks can be searched by a range, and a search of spilled rows reads only a few of them.
type rowIndex struct {
	rt     *queryRuntime
	input  operator // nil once it has been read
	err    error    // the result of reading it
	width  int      // number of columns that precede the index key
	blocks []indexBlock
	last   *buffer // the index key of each block's last row
	held   int64
	file   *rowFile
}

// indexBlock has consecutive rows of a rowIndex.
type indexBlock struct {
	rows   *column.Batch // nil if the block has been spilled
	offset int64         // position in the spill file
}

// keyRange selects rows of a rowIndex.
type keyRange struct {
	all       bool // select every row, and ignore the other fields
	hash      int64
	low, high *column.Vector // inclusive bounds with one row each, or nil
}

// locate returns -1, 0 or 1 if row i of an index key is before, within or after the range.
func (r *keyRange) locate(key []*column.Vector, i int) int {
	switch {
	case r.all || len(key) == 0:
		return 0
	case key[0].Int64s[i] != r.hash || r.low == nil && r.high == nil:
		return cmp.Compare(key[0].Int64s[i], r.hash)
	case key[1].IsNull(i) || r.high != nil && kernel.CompareRows(key[1], i, r.high, 0) > 0:
		return 1
	case r.low != nil && kernel.CompareRows(key[1], i, r.low, 0) < 0:
		return -1
	}
	return 0
}

func newRowIndex(b *builder, n *plan.Materialize) (_ *rowIndex, err error) {
	types := typesOf(n.Columns())
	x := &rowIndex{rt: b.Runtime(), width: len(types)}
	if x.input, err = b.Build(n.Input); err != nil {
		return nil, err
	}
	if len(n.Keys) > 0 || n.Order != nil {
		keyed, order := &withIndexKey{operator: x.input, rt: x.rt}, []reduce.SortKey{{Col: x.width}}
		if keyed.keys, err = b.CompileAll(n.Keys); err != nil {
			return nil, err
		}
		if keyed.order, err = b.Compile(n.Order); err != nil {
			return nil, err
		}
		if types = append(types, schema.Int64); n.Order != nil {
			types, order = append(types, n.Order.Type()), append(order, reduce.SortKey{Col: x.width + 1})
		}
		x.input = &sorter{rt: x.rt, input: keyed, limit: -1, types: types, width: len(types), order: order}
	}
	x.last = newBuffer(x.rt, types[x.width:])
	return x, nil
}

// load reads the input, unless it already has.
func (x *rowIndex) load() error {
	if in := x.input; in != nil {
		x.input = nil
		x.err = resource.Abortable(func() error {
			defer in.Close()
			if err := in.Open(); err != nil {
				return err
			}
			return drain(x.rt, in, func(b *column.Batch, _ bool) error { return x.add(b) })
		})
	}
	return x.err
}

// spilledBlockBytes is small, because each search decodes a whole block.
const spilledBlockBytes = 16 << 10

// add appends rows that are sorted after all earlier ones.
func (x *rowIndex) add(b *column.Batch) (err error) {
	// Spill early, because the operators of the subplan need memory for each outer row.
	if x.file == nil && x.rt.CanSpill() && x.rt.Mem.UnderPressure(x.held+batchBytes(b)) {
		if x.file, err = x.rt.NewRowFile("subquery", vectorTypes(b.Cols)); err != nil {
			return err
		}
	}
	blocks := batchScan{Batch: b}
	if x.file != nil {
		blocks.MaxBytes = spilledBlockBytes
	}
	for rows := blocks.Next(); rows != nil && err == nil; rows = blocks.Next() {
		err = x.addBlock(rows)
	}
	return err
}

func (x *rowIndex) addBlock(rows *column.Batch) error {
	key := column.Batch{N: rows.N, Cols: rows.Cols[x.width:]}
	if err := x.last.Add(key.Slice(rows.N-1, rows.N)); err != nil {
		return err
	}
	if x.file != nil {
		x.blocks = append(x.blocks, indexBlock{offset: x.file.file.Size()})
		if err := x.file.Add(rows); err != nil {
			return err
		}
		return x.file.Flush()
	}
	block := newBuffer(x.rt, vectorTypes(rows.Cols))
	err := block.Add(rows)
	x.blocks, x.held = append(x.blocks, indexBlock{rows: block.Batch}), x.held+block.Held
	return err
}

// firstBlock returns the number of the first block that does not end before r.
func (x *rowIndex) firstBlock(r *keyRange) int {
	return sort.Search(len(x.blocks), func(i int) bool { return r.locate(x.last.Batch.Cols, i) >= 0 })
}

// read returns the rows of a block that are within r, or nil. more is true if the next block may have such rows too.
func (x *rowIndex) read(block int, r *keyRange) (_ *column.Batch, more bool, err error) {
	b := x.blocks[block].rows
	if b == nil {
		reader := rowReader{f: x.file, at: x.blocks[block].offset}
		if b, err = reader.next(); err != nil {
			return nil, false, err
		}
	}
	rows, key := column.Batch{N: b.N, Cols: b.Cols[:x.width]}, b.Cols[x.width:]
	from := sort.Search(b.N, func(i int) bool { return r.locate(key, i) >= 0 })
	to := sort.Search(b.N, func(i int) bool { return r.locate(key, i) > 0 })
	if from >= to {
		return nil, false, nil
	}
	return rows.Slice(from, to), to == b.N, nil
}

// withIndexKey appends the columns of the index key to the rows of an operator.
type withIndexKey struct {
	operator
	rt     *queryRuntime
	keys   []*eval.Program
	order  *eval.Program // may be nil
	hashes column.Vector
}

func (k *withIndexKey) Next() (*column.Batch, error) {
	b, err := k.operator.Next()
	if err != nil || b == nil {
		return nil, err
	}
	keys, err := evalAll(k.rt.Ctx, k.keys, b)
	if err != nil {
		return nil, err
	}
	k.hashes.Reset(schema.Int64)
	k.hashes.Resize(b.N)
	for i, h := range hashRows(keys, b.N) {
		k.hashes.Int64s[i] = int64(h)
	}
	out := &column.Batch{N: b.N, Cols: append(slices.Clip(b.Cols), &k.hashes)}
	if k.order != nil {
		order, err := k.order.Eval(k.rt.Ctx, b, nil)
		if err != nil {
			return nil, err
		}
		out.Cols = append(out.Cols, order)
	}
	return out, nil
}

func hashRows(keys []*column.Vector, rows int) []uint64 {
	hashes := make([]uint64, rows)
	for _, v := range keys {
		kernel.HashRows(hashes, v, 0)
	}
	return hashes
}
