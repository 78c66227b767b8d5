package index

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/json/jsonmatch"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// ErrIndexTooLarge is returned when an index would exceed the limits of its format or of its builder, or be
// far larger than its column.
var ErrIndexTooLarge = errors.New("the index exceeds the size limit of the segment format")

// These constants estimate the peak memory of a JSON or text index that is being built, in bytes. A JSON term
// and a path also count with twice their length.
const (
	termBytes, pathBytes = 128, 256
	postingBytes         = 24
	// recordBytes is for each record of a flattened document that has not been added yet.
	recordBytes = 64
)

// builderLimits tracks the estimated memory of an index builder, and says when it must give up.
type builderLimits struct {
	// MaxBytes, if positive, is the memory above which the index is abandoned with ErrIndexTooLarge.
	MaxBytes int64
	// Stop, if not nil, is polled during the build. An error cancels the build, and the builder returns that error.
	// Like context.Context.Err, Stop must then return the error on every later call.
	Stop  func() error
	bytes int64
}

func (m *builderLimits) add(n int) { m.bytes += int64(n) }

// Bytes returns the estimated peak memory of the index so far.
func (m *builderLimits) Bytes() int64 { return m.bytes }

func (m *builderLimits) stopped() error {
	if m.Stop == nil {
		return nil
	}
	return m.Stop()
}

func (m *builderLimits) exceeded() bool {
	return m.MaxBytes > 0 && m.bytes > m.MaxBytes || m.stopped() != nil
}

// maxJSONDepth is the maximum nesting depth that is indexed.
const maxJSONDepth = 128

// coversPath reports whether an index with these options holds all values that
// a path leads to.
func coversPath(o *segment.JSONOptions, p jsonmatch.Path) bool {
	if len(p) > maxJSONDepth || o.MaxLevels > 0 && len(p) > o.MaxLevels {
		return false
	}
	for _, s := range p {
		if s.Array && o.ExcludeArrays || !s.Array && slices.Contains(o.ExcludeFields, s.Key) {
			return false
		}
	}
	key := p.Key()
	return (len(o.Include) == 0 || underAny(key, o.Include)) && !underAny(key, o.Exclude)
}

func underAny(key string, roots []string) bool {
	return slices.ContainsFunc(roots, func(r string) bool { return isUnder(key, r) })
}

// isUnder reports whether key is root or a descendant of root.
func isUnder(key, root string) bool {
	return strings.HasPrefix(key, root) && (len(key) == len(root) || key[len(root)] == 0x01 || key[len(root)] == 0x02)
}

// JSONBuilder builds a JSON index. Documents must be added in order.
type JSONBuilder struct {
	builderLimits
	options segment.JSONOptions
	root    *jsonNode
	nodes   []*jsonNode // all JSON paths seen so far, indexed by jsonNode.id
	terms   int
	starts  []int64 // first record of each document
	postTo  []uint32
	// records is parallel to postTo: record records[i] contains term postTo[i]. Record numbers
	// ascend.
	records []uint32
	// flattened is the part of the memory that the results of Flatten take.
	flattened int
	// allowance is the number of bytes that paths and copied terms may still take. Once it is negative, the
	// index is abandoned.
	allowance int
}

func (b *JSONBuilder) abandoned() bool { return b.allowance < 0 || b.exceeded() }

// Flattening repeats a key for each of its descendants, and a scalar for each element of an array beside it,
// so its size can be quadratic. These constants keep the index proportional to the documents.
const minJSONAllowance, maxJSONExpansion = 32 << 20, 16

// jsonNode is a JSON path and the distinct scalar values seen at that path.
type jsonNode struct {
	key      []byte
	skip     bool // neither the path nor anything below it is indexed
	partial  bool // not indexed, but descendants may be
	depth    int
	members  map[string]*jsonNode
	element  *jsonNode
	position *jsonNode         // synthetic path for array indexes
	values   map[string]uint32 // maps a scalar's text to its term id
}

// NewJSONBuilder returns a builder.
func NewJSONBuilder(o segment.JSONOptions) *JSONBuilder {
	b := &JSONBuilder{options: o, starts: []int64{0}, allowance: minJSONAllowance}
	b.root = b.node(nil, 0, false)
	return b
}

func (b *JSONBuilder) node(key []byte, depth int, skip bool) *jsonNode {
	n := &jsonNode{key: key, depth: depth, skip: skip, values: map[string]uint32{}}
	o := &b.options
	n.skip = n.skip || depth > maxJSONDepth || o.MaxLevels > 0 && depth > o.MaxLevels || underAny(string(key), o.Exclude)
	if len(o.Include) > 0 && !underAny(string(key), o.Include) {
		n.partial = true
		n.skip = n.skip || !slices.ContainsFunc(o.Include, func(r string) bool { return isUnder(r, string(key)) })
	}
	b.nodes = append(b.nodes, n)
	b.allowance -= len(key)
	b.add(pathBytes + 2*len(key))
	return n
}

func (b *JSONBuilder) member(n *jsonNode, name []byte) *jsonNode {
	if m := n.members[string(name)]; m != nil {
		return m
	}
	if n.members == nil {
		n.members = map[string]*jsonNode{}
	}
	skip := slices.Contains(b.options.ExcludeFields, string(name))
	m := b.node(jsonmatch.AppendMember(slices.Clone(n.key), name), n.depth+1, skip)
	n.members[string(name)] = m
	return m
}

func (b *JSONBuilder) elementOf(n *jsonNode) *jsonNode {
	if n.element == nil {
		key := jsonmatch.AppendElement(slices.Clone(n.key))
		n.element = b.node(key, n.depth+1, b.options.ExcludeArrays)
		n.position = b.node(append(slices.Clone(key), keyPosition), n.depth+1, n.element.skip)
	}
	return n.element
}

// Flatten returns the flattened records of a document as lists of term ids. There is at least one
// record.
func (b *JSONBuilder) Flatten(doc []byte) [][]uint32 {
	if b.allowance >= 0 {
		b.allowance += maxJSONExpansion * len(doc)
	}
	records := b.toRecords(b.flatten(b.root, doc))
	if len(records) == 0 {
		records = [][]uint32{nil}
	}
	return records
}

// Add adds the next document, which must not be NULL.
func (b *JSONBuilder) Add(doc []byte) error {
	before := b.flattened
	err := b.AddRecords(b.Flatten(doc))
	if err == nil {
		b.add(before - b.flattened) // the records are garbage now
		b.flattened = before
	}
	return err
}

// addFlattened counts memory that the result of Flatten takes.
func (b *JSONBuilder) addFlattened(n int) {
	b.flattened += n
	b.add(n)
}

// AddRecords adds the next document, given the result of Flatten, or nil for NULL.
func (b *JSONBuilder) AddRecords(records [][]uint32) error {
	for _, terms := range records {
		b.add(postingBytes * len(terms))
	}
	next := b.starts[len(b.starts)-1]
	if next+int64(len(records)) >= math.MaxUint32 || b.terms+len(b.nodes) > maxJSONParts || b.abandoned() {
		return cmp.Or(b.stopped(), ErrIndexTooLarge)
	}
	for i, terms := range records {
		for _, t := range terms {
			b.postTo = append(b.postTo, t)
			b.records = append(b.records, uint32(next)+uint32(i))
		}
	}
	b.starts = append(b.starts, next+int64(len(records)))
	return nil
}

// flatValue is a flattened JSON value. Both fields are empty if it contains no indexed scalar.
type flatValue struct {
	// records holds the records of the value's arrays that flatten to several.
	records [][]uint32
	// shared holds all other terms. They belong to every record of the enclosing array element or
	// document, including the records of sibling values.
	shared []uint32
}

// toRecords returns the records of an array element or a document.
func (b *JSONBuilder) toRecords(v flatValue) [][]uint32 {
	if len(v.records) == 0 {
		if len(v.shared) == 0 {
			return nil
		}
		return [][]uint32{v.shared}
	}
	copied := 4 * len(v.records) * len(v.shared)
	b.addFlattened(copied)
	if b.allowance -= copied; b.abandoned() {
		return nil
	}
	for i := range v.records {
		v.records[i] = append(v.records[i], v.shared...)
	}
	return v.records
}

func (b *JSONBuilder) flatten(n *jsonNode, value []byte) flatValue {
	i := jsontext.SkipSpace(value, 0)
	if n.skip || i >= len(value) || b.abandoned() {
		return flatValue{}
	}
	switch value[i] {
	case '{':
		return b.flattenObject(n, value)
	case '[':
		records := b.flattenArray(n, value)
		if len(records) == 1 {
			return flatValue{shared: records[0]}
		}
		return flatValue{records: records}
	}
	text, ok := jsontext.Scalar(value)
	if !ok || n.partial {
		return flatValue{}
	}
	b.addFlattened(recordBytes)
	return flatValue{shared: []uint32{b.term(n, text)}}
}

func (b *JSONBuilder) term(n *jsonNode, text []byte) uint32 {
	t, ok := n.values[string(text)]
	if !ok {
		t = uint32(b.terms)
		n.values[string(text)] = t
		b.terms++
		b.add(termBytes + 2*len(text))
	}
	return t
}

func (b *JSONBuilder) flattenObject(n *jsonNode, value []byte) (out flatValue) {
	b.eachLastMember(value, func(key, v []byte) {
		if !b.abandoned() {
			member := b.flatten(b.member(n, key), v)
			out.records, out.shared = append(out.records, member.records...), append(out.shared, member.shared...)
		}
	})
	return out
}

// eachLastMember calls f for each member of a JSON object, passing the unquoted key. If a key is
// duplicated, only its last occurrence is visited. It may skip members once the builder is abandoned.
func (b *JSONBuilder) eachLastMember(value []byte, f func(key, v []byte)) {
	type member struct{ key, v []byte }
	const memberBytes = 48 * 5 / 2 // the list exists twice while it grows
	var list []member
	jsontext.EachMember(value, func(k, v []byte) bool {
		b.add(memberBytes)
		list = append(list, member{jsontext.Unquote(k), v})
		return !b.abandoned()
	})
	if b.abandoned() {
		return
	}
	slices.SortStableFunc(list, func(a, c member) int { return bytes.Compare(a.key, c.key) })
	for i, m := range list {
		if i+1 == len(list) || !bytes.Equal(m.key, list[i+1].key) {
			f(m.key, m.v)
		}
	}
	if !b.abandoned() { // an abandoned builder has skipped values, so it must stay over its limit
		b.add(-memberBytes * len(list))
	}
}

func (b *JSONBuilder) flattenArray(n *jsonNode, value []byte) [][]uint32 {
	var out [][]uint32
	e := b.elementOf(n)
	k := 0
	jsontext.EachItem(value, func(v []byte) bool {
		records := b.toRecords(b.flatten(e, v))
		if len(records) > 0 {
			at := b.term(n.position, strconv.AppendInt(nil, int64(k), 10))
			for i := range records {
				records[i] = append(records[i], at)
			}
			b.addFlattened(4 * len(records))
			out = append(out, records...)
		}
		k++
		return !e.skip && !b.abandoned()
	})
	return out
}

// Append appends the finished index.
func (b *JSONBuilder) Append(dst []byte) ([]byte, error) {
	nodes := slices.DeleteFunc(slices.Clone(b.nodes), func(n *jsonNode) bool { return len(n.values) == 0 })
	slices.SortFunc(nodes, func(a, c *jsonNode) int { return bytes.Compare(a.key, c.key) })
	order := make([]uint32, b.terms) // term id -> sorted position
	pathOf := make([]uint32, b.terms)
	first := make([]int64, 1, len(nodes)+1)
	var keys, terms [][]byte
	for i, n := range nodes {
		if err := b.stopped(); err != nil {
			return nil, err
		}
		keys = append(keys, n.key)
		for _, text := range slices.Sorted(maps.Keys(n.values)) {
			order[n.values[text]], pathOf[n.values[text]] = uint32(len(terms)), uint32(i)
			terms = append(terms, []byte(text))
		}
		first = append(first, int64(len(terms)))
	}
	lists, starts := b.group(order, pathOf, len(nodes))
	posts := appendPostings(nil, lists, starts)
	s := sections{b.appendOptions(len(nodes)), nil, nil, encoding.AppendFOR(nil, first), nil, nil, encoding.AppendFOR(nil, b.starts), posts}
	s[1], s[2] = appendStringList(keys)
	s[4], s[5] = appendStringList(terms)
	return s.append(dst), nil
}

func (b *JSONBuilder) appendOptions(paths int) []byte {
	o := &b.options
	out := binary.AppendUvarint(nil, uint64(max(o.MaxLevels, 0)))
	arrays := uint64(0)
	if o.ExcludeArrays {
		arrays = 1
	}
	out = binary.AppendUvarint(out, arrays)
	for _, l := range [][]string{o.Include, o.Exclude, o.ExcludeFields} {
		out = binary.AppendUvarint(out, uint64(len(l)))
		for _, s := range l {
			out = binary.AppendUvarint(out, uint64(len(s)))
			out = append(out, s...)
		}
	}
	out = binary.AppendUvarint(out, uint64(paths))
	out = binary.AppendUvarint(out, uint64(b.terms))
	return binary.AppendUvarint(out, uint64(b.starts[len(b.starts)-1]))
}

// group builds the posting lists with a counting sort: one per term in sorted order, then one per
// path.
func (b *JSONBuilder) group(order, pathOf []uint32, paths int) (lists, starts []uint32) {
	n := len(order) + paths
	starts = make([]uint32, n+2)
	for _, t := range b.postTo {
		starts[order[t]+2]++
		starts[len(order)+int(pathOf[t])+2]++
	}
	for i := 1; i < len(starts); i++ {
		starts[i] += starts[i-1]
	}
	lists = make([]uint32, starts[n+1])
	put := func(at int, record uint32) {
		lists[starts[at+1]] = record
		starts[at+1]++
	}
	for i, t := range b.postTo {
		put(int(order[t]), b.records[i])
		put(len(order)+int(pathOf[t]), b.records[i])
	}
	return lists, starts[:n+1]
}
