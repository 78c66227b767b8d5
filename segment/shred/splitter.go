package shred

import (
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// Path selection. Replicas must agree on these values to build identical files.
const (
	sampleRows = 4096
	// A path is frequent if at least one in frequencyDivisor sampled documents has it, and at least
	// minOccurrences do.
	frequencyDivisor = 128
	minOccurrences   = 4
	maxFrequentPaths = 256
	// The sample tracks initialCandidates paths, and candidatesPerRow more after each document. A
	// document with a million keys thus cannot hide the paths of later documents.
	initialCandidates = 2048
	candidatesPerRow  = 16
)

// SubColumn holds the values of one hidden column.
type SubColumn struct {
	ID uint32
	// Name is a suffix for the name of the jsonb column. It serves only diagnostics.
	Name string
	// Path is the JSON path whose values the column holds. It is nil for the shape, remainder and
	// scale columns, which are never indexed.
	Path *Path
	// Rows lists the rows that have a value, in order. Values has one element for each.
	Rows   []uint32
	Values *column.Vector
}

// Selection controls which paths get sub-columns, within the limits on depth and key length. It affects
// only the speed of queries. The zero value selects the most frequent paths of a sample.
type Selection struct {
	// Forced paths get sub-columns however rare they are. Queried paths come next, if the sample contains them.
	Forced, Queried [][]string
	// Fixed, if set, lists all paths to select. Only their Keys and Queried fields are used.
	Fixed []Path
}

// Split shreds the documents that are not marked in nulls. Column ids count up from firstID. yield is
// called regularly. The result depends only on the arguments.
//
// Split returns a nil Directory if it could not reproduce some document byte for byte.
func Split(docs *column.Vector, nulls column.Bitmap, sel Selection, firstID uint32, yield func()) (*Directory, []*SubColumn) {
	s := splitter{
		dir:       new(Directory),
		forced:    sel.Forced,
		shapes:    &SubColumn{Name: "$shape", Values: column.New(schema.Bytea, docs.N)},
		remainder: &SubColumn{Name: "$remainder", Values: column.New(schema.Bytea, 0)},
	}
	s.addPaths(selectPaths(schema.JSONB, docs, nulls, sel))
	for row := range docs.N {
		if row%batchRows == 0 {
			yield()
		}
		if row == sampleRows {
			s.reserve(docs)
		}
		if nulls.Get(row) {
			continue
		}
		s.row, s.doc = uint32(row), docs.Bytes(row)
		if len(s.doc) == 0 || s.value(s.nodes[0], 0) != len(s.doc) || !s.shapes.endRow(s.row) || !s.remainder.endRow(s.row) {
			return nil, nil
		}
	}
	return s.dir, s.finish(firstID, yield)
}

// selectPaths returns the tree of the paths that get sub-columns.
func selectPaths(t schema.Type, docs *column.Vector, nulls column.Bitmap, sel Selection) *pathNode {
	c := newPathCounter(initialCandidates)
	root := c.nodes[0]
	if sel.Fixed != nil {
		c.limit = MaxPaths
		for i := range sel.Fixed {
			if n := c.path(sel.Fixed[i].Keys); n != nil {
				n.queried = sel.Fixed[i].Queried
				n.markSelected()
			}
		}
		return root
	}
	for _, keys := range sel.Forced {
		c.path(keys).markSelected()
	}
	wanted := make([]*pathNode, len(sel.Queried))
	for i, keys := range sel.Queried {
		wanted[i] = c.path(keys) // add the path now, so that other candidates cannot crowd it out
	}
	stride := max(1, docs.N/sampleRows)
	for from := 0; from+stride <= docs.N; from += stride {
		// The pseudo-random offset keeps periodic data from biasing the sample.
		if row := from + int(uint64(from)*0x9e3779b97f4a7c15>>33)%stride; !nulls.Get(row) {
			c.countDocument(t, docs.Bytes(row))
			c.limit += candidatesPerRow
		}
	}
	taken := 0
	for _, n := range wanted {
		// Skip a path without values, so that a file holds no key that only a query or a purged row had.
		if n != nil && n.rows() > 0 && !n.queried && taken < segment.MaxQueriedPaths {
			n.queried, taken = true, taken+1
			n.markSelected()
		}
	}
	threshold := max(minOccurrences, root.rows()/frequencyDivisor)
	frequent := slices.DeleteFunc(c.nodes, func(n *pathNode) bool { return n.rows() < threshold || n.queried })
	slices.SortStableFunc(frequent, func(a, b *pathNode) int { return b.rows() - a.rows() })
	for _, n := range frequent[:min(len(frequent), maxFrequentPaths-taken)] {
		n.markSelected()
	}
	return root
}

// markSelected selects n, which may be nil, and its ancestors.
func (n *pathNode) markSelected() {
	for ; n != nil && n.parent != nil && !n.selected; n = n.parent {
		n.selected, n.parent.children = true, append(n.parent.children, n)
	}
}

// splitter is the state of Split and Copy.
type splitter struct {
	dir   *Directory
	nodes []*pathNode // nodes[i] collects the sub-columns of dir.Paths[i]
	// shapes records each document's structure, and remainder holds the members without a
	// sub-column. Both are nil in Copy, which keeps the document text.
	shapes, remainder *SubColumn
	forced            [][]string
	row               uint32
	doc               []byte
}

// addPaths adds a tree of selected paths to the directory, and discards the other candidates.
func (s *splitter) addPaths(n *pathNode) {
	n.index, n.byKey = len(s.nodes), make(map[string]*pathNode, len(n.children))
	s.nodes = append(s.nodes, n)
	s.dir.Add(n.depth, n.key).Queried = n.queried
	slices.SortFunc(n.children, func(a, b *pathNode) int { return compareKeys([]byte(a.key), []byte(b.key)) })
	for i, child := range n.children {
		child.rank, n.byKey[child.key] = i, child
		s.addPaths(child)
	}
}

// reserve extrapolates the sizes of the columns from the first sampleRows rows, because append would
// copy each column several times. The estimate is proportional to the size of the input.
func (s *splitter) reserve(docs *column.Vector) {
	done, all := docs.Offsets[sampleRows]-docs.Offsets[0], docs.Offsets[docs.N]-docs.Offsets[0]
	factor := 1.1*min(float64(docs.N)/sampleRows, float64(all)/float64(max(done, 1))) - 1
	more := func(n int) int { return max(0, int(float64(n)*factor)) }
	columns := []*SubColumn{s.shapes, s.remainder}
	for _, n := range s.nodes {
		columns = append(columns, n.columns[:]...)
	}
	for _, c := range columns {
		if c != nil {
			v := c.Values
			c.Rows, v.Int64s = slices.Grow(c.Rows, more(v.N)), slices.Grow(v.Int64s, more(len(v.Int64s)))
			v.Data, v.Offsets = slices.Grow(v.Data, more(len(v.Data))), slices.Grow(v.Offsets, more(len(v.Offsets)))
		}
	}
}

// endRow turns the bytes appended since the last row, if any, into a value. It returns false if the
// offsets would overflow.
func (c *SubColumn) endRow(row uint32) bool {
	v := c.Values
	if len(v.Data) > int(v.Offsets[v.N]) {
		c.Rows = append(c.Rows, row)
		v.AppendBytes(nil)
	}
	return uint64(len(v.Data)) <= math.MaxUint32
}

func (s *splitter) emit(op uint16) {
	s.shapes.Values.Data = binary.LittleEndian.AppendUint16(s.shapes.Values.Data, op)
}

// value stores the value of path n that starts at position i, and returns its end or -1.
func (s *splitter) value(n *pathNode, i int) int {
	if s.doc[i] == '{' {
		return s.object(n, i)
	}
	v, end := scanValue(s.doc, i)
	s.store(n, &v)
	s.emit(valueOp(n.index, v.Type))
	return end
}

// store appends a value of the current row to its sub-column.
func (s *splitter) store(n *pathNode, v *Value) {
	c := n.columns[v.Type]
	if c == nil {
		c = &SubColumn{Values: column.New(v.Type.ColumnType(), 0)}
		n.columns[v.Type] = c
	}
	c.Rows = append(c.Rows, s.row)
	v.AppendTo(c.Values)
}

func (s *splitter) object(n *pathNode, i int) int {
	s.dir.Paths[n.index].Counts[segment.JSONObject]++
	s.emit(valueOp(n.index, segment.JSONObject))
	m, expected, inRun := memberScanner{text: s.doc, pos: i + 1}, 0, false
	for m.next() {
		var child *pathNode
		if expected < len(n.children) {
			if child = n.children[expected]; child.key != string(m.key) {
				child = n.byKey[string(m.key)]
			}
		}
		if child != nil {
			m.pos, expected, inRun = s.value(child, m.pos), child.rank+1, false
			continue
		}
		end := skipValue(s.doc, m.pos)
		if end < 0 {
			return end
		}
		if !inRun {
			s.emit(opRare)
		}
		rare := rareMember{parent: uint64(n.index), continues: inRun, key: m.key, value: s.doc[m.pos:end]}
		s.remainder.Values.Data = rare.appendTo(s.remainder.Values.Data)
		m.pos, inRun = end, true
	}
	s.emit(opEnd)
	return m.pos
}

var typeNames = [segment.JSONObject]string{"string", "integer", "boolean", "null", "number", "array"}

// namePrefix returns the start of the names of a path's sub-columns. The names only serve diagnostics, but an open
// segment keeps all of them in memory, so a long path loses its beginning.
func namePrefix(keys []string) string {
	const maxBytes = 128
	path := strings.Join(keys, ".")
	if len(path) > maxBytes {
		path = "…" + strings.ToValidUTF8(path[len(path)-maxBytes:], "")
	}
	return "." + path + "$"
}

// finish assigns the column ids and completes the directory.
func (s *splitter) finish(firstID uint32, yield func()) (columns []*SubColumn) {
	add := func(c *SubColumn) uint32 {
		c.ID = firstID + uint32(len(columns))
		columns = append(columns, c)
		return c.ID
	}
	if s.shapes != nil {
		s.dir.Shapes = add(s.shapes)
	}
	if s.remainder != nil && len(s.remainder.Rows) > 0 {
		s.dir.Remainder = add(s.remainder)
	}
	for i, n := range s.nodes {
		p := &s.dir.Paths[i]
		prefix := namePrefix(p.Keys)
		yield()
		if floats, scales := mergeNumbers(n.columns[segment.JSONInt], n.columns[segment.JSONNumber]); floats != nil {
			floats.Path, floats.Name, scales.Name = p, prefix+"float", prefix+"scale"
			p.Floats, p.Scales = add(floats), add(scales)
			// Drop the sub-column with the text of the numbers, which can be rebuilt from the
			// floats and scales. Keep it in these cases:
			//   - The column has type json, whose reader does not rebuild values.
			//   - The path is indexed (s.forced). Its index needs the text for @> and ->>.
			//   - The numbers repeat so often that their text is cheap to store.
			forced := slices.ContainsFunc(s.forced, func(keys []string) bool { return slices.Equal(keys, p.Keys) })
			if s.dir.Verbatim == 0 && !forced && !isRepetitive(floats.Values.Float64s) {
				p.Counts[segment.JSONNumber] = uint32(len(n.columns[segment.JSONNumber].Rows))
				n.columns[segment.JSONNumber] = nil
			}
		}
		if times, zones := parseTimes(n.columns[segment.JSONString]); times != nil {
			times.Path, times.Name = p, prefix+"time"
			p.Times, p.Zones = add(times), zones
		}
		for t, c := range n.columns {
			if c != nil {
				c.Path, c.Name = p, prefix+typeNames[t]
				p.Counts[t], p.Columns[t] = uint32(len(c.Rows)), add(c)
			}
		}
	}
	return columns
}
