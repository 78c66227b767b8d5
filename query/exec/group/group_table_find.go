package group

import (
	"github.com/alluviumdb/alluvium/query/exec/scan"
)

// find fills gids with the groups of the packed keys in rows, creating missing groups.
func (t *groupTable) find(rows []uint64) {
	if t.runs {
		t.findRuns(rows)
		return
	}
	switch t.p.kind {
	case tableDense:
		t.findDense(rows)
	case tableDirect:
		t.findDirect(rows)
	case tablePacked:
		t.findPacked(rows)
	case tableWide:
		t.findWide(rows)
	}
}

func (t *groupTable) findDense(rows []uint64) {
	for i, at := range rows {
		g := t.slots[at]
		if g == 0 {
			g = t.addDense(uint32(at))
		}
		t.gids[i] = g - 1
	}
}

// directSlots returns the number of slots that a tableDirect needs for the codes assigned so far.
func (t *groupTable) directSlots() int {
	if t.p.packedSlots > 0 {
		return t.p.packedSlots
	}
	return t.keys[0].dict.Size()
}

func (t *groupTable) findDirect(rows []uint64) {
	if size := t.directSlots(); size > len(t.slots) {
		grown := make([]uint32, max(size, 2*len(t.slots)))
		copy(grown, t.slots)
		t.slots = grown
	}
	for i, code := range rows {
		g := t.slots[code]
		if g == 0 && t.frozen {
			t.gids[i] = uint32(t.n)
			continue
		}
		if g == 0 {
			g = t.add(code) + 1
			t.slots[code] = g
		}
		t.gids[i] = g - 1
	}
}

// findPacked probes the home slots of all rows in one pass and then resolves misses individually.
func (t *groupTable) findPacked(rows []uint64) {
	gids := t.gids[:len(rows)]
	t.hash.probe(rows, gids)
	for i, g := range gids {
		if g != 0 {
			gids[i] = g - 1
			continue
		}
		w := rows[i]
		slot := t.hash.slot(w)
		if slot.gid == 0 && t.frozen {
			gids[i] = uint32(t.n)
			continue
		}
		if slot.gid == 0 {
			gids[i] = t.add(w)
			t.hash.insert(slot, w, gids[i])
			continue
		}
		gids[i] = slot.gid - 1
	}
}

// cachedGroups is the number of groups up to which a hash table fits in the CPU cache. Only larger
// tables benefit from multi-pass probing, which overlaps cache misses.
const cachedGroups = 1024

// findWide finds or creates the group of each row for keys of several 64-bit words.
func (t *groupTable) findWide(rows []uint64) {
	width := t.p.width
	gids := t.gids[:len(rows)/width]
	if width == 2 && t.n <= cachedGroups {
		n := t.wide.findPairs(rows, t.words, gids)
		rows, gids = rows[2*n:], gids[n:]
	}
	hashes := t.hashes[:len(gids)]
	hashWords(rows, width, hashes)
	t.wide.probe(hashes, gids)
	for i, g := range gids {
		row := rows[i*width : (i+1)*width]
		if g > 0 && sameWords(t.words[int(g-1)*width:], row) {
			gids[i] = g - 1
			continue
		}
		g, at := t.wide.find(row, hashes[i], t.words)
		if g == 0 && t.frozen {
			gids[i] = uint32(t.n)
			continue
		}
		if g == 0 {
			g = t.add(row...) + 1
			t.wide.insert(at, hashes[i], g)
		}
		gids[i] = g - 1
	}
}

// has reports whether the table contains a packed key.
func (t *groupTable) has(row []uint64) bool {
	switch t.p.kind {
	case tableDense, tableDirect:
		return row[0] < uint64(len(t.slots)) && t.slots[row[0]] != 0
	case tablePacked:
		return t.hash.slot(row[0]).gid != 0
	}
	var h [1]uint64
	hashWords(row, len(row), h[:])
	g, _ := t.wide.find(row, h[0], t.words)
	return g != 0
}

// cloneEmpty returns an empty table with the same layout that shares t's scratch buffers.
func (t *groupTable) cloneEmpty() *groupTable {
	n := &groupTable{p: t.p}
	for _, k := range t.keys {
		n.keys = append(n.keys, newKeyReader(k.k, k.r))
	}
	n.reset()
	n.borrow(t)
	return n
}

// borrow makes t share o's scratch buffers. The tables must not be used concurrently.
func (t *groupTable) borrow(o *groupTable) {
	o.scratch(scan.ChunkRows)
	t.gids, t.packed, t.hashes = o.gids, o.packed, o.hashes
	for i, k := range t.keys {
		k.codes = o.keys[i].buffer(scan.ChunkRows)
	}
}

// clear empties a hashed table and retains its capacity.
func (t *groupTable) clear() {
	t.n, t.words = 0, t.words[:0]
	for _, k := range t.keys {
		k.resetCodes()
	}
	clear(t.slots)
	clear(t.hash.slots)
	clear(t.wide.slots)
	t.hash.n, t.wide.n = 0, 0
}

// reset empties the table and frees its memory, except for the slots of a dense table.
func (t *groupTable) reset() {
	if t.p.isDense() {
		clear(t.slots)
		clear(t.rows)
		t.n, t.words = len(t.rows), nil // only a tableSlots has rows, one for each preallocated group
		return
	}
	t.n, t.words, t.slots = 0, nil, nil
	for _, k := range t.keys {
		k.resetCodes()
	}
	switch t.p.kind {
	case tablePacked:
		t.hash = wordTable{}
		t.hash.init()
	case tableWide:
		t.wide = wideTable{}
		t.wide.init()
	}
}
