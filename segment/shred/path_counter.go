package shred

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// maxKeyBytes is the length of the longest key that is counted, which bounds the size of metadata.
const maxKeyBytes = 256

// pathCounter counts values per path and type in bounded memory.
type pathCounter struct {
	nodes []*pathNode // in order of first appearance, so a parent precedes its children
	limit int
}

// pathNode is a path in a pathCounter.
type pathNode struct {
	key    string
	parent *pathNode
	depth  int
	byKey  map[string]*pathNode
	counts [segment.NumJSONTypes]uint32
	// pending is the value of the path in the object that a verbatimWalker is visiting.
	pending []byte

	// Split sets these fields for the paths that it selects.
	selected bool
	queried  bool
	children []*pathNode // selected child paths, sorted by object key
	rank     int         // position in parent.children
	index    int         // position in Directory.Paths
	columns  [segment.JSONObject]*SubColumn
}

func newPathCounter(limit int) *pathCounter {
	return &pathCounter{nodes: []*pathNode{{}}, limit: limit}
}

// child finds or adds the node for the object member key under path n. It returns nil if a new node
// would exceed the limit on node count, depth or key length.
func (c *pathCounter) child(n *pathNode, key []byte) *pathNode {
	child := n.byKey[string(key)]
	if child == nil && len(c.nodes) < c.limit && n.depth < MaxDepth && len(key) <= maxKeyBytes {
		if n.byKey == nil {
			n.byKey = map[string]*pathNode{}
		}
		child = &pathNode{key: string(key), parent: n, depth: n.depth + 1}
		n.byKey[child.key], c.nodes = child, append(c.nodes, child)
	}
	return child
}

// path finds or adds the node for the given key path. It returns nil if a limit is reached.
func (c *pathCounter) path(keys []string) *pathNode {
	n := c.nodes[0]
	for i := 0; i < len(keys) && n != nil; i++ {
		n = c.child(n, []byte(keys[i]))
	}
	return n
}

// countDocument counts the values in a document of type json or jsonb.
func (c *pathCounter) countDocument(t schema.Type, doc []byte) {
	if t == schema.JSONB {
		c.count(c.nodes[0], doc, 0)
		return
	}
	w := verbatimWalker{child: c.child, visit: func(n *pathNode, v Value) { n.counts[v.Type]++ }}
	w.document(c.nodes[0], doc)
}

// count counts the value that starts at s[i] and returns its end. n may be nil.
func (c *pathCounter) count(n *pathNode, s []byte, i int) int {
	if n == nil || i == len(s) {
		return skipValue(s, i)
	}
	if s[i] != '{' {
		v, end := scanValue(s, i)
		n.counts[v.Type]++
		return end
	}
	n.counts[segment.JSONObject]++
	m := memberScanner{text: s, pos: i + 1}
	for m.next() {
		m.pos = c.count(c.child(n, m.key), s, m.pos)
	}
	return m.pos
}

func (n *pathNode) rows() (sum int) {
	for _, x := range n.counts {
		sum += int(x)
	}
	return sum
}

// stats returns the paths that have values, and the root.
func (c *pathCounter) stats() (out []segment.JSONPath) {
	for i, n := range c.nodes {
		if i > 0 && n.rows() == 0 {
			continue
		}
		p := segment.JSONPath{Counts: n.counts}
		for ; n.parent != nil; n = n.parent {
			p.Keys = append(p.Keys, n.key)
		}
		slices.Reverse(p.Keys)
		out = append(out, p)
	}
	return out
}

// Stats returns the Keys and Counts of at most limit paths, the root first. It scans the data
// that is not in sub-columns.
func (d *Directory) Stats(ctx context.Context, seg segment.Segment, limit int) ([]segment.JSONPath, error) {
	if d.Verbatim != 0 {
		return TextStats(ctx, seg, d.Verbatim, limit)
	}
	c, nodes := newPathCounter(limit), make([]*pathNode, len(d.Paths))
	for i := range d.Paths {
		if nodes[i] = c.path(d.Paths[i].Keys); nodes[i] != nil {
			nodes[i].counts = d.Paths[i].Counts
		}
	}
	if d.Remainder == 0 || len(c.nodes) >= limit {
		return c.stats(), nil
	}
	err := eachRow(ctx, seg, d.Remainder, func(row []byte) error {
		for len(row) > 0 {
			var m rareMember
			if row = m.decode(row); row == nil || m.parent >= uint64(len(nodes)) || nodes[m.parent] == nil {
				return errCorrupt
			}
			c.count(c.child(nodes[m.parent], m.key), m.value, 0)
		}
		return nil
	})
	return c.stats(), err
}

// TextStats computes path statistics for column id, which stores whole documents instead of
// sub-columns. See Directory.Stats.
func TextStats(ctx context.Context, seg segment.Segment, id uint32, limit int) ([]segment.JSONPath, error) {
	c, t := newPathCounter(limit), seg.Metadata().Column(id).Type
	err := eachRow(ctx, seg, id, func(doc []byte) error {
		c.countDocument(t, doc)
		return nil
	})
	return c.stats(), err
}

// maxStatsBatchBytes limits a batch of several documents, which can be thousands of times as large as their column.
const maxStatsBatchBytes = 4 << 20

// eachRow calls f with each non-NULL value of a column.
func eachRow(ctx context.Context, seg segment.Segment, id uint32, f func([]byte) error) error {
	col, err := openColumn(seg, id)
	var v column.Vector
	step, memory := uint32(batchRows), resource.NewAccount(maxStatsBatchBytes)
	for from, n := uint32(0), seg.NumDocs(); from < n && err == nil; from += uint32(v.N) {
		if err = ctx.Err(); err != nil {
			break
		}
		if step > 1 {
			v.SetAccount(memory)
		}
		err = resource.Abortable(func() error { return col.Read(from, int(min(step, n-from)), &v) })
		if step > 1 && err != nil { // an error that is not due to the size recurs for a single row
			v, err, step, memory = column.Vector{}, nil, max(step/8, 1), resource.NewAccount(maxStatsBatchBytes)
		}
		for i := 0; i < v.N && err == nil; i++ {
			if !v.IsNull(i) {
				err = f(v.Bytes(i))
			}
		}
	}
	return err
}
