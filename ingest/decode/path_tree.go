package decode

import (
	"strings"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// EstimateBytes returns roughly the memory that a decoder for s holds before its first record.
func EstimateBytes(s *schema.Schema) (n int) {
	const columnBytes, nodeBytes, patternFactor, defaultFactor = 4 << 10, 1280, 96, 4
	for i := range s.Fields {
		f := &s.Fields[i]
		// Each step of a path is a node, which also holds the text of the path up to that step.
		steps := strings.Count(f.Path, ".") + strings.Count(f.Path, "[")
		n += columnBytes + steps*(nodeBytes+len(f.Path)) + patternFactor*len(f.Format.Pattern) + defaultFactor*(len(f.Default)+len(f.Computed))
	}
	return n
}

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
	// spelling. markedIn is the serial number of the last object whose keys were scanned to set exactIn
	// on all children of this node.
	exactIn, markedIn uint64

	entries map[string]*node // the children, and cached keys that are not in the schema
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
	if end, _ := jsonb.SkipUnescaped([]byte(key), 0); end == len(key) && utf8.ValidString(key) {
		k.quoted = key + `"`
	}
	return k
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
	n.entries = map[string]*node{}
	if len(n.children) == 0 {
		return
	}
	n.folded = map[string]*node{}
	for i, k := range n.children {
		k.path, k.stored = n.path+k.key+".", n.stored
		k.seal()
		n.leaves = append(n.leaves, k.leaves...)
		n.unnests = n.unnests || k.unnests
		n.entries[k.key] = k
		k.next = n.children[(i+1)%len(n.children)]
		// If several keys differ only by case, the first one in the schema wins.
		if low := strings.ToLower(k.key); isFolded(k.key) && n.folded[low] == nil {
			n.folded[low] = &node{foreign: true, aliasOf: k}
		}
	}
	n.first = n.children[0]
}
