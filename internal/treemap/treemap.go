// Package treemap implements a persistent sorted map, which the cluster state uses for lock-free
// snapshots and cheap diffs.
//
// A map is a B+ tree with up to 32 entries per node. An update copies the path from the root and
// shares all other nodes. Nodes never grow in place, so they reserve no spare capacity.
package treemap

import (
	"iter"
	"slices"
	"sync/atomic"
)

// A node has at most maxEntries entries. A node with fewer than minEntries is merged with a sibling
// if both fit in one node.
const (
	maxEntries = 32
	minEntries = 12
)

// Key is a type with an order.
type Key[K any] interface {
	// Compare returns a negative number when the receiver comes before other,
	// 0 when they are the same.
	Compare(other K) int
}

// Map is a sorted map. The zero value is empty. It is immutable and safe for
// concurrent use.
//
// Operations are functions instead of methods to keep builds fast. The compiler instantiates every
// method of a generic type in each package that can reach the type, even through unexported fields.
type Map[K Key[K], V any] struct {
	root *node[K, V]
	n    int
}

// node is a leaf with values or an inner node with children. In an inner node, keys[i] is a lower
// bound on the keys under children[i].
type node[K Key[K], V any] struct {
	keys     []K
	vals     []V
	children []*node[K, V]
	summary  atomic.Value // see Summary
}

// search returns the position of the first key that is not below k, and whether
// it is k.
func search[K Key[K], V any](n *node[K, V], k K) (int, bool) {
	lo, hi := 0, len(n.keys)
	for lo < hi {
		mid := int(uint(lo+hi) / 2)
		switch c := n.keys[mid].Compare(k); {
		case c == 0:
			return mid, true
		case c < 0:
			lo = mid + 1
		default:
			hi = mid
		}
	}
	return lo, false
}

// childIndex returns the index of the child that covers k.
func childIndex[K Key[K], V any](n *node[K, V], k K) int {
	i, found := search(n, k)
	if !found && i > 0 {
		i--
	}
	return i
}

// Len returns the number of entries.
func (m Map[K, V]) Len() int { return m.n }

// Get returns the value of a key; ok reports whether there is one.
func Get[K Key[K], V any](m Map[K, V], k K) (v V, ok bool) {
	n := m.root
	if n == nil {
		return v, false
	}
	for n.children != nil {
		n = n.children[childIndex(n, k)]
	}
	if i, found := search(n, k); found {
		return n.vals[i], true
	}
	return v, false
}

// Set returns a new map in which the key has the given value. The original map is unchanged.
func Set[K Key[K], V any](m Map[K, V], k K, v V) Map[K, V] {
	if m.root == nil {
		return Map[K, V]{root: &node[K, V]{keys: []K{k}, vals: []V{v}}, n: 1}
	}
	left, right, added := set(m.root, k, v)
	if right != nil {
		left = &node[K, V]{keys: []K{left.keys[0], right.keys[0]}, children: []*node[K, V]{left, right}}
	}
	if added {
		m.n++
	}
	m.root = left
	return m
}

// set returns a copy of n with the entry set, split in two if it overflows.
func set[K Key[K], V any](n *node[K, V], k K, v V) (left, right *node[K, V], added bool) {
	if n.children == nil {
		i, found := search(n, k)
		if found {
			vals := slices.Clone(n.vals)
			vals[i] = v
			return &node[K, V]{keys: n.keys, vals: vals}, nil, false
		}
		left, right = split(&node[K, V]{keys: with(n.keys, i, k), vals: with(n.vals, i, v)})
		return left, right, true
	}
	i := childIndex(n, k)
	kid, more, added := set(n.children[i], k, v)
	keys, kids := n.keys, slices.Clone(n.children)
	kids[i] = kid
	if kid.keys[0].Compare(keys[i]) < 0 {
		keys = slices.Clone(keys)
		keys[i] = kid.keys[0]
	}
	if more != nil {
		keys, kids = with(keys, i+1, more.keys[0]), with(kids, i+1, more)
	}
	left, right = split(&node[K, V]{keys: keys, children: kids})
	return left, right, added
}

// with returns a copy of a slice with an element inserted.
func with[T any](s []T, i int, v T) []T {
	out := make([]T, len(s)+1)
	copy(out, s[:i])
	out[i] = v
	copy(out[i+1:], s[i:])
	return out
}

// without returns a copy of a slice with an element removed.
func without[T any](s []T, i int) []T {
	out := make([]T, len(s)-1)
	copy(out, s[:i])
	copy(out[i:], s[i+1:])
	return out
}

// split splits an overfull node 3:1, so that ascending inserts leave nodes mostly full.
func split[K Key[K], V any](n *node[K, V]) (left, right *node[K, V]) {
	if len(n.keys) <= maxEntries {
		return n, nil
	}
	at := maxEntries * 3 / 4
	left, right = &node[K, V]{keys: slices.Clone(n.keys[:at])}, &node[K, V]{keys: slices.Clone(n.keys[at:])}
	if n.children == nil {
		left.vals, right.vals = slices.Clone(n.vals[:at]), slices.Clone(n.vals[at:])
	} else {
		left.children, right.children = slices.Clone(n.children[:at]), slices.Clone(n.children[at:])
	}
	return left, right
}

// Delete returns a map without the given key. The original map is unchanged.
func Delete[K Key[K], V any](m Map[K, V], k K) Map[K, V] {
	if _, ok := Get(m, k); !ok {
		return m
	}
	root := remove(m.root, k)
	for root != nil && len(root.children) == 1 {
		root = root.children[0]
	}
	return Map[K, V]{root: root, n: m.n - 1}
}

// remove returns a copy of n without k, which must exist, or nil if that leaves it empty.
func remove[K Key[K], V any](n *node[K, V], k K) *node[K, V] {
	if n.children == nil {
		if len(n.keys) == 1 {
			return nil
		}
		i, _ := search(n, k)
		return &node[K, V]{keys: without(n.keys, i), vals: without(n.vals, i)}
	}
	i := childIndex(n, k)
	kid := remove(n.children[i], k)
	if kid == nil {
		if len(n.children) == 1 {
			return nil
		}
		return &node[K, V]{keys: without(n.keys, i), children: without(n.children, i)}
	}
	out := &node[K, V]{keys: n.keys, children: slices.Clone(n.children)}
	out.children[i] = kid
	if len(kid.keys) < minEntries {
		join(out, i)
	}
	return out
}

// join merges child i with a sibling if they fit in one node. n must not be shared yet.
func join[K Key[K], V any](n *node[K, V], i int) {
	if i == len(n.children)-1 {
		i--
	}
	if i < 0 || len(n.children[i].keys)+len(n.children[i+1].keys) > maxEntries {
		return
	}
	a, b := n.children[i], n.children[i+1]
	n.children[i] = &node[K, V]{keys: slices.Concat(a.keys, b.keys), vals: slices.Concat(a.vals, b.vals), children: slices.Concat(a.children, b.children)}
	n.keys, n.children = without(n.keys, i+1), without(n.children, i+1)
}

// All iterates over the entries in order.
func All[K Key[K], V any](m Map[K, V]) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) { walk(m.root, yield) }
}

func walk[K Key[K], V any](n *node[K, V], yield func(K, V) bool) bool {
	if n == nil {
		return true
	}
	for _, kid := range n.children {
		if !walk(kid, yield) {
			return false
		}
	}
	for i, v := range n.vals {
		if !yield(n.keys[i], v) {
			return false
		}
	}
	return true
}

// Before returns the greatest key that is less than k, if there is one.
func Before[K Key[K], V any](m Map[K, V], k K) (K, bool) { return keyBefore(m.root, k) }

func keyBefore[K Key[K], V any](n *node[K, V], k K) (found K, ok bool) {
	if n == nil {
		return found, false
	}
	if n.children == nil {
		if i, _ := search(n, k); i > 0 {
			return n.keys[i-1], true
		}
		return found, false
	}
	for i := childIndex(n, k); i >= 0 && !ok; i-- {
		found, ok = keyBefore(n.children[i], k)
	}
	return found, ok
}

// From iterates in order over the entries whose keys are greater than or equal to the given key.
func From[K Key[K], V any](m Map[K, V], k K) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if m.root != nil {
			walkFrom(m.root, k, yield)
		}
	}
}

func walkFrom[K Key[K], V any](n *node[K, V], k K, yield func(K, V) bool) bool {
	if n.children == nil {
		i, _ := search(n, k)
		for ; i < len(n.vals); i++ {
			if !yield(n.keys[i], n.vals[i]) {
				return false
			}
		}
		return true
	}
	i := childIndex(n, k)
	if !walkFrom(n.children[i], k, yield) {
		return false
	}
	for _, kid := range n.children[i+1:] {
		if !walk(kid, yield) {
			return false
		}
	}
	return true
}

// Build bulk-loads a map from strictly ascending keys and their values. It is much faster than
// repeated Set calls.
func Build[K Key[K], V any](keys []K, vals []V) Map[K, V] {
	if len(keys) == 0 {
		return Map[K, V]{}
	}
	var level []*node[K, V]
	for i := 0; i < len(keys); i += maxEntries {
		end := min(i+maxEntries, len(keys))
		level = append(level, &node[K, V]{keys: slices.Clone(keys[i:end]), vals: slices.Clone(vals[i:end])})
	}
	for len(level) > 1 {
		var above []*node[K, V]
		for kids := range slices.Chunk(level, maxEntries) {
			n := &node[K, V]{children: slices.Clone(kids)}
			for _, kid := range kids {
				n.keys = append(n.keys, kid.keys[0])
			}
			above = append(above, n)
		}
		level = above
	}
	return Map[K, V]{root: level[0], n: len(keys)}
}
