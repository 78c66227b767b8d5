package order

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Partitioned is a row order in which each partition is contiguous and sorted.
type Partitioned struct {
	// Rows is the permutation, or nil if the input is already in this order.
	Rows []uint32
	// Partitions and Peers hold the first position of each partition and of each peer group,
	// followed by the row count.
	Partitions, Peers []uint32
}

// Partitioner orders rows for window functions. Unlike Sort, it groups the partitions by hashing
// and leaves them in order of first appearance. A partition that is already sorted costs one pass,
// and a later sort key is read only for ties. It is meant for inputs that fit in the CPU cache, and
// reuses its buffers between calls. The zero value is ready to use.
type Partitioner struct {
	ids, rows, tied            []uint32
	partitions, peers, scratch []uint32
	codes                      []uint64
	items                      []item
	key                        column.Vector
	table                      pairTable
	radix                      radixSorter
}

// Bytes returns the size of the buffers.
func (p *Partitioner) Bytes() int64 {
	positions := cap(p.ids) + cap(p.rows) + cap(p.tied) + cap(p.partitions) + cap(p.peers) + cap(p.scratch)
	return int64(4*positions+8*cap(p.codes)+16*(cap(p.items)+cap(p.radix.scratch)+cap(p.table.slots))) + p.key.MemoryBytes()
}

// Sort groups n > 0 rows by partitionBy and stably sorts each group by orderBy. The result is valid
// until the next call.
func (p *Partitioner) Sort(n int, partitionBy, orderBy []Key) Partitioned {
	p.ids = resize(p.ids, n)
	clear(p.ids)
	count := 1
	for _, k := range partitionBy {
		if k.Vec.AbortIfCanceled(); !k.Vec.Const {
			count = p.splitPartitions(k.Vec)
		}
	}
	p.groupRows(count)
	p.peers = append(p.peers[:0], p.partitions...)
	for _, k := range orderBy {
		if k.Vec.AbortIfCanceled(); !k.Vec.Const && len(p.peers) <= n {
			p.sortPeers(k)
		}
	}
	out := Partitioned{Partitions: p.partitions, Peers: p.peers}
	if !slices.IsSorted(p.rows) {
		out.Rows = p.rows
	}
	return out
}

// resize returns a slice of n undefined elements. It leaves room for a slightly larger next input.
func resize[T any](s []T, n int) []T {
	if cap(s) < n {
		return make([]T, n, n+n/8)
	}
	return s[:n]
}

// splitPartitions refines the partition IDs by the values of v and returns the number of IDs.
func (p *Partitioner) splitPartitions(v *column.Vector) int {
	p.codes = resize(p.codes, len(p.ids))
	if !codeDirectly(p.codes, v) {
		table, release := intern(p.codes, v)
		if release(); table == nil {
			rankByComparing(p.codes, v)
		}
	}
	if v.HasNulls() {
		for i := range p.codes {
			if v.Nulls.Get(i) {
				// Keep NULL distinct from a value with code 0 by complementing the row's partition
				// ID. A complemented ID never equals a real ID.
				p.codes[i], p.ids[i] = 0, ^p.ids[i]
			}
		}
	}
	return p.table.renumber(p.ids, p.codes)
}

// groupRows is a counting sort by partition ID.
func (p *Partitioner) groupRows(count int) {
	p.rows, p.partitions = resize(p.rows, len(p.ids)), resize(p.partitions, count+1)
	rows, next := p.rows, p.partitions[1:]
	clear(p.partitions)
	for _, id := range p.ids {
		next[id]++
	}
	sum := uint32(0)
	for id, n := range next {
		next[id] = sum
		sum += n
	}
	for i, id := range p.ids {
		rows[next[id]] = uint32(i)
		next[id]++
	}
}

// sortPeers sorts and splits each peer group by k.
func (p *Partitioner) sortPeers(k Key) {
	if k.Vec.HasNulls() {
		for i, row := range p.collectTies() {
			p.codes[i] = 0
			if k.Vec.Nulls.Get(int(row)) != k.NullsFirst {
				p.codes[i] = 1
			}
		}
		p.splitPeers()
	}
	kernel.Gather(k.Vec, p.collectTies(), &p.key)
	codes := p.codes
	p.radix.code(codes, &p.key)
	if k.Desc {
		for i, c := range codes {
			codes[i] = ^c
		}
	}
	for i := kernel.FirstSet(p.key.Nulls, 0); i >= 0; i = kernel.FirstSet(p.key.Nulls, i+1) {
		codes[i] = 0
	}
	p.splitPeers()
}

// collectTies returns the rows that tie with another row on all keys sorted so far, and therefore
// need the next sort key. It resizes p.codes to one entry per returned row.
func (p *Partitioner) collectTies() []uint32 {
	tied, from := resize(p.tied, len(p.rows))[:0], uint32(0)
	for _, to := range p.peers[1:] {
		if to-from > 1 {
			tied = append(tied, p.rows[from:to]...)
		}
		from = to
	}
	p.tied, p.codes = tied, resize(p.codes, len(tied))
	return tied
}

// splitPeers breaks ties with the next sort key: it sorts each group of tied rows by that key, and
// splits the group where the key changes. p.codes must hold the encoded key of each row that
// collectTies returned.
func (p *Partitioner) splitPeers() {
	out, codes, from := resize(p.scratch, len(p.rows)+1)[:0], p.codes, uint32(0)
	for _, to := range p.peers[1:] {
		out = append(out, from)
		if to-from > 1 {
			group := codes[:to-from]
			if !slices.IsSorted(group) {
				p.sortGroup(group, p.rows[from:to])
			}
			for i := 1; i < len(group); i++ {
				if group[i] != group[i-1] {
					out = append(out, from+uint32(i))
				}
			}
			codes = codes[len(group):]
		}
		from = to
	}
	p.peers, p.scratch = append(out, from), p.peers
}

// sortGroup stably sorts codes and rows together.
func (p *Partitioner) sortGroup(codes []uint64, rows []uint32) {
	descending := 1
	for descending < len(codes) && codes[descending] < codes[descending-1] {
		descending++
	}
	if descending == len(codes) {
		slices.Reverse(codes)
		slices.Reverse(rows)
		return
	}
	p.items = resize(p.items, len(codes))
	items := p.items
	for i, c := range codes {
		items[i] = item{c, rows[i]}
	}
	p.radix.sortValues(items)
	for i, it := range items {
		codes[i], rows[i] = it.val, it.row
	}
}

// pairTable is an open-addressing hash table that assigns a dense ID to each distinct pair of a
// window partition ID and an encoded column value. It subdivides the partitions by one more
// PARTITION BY column.
type pairTable struct{ slots []pairSlot }

type pairSlot struct {
	code   uint64
	id     uint32
	number uint32 // the pair's dense ID + 1, or 0 for an empty slot
}

// initialSlots keeps the load factor low for typical inputs, which avoids branch mispredictions.
const initialSlots = 1 << 13

// renumber replaces ids[i] by a dense ID of the pair (ids[i], codes[i]), in order of first
// appearance. It returns the number of distinct pairs.
func (t *pairTable) renumber(ids []uint32, codes []uint64) int {
	if t.slots == nil {
		t.slots = make([]pairSlot, initialSlots)
	}
	clear(t.slots)
	count := 0
	for i, c := range codes {
		s := findPair(t.slots, ids[i], c)
		if s.number != 0 {
			ids[i] = s.number - 1
			continue
		}
		*s = pairSlot{c, ids[i], uint32(count + 1)}
		ids[i] = uint32(count)
		if count++; 2*count > len(t.slots) {
			t.grow()
		}
	}
	return count
}

// findPair returns the slot of a pair, or the empty slot where it belongs.
func findPair(slots []pairSlot, id uint32, code uint64) *pairSlot {
	for at := kernel.HashWord(code ^ kernel.HashWord(uint64(id))); ; at++ {
		if s := &slots[at&uint64(len(slots)-1)]; s.code == code && s.id == id || s.number == 0 {
			return s
		}
	}
}

func (t *pairTable) grow() {
	slots := make([]pairSlot, 2*len(t.slots))
	for _, s := range t.slots {
		if s.number != 0 {
			*findPair(slots, s.id, s.code) = s
		}
	}
	t.slots = slots
}
