package treemap

// Node is a subtree of a map. Searches that skip subtrees by their Summary start at Root and descend
// with Contents.
type Node[K Key[K], V any] = node[K, V]

// Root returns the root of m, or nil if m is empty.
func Root[K Key[K], V any](m Map[K, V]) *Node[K, V] { return m.root }

// Contents returns the values of a leaf or the children of an inner node, in key order. The caller
// must not modify them.
func Contents[K Key[K], V any](n *Node[K, V]) (values []V, children []*Node[K, V]) {
	return n.vals, n.children
}

// Summary returns summarize(n), which it computes on first use and stores in n. Versions of a map
// share their unchanged nodes, so a summary that is merged from those of the children is recomputed
// only along the paths of a change.
//
// All callers must use the same summarize for a map and its versions, and its result must depend only
// on the entries. If several goroutines find no stored summary, each of them may call summarize.
func Summary[K Key[K], V, S any](n *Node[K, V], summarize func(*Node[K, V]) *S) *S {
	if n.summary.Load() == nil {
		n.summary.CompareAndSwap(nil, summarize(n))
	}
	return n.summary.Load().(*S)
}
