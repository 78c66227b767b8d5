package group

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// tableKind selects the data structure that maps group keys to groups.
type tableKind uint8

const (
	// tableSingle is used without GROUP BY. All rows belong to group 0.
	tableSingle tableKind = iota
	// tableDense is an array with a slot for every combination of key codes, indexed in mixed
	// radix.
	tableDense
	// tableSlots is like tableDense, but every slot is a preallocated group. Empty groups are
	// dropped on output.
	tableSlots
	// tableDirect is an array that is indexed directly by the key. It is either a growing array for
	// the code of a single key, or a fixed array for a bit-packed key of few bits (see planDirect).
	tableDirect
	// tablePacked is a hash table for keys whose codes fit in one 64-bit word.
	tablePacked
	// tableWide is a hash table for keys that need several 64-bit words.
	tableWide
)

func (k tableKind) String() string {
	return [...]string{"aggregate", "dense group-by", "dense group-by", "direct group-by", "hash group-by", "wide hash group-by"}[k]
}

// maxDense bounds the slots of a dense table.
const maxDense = 1 << 20

// tablePlan is the layout of the group tables of all workers.
type tablePlan struct {
	kind    tableKind
	keys    []*Key
	size    int      // length of the slot array of a tableDense or tableSlots
	strides []uint64 // a row's slot is the sum of each key's code times its stride
	// packedSlots is the length of the array if packed keys are used directly as array indexes (see
	// planDirect), and otherwise 0.
	packedSlots int
	// A tableSlots needs per-group row counts to detect empty groups. rowsFrom is the index of an
	// aggregate that already counts the rows, or -1 if the table must count them itself.
	rowsFrom int
	// A packed key consists of width 64-bit words. For each GROUP BY key, fields holds the position
	// of its code and nullBits holds the position of its NULL bit. order is the order in which the
	// keys are packed.
	width            int
	fields, nullBits []field
	order            []int
}

// isDense reports whether the table has a slot for every combination of keys.
func (p *tablePlan) isDense() bool { return p.kind == tableDense || p.kind == tableSlots }

// planTable preallocates a group for every key combination (tableSlots) if there are at most
// maxSlots combinations and at least rowsPerSlot expected rows for each. planLarge may also do so
// for larger tables.
const (
	maxSlots    = 1 << 17
	rowsPerSlot = 4
)

// planTable chooses the layout of the group table from the keys and the estimated number of input
// rows.
func planTable(keys []*Key, rows float64) *tablePlan {
	p := &tablePlan{keys: keys, rowsFrom: -1, width: 1}
	if len(keys) == 0 {
		return p
	}
	if p.planDense(rows) {
		p.kind = tableDense
		if p.size <= maxSlots && rows >= rowsPerSlot*float64(p.size) {
			p.kind = tableSlots
		}
		return p
	}
	return planGrowingTable(keys)
}

// planGrowingTable returns a layout whose size depends only on the groups that it holds.
func planGrowingTable(keys []*Key) *tablePlan {
	p := &tablePlan{keys: keys, rowsFrom: -1, width: 1}
	p.planFields()
	switch {
	case len(keys) == 1 && keys[0].kind == keyLazy:
		p.kind = tableDirect
	case p.width == 1:
		p.kind = tablePacked
	default:
		p.kind = tableWide
	}
	return p
}

func (p *tablePlan) planDense(rows float64) bool {
	size := 1
	for _, k := range p.keys {
		if k.kind != keyShared {
			return false
		}
		p.strides = append(p.strides, uint64(size))
		size *= k.dict.Size()
		if size > maxDense || size > 1<<14 && float64(size) > 8*rows {
			return false
		}
	}
	p.size = size
	return true
}

// groupTable maps keys to dense group indexes for one worker.
type groupTable struct {
	p    *tablePlan
	keys []*keyReader
	n    int // number of groups
	gids []uint32
	// frozen is set once there are enough groups for the LIMIT. Rows with new keys then go to an
	// extra group at index n, which is discarded.
	frozen bool
	// runs is true if each group's rows are consecutive, so no lookup is needed.
	runs bool
	// words holds the packed keys of all groups.
	words []uint64

	rows   []uint32 // for tableSlots: row count per group, to detect empty groups
	slots  []uint32 // for tableDense and tableDirect: 1 + group, or 0 if empty
	index  []uint32 // reusable buffer for the slot index of each row of a chunk
	hash   wordTable
	wide   wideTable
	packed []uint64    // reusable buffer for the packed keys of a chunk
	hashes []uint64    // reusable buffer for the key hashes of a chunk
	steps  []denseStep // one per key; they compute the slot index for tableDense and tableSlots
}

// denseStep computes one GROUP BY key's contribution to a row's slot index in an array-based group
// table: the key's code times its stride. It looks up that product by dictionary ID in table, or
// multiplies directly (linear) if every code is its dictionary ID plus one.
type denseStep struct {
	table  []uint32
	linear bool
	stride uint32
	// cold is true until apply has prefetched table into the CPU cache. touched receives the loaded
	// values, so that the compiler cannot remove the loads.
	cold    bool
	touched uint32
}

func newGroupTable(p *tablePlan, r *scan.Reader) *groupTable {
	t := &groupTable{p: p}
	for _, k := range p.keys {
		t.keys = append(t.keys, newKeyReader(k, r))
	}
	switch p.kind {
	case tableSingle:
		t.n = 1
		return t
	case tableSlots:
		t.steps = make([]denseStep, len(p.keys))
		t.index, t.rows = r.Buf.Uint32s(scan.ChunkRows), r.Buf.Uint32s(p.size)
		clear(t.rows)
		t.n = p.size
		return t
	case tableDense:
		t.steps = make([]denseStep, len(p.keys))
		t.slots, t.index = r.Buf.Uint32s(p.size), r.Buf.Uint32s(scan.ChunkRows)
		clear(t.slots)
	case tablePacked:
		t.hash.init()
	case tableWide:
		t.wide.init()
		t.hashes = r.Buf.Uint64s(scan.ChunkRows)
	}
	t.gids = r.Buf.Uint32s(scan.ChunkRows)
	return t
}

func (t *groupTable) bytes() int64 {
	n := int64(cap(t.slots)+cap(t.rows))*4 + int64(cap(t.words))*8 + t.hash.bytes() + t.wide.bytes()
	for _, k := range t.keys {
		if k.k.kind == keyLazy {
			n += k.dict.Bytes() + k.tableBytes()
		}
	}
	return n
}

// open switches to another segment.
func (t *groupTable) open(seg *scan.Segment) {
	for i, k := range t.keys {
		k.open(seg)
		if t.steps != nil && k.k.kind == keyShared {
			t.steps[i].open(k, uint32(t.p.strides[i]))
		}
	}
}

func (s *denseStep) open(k *keyReader, stride uint32) {
	s.stride, s.linear = stride, k.ascends()
	s.cold = !s.linear && stride == 1
	if s.linear {
		return
	}
	if stride == 1 {
		s.table = k.table
		return
	}
	s.table = make([]uint32, 0, len(k.table))
	for _, c := range k.table {
		s.table = append(s.table, c*stride)
	}
}

// apply computes this key's contribution to each row's slot index from the dictionary IDs in ids.
// It overwrites index if first is set, and adds to it otherwise.
func (s *denseStep) apply(index, ids []uint32, first bool) {
	// If the rows will touch most cache lines, a sequential prefetch is several times faster than
	// random misses.
	const line = 16
	if s.cold && len(ids)*line*2 >= len(s.table) {
		s.cold = false
		for i := 0; i < len(s.table); i += line {
			s.touched += s.table[i]
		}
	}
	switch {
	case s.linear && first:
		kernel.SetScaled(index, ids, s.stride, s.stride)
	case s.linear:
		kernel.AddScaled(index, ids, s.stride, s.stride)
	case first:
		kernel.SetTable(index, ids, s.table)
	default:
		kernel.AddTable(index, ids, s.table)
	}
}

// groups returns the group index of each row of the chunk, creating groups as needed. It returns
// nil if there is no GROUP BY, so that all rows belong to one group.
func (t *groupTable) groups(c *scan.Chunk) ([]uint32, error) {
	switch t.p.kind {
	case tableSingle:
		return nil, nil
	case tableSlots:
		index, err := t.slotIndex(c)
		if err == nil && t.p.rowsFrom < 0 {
			kernel.CountRows(t.rows, index)
		}
		return index, err
	case tableDense:
		t.denseGroups(c)
		return t.gids[:c.N], nil
	}
	for _, k := range t.keys {
		if err := k.read(c); err != nil {
			return nil, err
		}
	}
	t.find(t.packKeys(c.N))
	return t.gids[:c.N], nil
}

// slotIndex returns the slot of each row in a tableSlots. Its keys have dictionaries, unless the only key is a keyNumber.
func (t *groupTable) slotIndex(c *scan.Chunk) ([]uint32, error) {
	k := t.keys[0]
	if k.k.kind != keyNumber {
		return t.denseIndex(c), nil
	}
	if err := k.read(c); err != nil {
		return nil, err
	}
	index := t.index[:c.N]
	for i, code := range k.codes[:c.N] {
		index[i] = uint32(code)
	}
	return index, nil
}

// denseIndex returns the mixed-radix slot of each row.
func (t *groupTable) denseIndex(c *scan.Chunk) []uint32 {
	index := t.index[:c.N]
	for i, k := range t.keys {
		if k.isConst() {
			addAll(index, t.steps[i].table[0], i == 0)
			continue
		}
		t.steps[i].apply(index, k.ids(c), i == 0)
	}
	return index
}

func (t *groupTable) denseGroups(c *scan.Chunk) {
	index, gids := t.denseIndex(c), t.gids[:c.N]
	for i, at := range index {
		g := t.slots[at]
		if g == 0 {
			g = t.addDense(at)
		}
		gids[i] = g - 1
	}
}

func addAll(index []uint32, x uint32, first bool) {
	for i := range index {
		if first {
			index[i] = x
		} else {
			index[i] += x
		}
	}
}

// addDense creates the group for a slot and returns its index plus one.
func (t *groupTable) addDense(at uint32) uint32 {
	t.slots[at] = t.add(uint64(at)) + 1
	return t.slots[at]
}

// add creates a group with the given packed key.
func (t *groupTable) add(row ...uint64) uint32 {
	t.words = push(t.words, row...)
	t.n++
	return uint32(t.n - 1)
}

// absorb inserts the keys of o and returns their group indexes in t. It calls reserve before each
// batch of insertions.
func (t *groupTable) absorb(o *groupTable, reserve func(groups int) error) ([]uint32, error) {
	out := make([]uint32, 0, o.n)
	switch t.p.kind {
	case tableSingle:
		return append(out, 0), nil
	case tableSlots:
		for g, n := range o.rows {
			t.rows[g] += n
			out = append(out, uint32(g))
		}
		return out, nil
	}
	maps := make([][]uint32, len(t.keys))
	for k := range t.keys {
		var err error
		if maps[k], err = t.keys[k].translate(o.keys[k], reserve); err != nil {
			return nil, err
		}
	}
	width := t.p.width
	for from := 0; from < o.n; from += scan.ChunkRows {
		n := min(scan.ChunkRows, o.n-from)
		if err := reserve(n); err != nil {
			return nil, err
		}
		t.find(t.translated(o.words[from*width:(from+n)*width], maps))
		out = append(out, t.gids[:n]...)
	}
	return out, nil
}

// translated re-encodes another table's packed keys. maps holds one code translation per key, or
// nil if none is needed.
func (t *groupTable) translated(rows []uint64, maps [][]uint32) []uint64 {
	own := rows
	for k, m := range maps {
		if m == nil {
			continue
		}
		if &own[0] == &rows[0] {
			own = t.scratch(len(rows) / t.p.width)
			copy(own, rows)
		}
		f := t.p.fields[k]
		for at := f.word; at < len(own); at += t.p.width {
			own[at] = own[at]&^(f.mask<<f.shift) | uint64(m[own[at]>>f.shift&f.mask])<<f.shift
		}
	}
	return own
}

// translate returns a mapping from the key codes of o to those of kr, for merging their group
// tables. It returns nil unless the key is a keyLazy, because other encodings use the same codes in
// all tables.
func (kr *keyReader) translate(o *keyReader, reserve func(values int) error) ([]uint32, error) {
	if kr.k.kind != keyLazy {
		return nil, nil
	}
	out := make([]uint32, o.dict.Size())
	for i := range o.dict.Values.N {
		if i%scan.ChunkRows == 0 {
			if err := reserve(min(scan.ChunkRows, o.dict.Values.N-i)); err != nil {
				return nil, err
			}
		}
		out[i+1] = kr.dict.Code(o.dict.Values, i)
	}
	return out, nil
}

// live returns the groups that have rows, ascending; nil means all.
func (t *groupTable) live() []uint32 {
	if t.p.kind != tableSlots {
		return nil
	}
	out := make([]uint32, 0, len(t.rows))
	for g, n := range t.rows {
		if n > 0 {
			out = append(out, uint32(g))
		}
	}
	if len(out) == t.n {
		return nil
	}
	return out
}

// onlyLive removes from the output batch b the preallocated groups that received no rows. Row i of
// b holds group from+i.
func (t *groupTable) onlyLive(b *column.Batch, from int) *column.Batch {
	if t.p.kind != tableSlots {
		return b
	}
	rows := make([]uint32, 0, b.N)
	for i, n := range t.rows[from : from+b.N] {
		if n > 0 {
			rows = append(rows, uint32(i))
		}
	}
	if len(rows) == b.N {
		return b
	}
	out := &column.Batch{N: len(rows)}
	for _, v := range b.Cols {
		dst := &column.Vector{}
		kernel.Gather(v, rows, dst)
		out.Cols = append(out.Cols, dst)
	}
	return out
}
