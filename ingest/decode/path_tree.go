package decode

import (
	"encoding/binary"
	"math/bits"
	"strings"
	"unicode/utf8"
)

// node is a key in the trie of the schema's paths. The decoder walks the trie along with the record
// and skips keys without a node.
//
// Records of a stream usually have the same key order, so each node predicts its next sibling
// (next) and first child (first) from the previous record. A correct prediction costs one
// comparison; a miss costs a hash lookup.
type node struct {
	key    string
	quoted string // the key plus its closing quote; "" if the key needs JSON escapes
	// targets are the columns that take the value at this node.
	targets  []*target
	children []*node
	flat     bool // the node is the flatKey of a target
	// items is the element node if the value is an unnested array.
	items *node
	at    *level
	// leaves are the columns filled from this node and its descendants, except for those inside an
	// unnested array. unnests is true if the subtree contains such an array.
	leaves  []*target
	unnests bool
	// row identifies the last row (by its level.stamp) that contained this JSON key. If it is the
	// current row when the key is read, the key is a duplicate.
	row uint64

	next, first *node

	// foreign marks a key that occurs in records but not in the schema (see name_matching.go). It
	// is another spelling of aliasOf, or matches no column if aliasOf is nil.
	foreign bool
	aliasOf *node
	// exactIn is the serial number of the last JSON object known to contain this key in its exact
	// spelling. absentIn is that of the last object known to lack it.
	exactIn, absentIn uint64

	// table is an open-addressing hash table of the children and of cached non-schema keys. It is
	// indexed by keyHash, and its length is a power of two.
	table   []*node
	shift   uint
	entries int // number of entries in table
	// folded maps lower-case keys to alias nodes for the children that match case-insensitively.
	folded map[string]*node

	path   string // prefix for reporting unmatched child keys: empty, or ending in a dot
	stored bool   // true if a column stores this JSON value or an enclosing one
}

// child returns the child for key, creating it if necessary.
func (n *node) child(key string) *node {
	for _, k := range n.children {
		if k.key == key {
			return k
		}
	}
	k := newNode(key)
	k.at = n.at
	n.children = append(n.children, k)
	return k
}

// addFlatKey makes t, which reads the nested path keys below n, read the path's flat key too.
func (n *node) addFlatKey(t *target, keys []string, opt *Options) {
	if len(keys) > 1 {
		t.flatKey = n.child(opt.FlatKey(keys))
		t.flatKey.targets, t.flatKey.flat = append(t.flatKey.targets, t), true
	}
}

// keepsNested reports whether n is t's flat key and must not replace the value that t has for the current row.
func (t *target) keepsNested(n *node) bool { return t.flatKey == n && t.vec.N > t.at.row }

// takesPlainJSON reports whether only JSON columns read the value at n, so that tags would only cost time.
func (n *node) takesPlainJSON() bool {
	return len(n.targets) == 1 && len(n.children) == 0 && n.items == nil && n.at.unknownColumn == nil && n.targets[0].op == opJSON && !n.targets[0].keepsTags
}

func newNode(key string) *node {
	k := &node{key: key}
	if isPlain(key) {
		k.quoted = key + `"`
	}
	return k
}

// isPlain reports whether key needs no escaping in JSON.
func isPlain(key string) bool {
	for i := range len(key) {
		if key[i] < ' ' || key[i] == '"' || key[i] == '\\' {
			return false
		}
	}
	return utf8.ValidString(key)
}

// seal builds the lookup tables after all paths have been added.
func (n *node) seal() {
	n.leaves = append(n.leaves, n.targets...)
	n.stored = n.stored || len(n.targets) > 0
	if n.items != nil {
		n.items.path, n.items.stored = strings.TrimSuffix(n.path, ".")+"[*].", n.stored
		n.items.seal()
		n.unnests = true
	}
	if len(n.children) == 0 {
		return
	}
	n.resize(len(n.children))
	n.folded = map[string]*node{}
	for i, k := range n.children {
		k.path, k.stored = n.path+k.key+".", n.stored
		k.seal()
		n.leaves = append(n.leaves, k.leaves...)
		n.unnests = n.unnests || k.unnests
		n.insert(k)
		k.next = n.children[(i+1)%len(n.children)]
		// If several keys differ only by case, the first one in the schema wins.
		if low := strings.ToLower(k.key); isFolded(k.key) && n.folded[low] == nil {
			n.folded[low] = &node{foreign: true, aliasOf: k}
		}
	}
	n.first = n.children[0]
}

// resize rebuilds the hash table so that the given number of keys fills at most half of it.
func (n *node) resize(keys int) {
	old, width := n.table, bits.Len(uint(2*keys-1))
	n.table, n.shift, n.entries = make([]*node, 1<<width), uint(64-width), 0
	for _, k := range old {
		if k != nil {
			n.insert(k)
		}
	}
}

func (n *node) insert(k *node) {
	if 2*(n.entries+1) > len(n.table) {
		n.resize(n.entries + 1)
	}
	h := keyHash([]byte(k.key)) >> n.shift
	for n.table[h] != nil {
		h = (h + 1) & uint64(len(n.table)-1)
	}
	n.table[h] = k
	n.entries++
}

// entry returns the child or cached non-schema key that matches exactly, or nil if there is none.
func (n *node) entry(key []byte) *node {
	if len(n.table) == 0 {
		return nil
	}
	for h := keyHash(key) >> n.shift; ; h = (h + 1) & uint64(len(n.table)-1) {
		if k := n.table[h]; k == nil || k.key == string(key) {
			return k
		}
	}
}

// keyHash hashes a key. It covers the middle of long keys, because generated keys often differ only
// there and hundreds of them can be cached.
func keyHash(key []byte) uint64 {
	var a, b uint64
	switch n := len(key); {
	case n >= 8:
		a, b = binary.LittleEndian.Uint64(key), binary.LittleEndian.Uint64(key[n-8:])
		for i := 8; i < n-8; i += 8 {
			a = bits.RotateLeft64(a*0x9E3779B97F4A7C15, 29) ^ binary.LittleEndian.Uint64(key[i:])
		}
	case n >= 4:
		a, b = uint64(binary.LittleEndian.Uint32(key)), uint64(binary.LittleEndian.Uint32(key[n-4:]))
	case n > 0:
		a, b = uint64(key[0]), uint64(key[n/2])<<8|uint64(key[n-1])
	}
	hi, lo := bits.Mul64(a^0x9E3779B97F4A7C15, (b+uint64(len(key)))^0xD1B54A32D192ED03)
	return (hi ^ lo) * 0x9E3779B97F4A7C15
}
