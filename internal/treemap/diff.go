package treemap

import "iter"

// Change is the difference between two maps at one key.
type Change[V any] struct {
	Old, New V
	// Had reports whether the old map contains the key, and Has whether the new map does.
	Had, Has bool
}

// Diff iterates in order over the keys whose values differ. It skips shared subtrees, so for
// related maps its cost depends on the size of the change.
func Diff[K Key[K], V comparable](before, now Map[K, V]) iter.Seq2[K, Change[V]] {
	return func(yield func(K, Change[V]) bool) {
		a, b := newCursor(before.root), newCursor(now.root)
		for {
			skipShared(a, b)
			if a.done() && b.done() {
				return
			}
			order := 0
			switch {
			case a.done():
				order = 1
			case b.done():
				order = -1
			default:
				order = a.key().Compare(b.key())
			}
			var k K
			var c Change[V]
			if order <= 0 {
				k, c.Old, c.Had = a.key(), a.value(), true
				a.next()
			}
			if order >= 0 {
				k, c.New, c.Has = b.key(), b.value(), true
				b.next()
			}
			if c.Had && c.Has && c.Old == c.New {
				continue
			}
			if !yield(k, c) {
				return
			}
		}
	}
}

// cursor points to an entry by its path from the root.
type cursor[K Key[K], V any] struct{ path []step[K, V] }

type step[K Key[K], V any] struct {
	n  *node[K, V]
	at int
}

func newCursor[K Key[K], V any](root *node[K, V]) *cursor[K, V] {
	c := &cursor[K, V]{}
	if root != nil {
		c.descend(root)
	}
	return c
}

// descend moves the cursor to the first entry of a subtree.
func (c *cursor[K, V]) descend(n *node[K, V]) {
	for {
		c.path = append(c.path, step[K, V]{n: n})
		if n.children == nil {
			return
		}
		n = n.children[0]
	}
}

func (c *cursor[K, V]) done() bool { return len(c.path) == 0 }

func (c *cursor[K, V]) leaf() *step[K, V] { return &c.path[len(c.path)-1] }

func (c *cursor[K, V]) key() K { return c.leaf().n.keys[c.leaf().at] }

func (c *cursor[K, V]) value() V { return c.leaf().n.vals[c.leaf().at] }

func (c *cursor[K, V]) next() { c.skip(0) }

// skip advances past the current subtree of the given height: 0 is the entry, 1 its leaf.
func (c *cursor[K, V]) skip(height int) {
	c.path = c.path[:len(c.path)-height]
	for len(c.path) > 0 {
		s := c.leaf()
		if s.at++; s.at < len(s.n.keys) {
			if s.n.children != nil {
				c.descend(s.n.children[s.at])
			}
			return
		}
		c.path = c.path[:len(c.path)-1]
	}
}

// start returns the ancestor of the current entry at the given height (1 is the leaf), if the
// cursor is in that node's first slot. Otherwise it returns nil.
func (c *cursor[K, V]) start(height int) *node[K, V] {
	if height > len(c.path) || c.path[len(c.path)-height].at != 0 {
		return nil
	}
	return c.path[len(c.path)-height].n
}

// skipShared advances both cursors past shared subtrees, largest first.
func skipShared[K Key[K], V any](a, b *cursor[K, V]) {
	for {
		shared := 0
		for h := 1; ; h++ {
			x, y := a.start(h), b.start(h)
			if x == nil || y == nil {
				break
			}
			if x == y {
				shared = h
			}
		}
		if shared == 0 {
			return
		}
		a.skip(shared)
		b.skip(shared)
	}
}
