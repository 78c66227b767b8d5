package domain

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"sort"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// dictUnion is an order-preserving global dictionary that references strings in the segment
// dictionaries instead of copying them. It needs about eight bytes per value and no hash table.
// Codes start at 1. It is read-only.
type dictUnion struct {
	identities []*segment.Identity
	vals       []*segment.Values // values of each segment dictionary; nil if the query does not read it
	tables     []*Codes
	starts     []uint32 // offset of each dictionary in their concatenation
	// at[code-1] locates the value of a code, as a position in the concatenation of all segment
	// dictionaries.
	at    []uint32
	bytes int64 // total size of the values
	// ordered is true if all source dictionaries are sorted.
	ordered bool
}

// memoryBytes returns the size of u in bytes.
func (u *dictUnion) memoryBytes() int64 {
	n := int64(cap(u.at)) * 4
	for _, codes := range u.tables {
		n += int64(cap(codes.ByID)) * 4
	}
	return n
}

// value returns the value of a code other than 0, which must occur in one of
// the dictionaries that the query reads.
func (u *dictUnion) value(code uint32) []byte {
	place := u.at[code-1]
	k := sort.Search(len(u.starts), func(i int) bool { return u.starts[i] > place }) - 1
	if u.vals[k] != nil {
		return u.vals[k].Bytes(int(place - u.starts[k]))
	}
	for k, v := range u.vals {
		if v == nil {
			continue
		}
		if id, ok := slices.BinarySearch(u.tables[k].ByID[:v.N], code); ok {
			return v.Bytes(id)
		}
	}
	return nil
}

// view returns a global dictionary that reads its values from dicts, and the ID-to-code table of
// each of dicts. It returns nil if u was not built from all of them.
func (u *dictUnion) view(dicts []Source) (*Dict, []*Codes) {
	if u == nil {
		return nil, nil
	}
	v := *u
	v.vals = make([]*segment.Values, len(u.tables))
	tables := make([]*Codes, len(dicts))
	for i := range dicts {
		k := slices.Index(u.identities, dicts[i].Identity)
		if k < 0 || dicts[i].Identity == nil || len(u.tables[k].ByID) != dicts[i].Values.N+1 {
			return nil, nil
		}
		v.vals[k], tables[i] = dicts[i].Values, u.tables[k]
	}
	return v.dict(dicts[0].Values), tables
}

// dict returns a read-only Dict that decodes its codes through u. v supplies only the value type.
func (u *dictUnion) dict(v *segment.Values) *Dict {
	return &Dict{Values: column.New(v.Type, 0), borrowed: true, Ascends: true, merged: u}
}

// values returns a copy of all values, ascending.
func (u *dictUnion) values(like *segment.Values) *column.Vector {
	out := column.New(like.Type, len(u.at))
	out.Data = make([]byte, 0, u.bytes)
	for code := range u.at {
		out.AppendBytes(u.value(uint32(code + 1)))
	}
	return out
}

// valueStream is a dictionary whose values are read in ascending order.
type valueStream struct {
	vals   *segment.Values
	order  []uint32 // IDs sorted by value; nil if the dictionary is sorted
	codes  []uint32 // output of the merge: the global code assigned to each dictionary ID
	start  uint32
	n      int // number of values read so far, including cur
	id     uint32
	prefix uint64 // first eight bytes of the current value, for fast comparison
	cur    []byte
}

// next advances to the next value. It returns false at the end.
func (s *valueStream) next() bool {
	if s.n == s.vals.N {
		return false
	}
	s.id = uint32(s.n)
	if s.order != nil {
		s.id = s.order[s.n]
	}
	s.n++
	s.cur = s.vals.Bytes(int(s.id))
	s.prefix = bytesPrefix(s.cur)
	return true
}

// bytesPrefix returns the first eight bytes of b as an order-preserving integer.
func bytesPrefix(b []byte) uint64 {
	if len(b) >= 8 {
		return binary.BigEndian.Uint64(b)
	}
	x := uint64(0)
	for i, c := range b {
		x |= uint64(c) << (56 - 8*i)
	}
	return x
}

func (s *valueStream) less(o *valueStream) bool {
	if s.prefix != o.prefix {
		return s.prefix < o.prefix
	}
	return bytes.Compare(s.cur, o.cur) < 0
}

// sortIDs returns the ids of a dictionary in ascending order of the values.
func sortIDs(v *segment.Values) []uint32 {
	type entry struct {
		prefix uint64
		id     uint32
	}
	all := make([]entry, v.N)
	for i := range all {
		all[i] = entry{bytesPrefix(v.Bytes(i)), uint32(i)}
	}
	slices.SortFunc(all, func(a, b entry) int {
		switch {
		case a.prefix < b.prefix:
			return -1
		case a.prefix > b.prefix:
			return 1
		}
		return bytes.Compare(v.Bytes(int(a.id)), v.Bytes(int(b.id)))
	})
	out := make([]uint32, v.N)
	for i := range all {
		out[i] = all[i].id
	}
	return out
}

// dictMerge is a k-way merge with a min-heap of the unfinished streams.
type dictMerge struct {
	heap []*valueStream
	out  *dictUnion
	stop func() bool
}

// mergeBytes returns an upper bound on the bytes allocated by merging the dictionaries.
func mergeBytes(dicts []Source) int64 {
	n := int64(0)
	for i := range dicts {
		n += 8 * int64(dicts[i].Values.N+1)
		if !dicts[i].Ordered {
			n += 20 * int64(dicts[i].Values.N)
		}
	}
	return n
}

// mergeDictionaries merges string dictionaries. It returns nil if stop returns true, the codes
// would overflow, or a dictionary marked as ordered is not.
func mergeDictionaries(dicts []Source, stop func() bool) *dictUnion {
	total := uint64(0)
	for i := range dicts {
		total += uint64(dicts[i].Values.N)
	}
	if total >= UnsetCode {
		return nil
	}
	if len(dicts) == 1 && dicts[0].Ordered {
		return identityUnion(&dicts[0])
	}
	m := dictMerge{out: &dictUnion{at: make([]uint32, 0, total), ordered: true}, stop: stop}
	for i := range dicts {
		m.add(&dicts[i])
	}
	for i := len(m.heap)/2 - 1; i >= 0; i-- {
		m.sift(i)
	}
	if !m.run() {
		return nil
	}
	for i, codes := range m.out.tables {
		m.out.tables[i] = NewCodes(codes.ByID)
	}
	if 2*len(m.out.at) < cap(m.out.at) {
		m.out.at = slices.Clone(m.out.at)
	}
	return m.out
}

// identityUnion uses the IDs of one sorted dictionary as codes, without reading values.
func identityUnion(d *Source) *dictUnion {
	n := d.Values.N
	at, codes := make([]uint32, n), make([]uint32, n+1)
	for i := range at {
		at[i], codes[i] = uint32(i), uint32(i+1)
	}
	return &dictUnion{
		identities: []*segment.Identity{d.Identity}, vals: []*segment.Values{d.Values}, starts: []uint32{0},
		tables: []*Codes{{ByID: codes, Ascends: true}}, at: at, bytes: d.Values.MemoryBytes(), ordered: true,
	}
}

// add adds a dictionary to the merge.
func (m *dictMerge) add(d *Source) {
	o := m.out
	s := &valueStream{vals: d.Values, codes: make([]uint32, d.Values.N+1)}
	if k := len(o.tables); k > 0 {
		s.start = o.starts[k-1] + uint32(o.vals[k-1].N)
	}
	if !d.Ordered {
		s.order, o.ordered = sortIDs(d.Values), false
	}
	o.identities, o.vals = append(o.identities, d.Identity), append(o.vals, d.Values)
	o.tables, o.starts = append(o.tables, &Codes{ByID: s.codes}), append(o.starts, s.start)
	if s.next() {
		m.heap = append(m.heap, s)
	}
}

// run assigns codes in ascending value order.
func (m *dictMerge) run() bool {
	var last []byte
	lastPrefix, code := uint64(0), uint32(0)
	at, size := m.out.at, int64(0)
	for taken := 0; len(m.heap) > 0; taken++ {
		s := m.heap[0]
		if code == 0 || s.prefix != lastPrefix || !bytes.Equal(s.cur, last) {
			if s.prefix < lastPrefix || s.prefix == lastPrefix && bytes.Compare(s.cur, last) < 0 {
				return false
			}
			code++
			at = append(at, s.start+s.id)
			size += int64(len(s.cur))
			last, lastPrefix = s.cur, s.prefix
		}
		s.codes[s.id] = code
		m.advance()
		if taken&0xffff == 0xffff && m.stop() {
			return false
		}
	}
	m.out.at, m.out.bytes = at, size
	return true
}

// advance moves the dictionary with the smallest current value to its next value, removes it from
// the heap if it is exhausted, and restores the heap order.
func (m *dictMerge) advance() {
	if !m.heap[0].next() {
		last := len(m.heap) - 1
		m.heap[0] = m.heap[last]
		m.heap = m.heap[:last]
	}
	m.sift(0)
}

// sift restores the heap order by sifting down the stream at index i.
func (m *dictMerge) sift(i int) {
	h := m.heap
	for {
		c := 2*i + 1
		if c >= len(h) {
			return
		}
		if c+1 < len(h) && h[c+1].less(h[c]) {
			c++
		}
		if !h[c].less(h[i]) {
			return
		}
		h[i], h[c] = h[c], h[i]
		i = c
	}
}

// UnsetCode marks ids whose code is not known yet.
const UnsetCode = math.MaxUint32
