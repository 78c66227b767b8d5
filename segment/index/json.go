package index

import (
	"encoding/binary"
	"slices"
	"sort"
	"unsafe"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/json/jsonmatch"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// JSON is a JSON index over flattened records. A document has one record per array element, which
// holds the element's scalars and the scalars of its enclosing objects. For example,
// {"a":[1,2],"b":3} becomes {a[0]=1, b=3} and {a[1]=2, b=3}. Sibling arrays are not
// cross-multiplied, so a predicate that spans two of them yields candidates that must be rechecked.
//
// There is a posting list of records for each term (a path and a scalar) and for each path. The
// sections are
//
//	options        JSONOptions, and the path, term and record counts
//	path offsets   FOR-encoded
//	path keys      sorted
//	first terms    per path, then the term count; FOR-encoded
//	term offsets   FOR-encoded
//	term values    sorted within each path
//	first records  per document, then the record count; FOR-encoded
//	postings       as in Inverted: terms first, then paths
//
// Array indexes are stored as terms of a synthetic path that ends in keyPosition. JSON is safe for
// concurrent use.
type JSON struct {
	options []byte // decoded for each use, because the lists can be long and every segment repeats them
	paths   stringList
	terms   stringList
	first   *encoding.FOR[int64] // first term of each path
	records *encoding.FOR[int64]
	posts   *Inverted
	docs    uint32
	total   uint32 // number of flattened records
}

var _ segment.JSONIndex = (*JSON)(nil)

// keyPosition is appended to the path key of an array element to form the synthetic path under
// which the element's array position is indexed. No object member key starts with this byte.
const keyPosition = 0x03

const jsonParts = 8

// OpenJSON opens the index encoded in buf. docs is the segment's document count.
func OpenJSON(buf []byte, docs uint32) (*JSON, error) {
	s, err := openSections(buf, jsonParts)
	if err != nil {
		return nil, err
	}
	x := &JSON{docs: docs}
	paths, terms, err := x.readOptions(s[0])
	if err != nil {
		return nil, err
	}
	if x.paths, err = openStringList(s[1], s[2], paths); err != nil {
		return nil, err
	}
	if err := x.readFirst(s[3], paths, terms); err != nil {
		return nil, err
	}
	if x.terms, err = openStringList(s[4], s[5], terms); err != nil {
		return nil, err
	}
	if docs == 0 && x.total != 0 {
		return nil, segment.Corruptf("the JSON index of an empty segment has %d flattened documents, expected 0", x.total)
	}
	if x.records, err = encoding.NewFOR[int64](s[6], int(docs)+1); err != nil {
		return nil, err
	}
	if x.posts, err = OpenInverted(s[7], terms+paths, x.total); err != nil {
		return nil, err
	}
	return x, nil
}

// maxJSONParts limits the path and term counts, so that their sum fits in a posting list id.
const maxJSONParts = 1 << 30

func (x *JSON) readOptions(b []byte) (paths, terms int, err error) {
	r := partReader{b: b}
	x.options = b
	r.options()
	p, t, records := r.uvarint(), r.uvarint(), r.uvarint()
	if r.bad || len(r.b) != 0 || p > maxJSONParts || t > maxJSONParts || records >= 1<<32 {
		return 0, 0, segment.Corruptf("invalid JSON index options")
	}
	x.total = uint32(records)
	return int(p), int(t), nil
}

func (x *JSON) readFirst(b []byte, paths, terms int) error {
	var err error
	if x.first, err = encoding.NewFOR[int64](b, paths+1); err != nil {
		return err
	}
	first := make([]int64, paths+1)
	x.first.Read(0, first)
	if first[0] != 0 || first[paths] != int64(terms) || !slices.IsSorted(first) {
		return segment.Corruptf("the term list of a JSON index is inconsistent with its path list")
	}
	return nil
}

// termsOf returns the ids [from, to) of a path's terms.
func (x *JSON) termsOf(path int) (from, to int) {
	var bounds [2]int64
	x.first.Read(uint32(path), bounds[:])
	return int(bounds[0]), int(bounds[1])
}

// Sizes returns the number of paths, terms and flattened records.
func (x *JSON) Sizes() (paths, terms int, records uint32) { return x.paths.n, x.terms.n, x.total }

// Check validates the whole index.
func (x *JSON) Check() error {
	if err := x.paths.check(); err != nil {
		return err
	}
	if err := x.terms.check(); err != nil {
		return err
	}
	all := make([]int64, x.docs+1)
	x.records.Read(0, all)
	if all[0] != 0 || all[x.docs] != int64(x.total) || !sort.SliceIsSorted(all, func(i, j int) bool { return all[i] < all[j] }) {
		return segment.Corruptf("a JSON index has an invalid mapping from rows to flattened documents")
	}
	return x.posts.Check()
}

// find returns the position of a path.
func (x *JSON) find(key string) (int, bool) { return x.paths.find(0, x.paths.n, []byte(key)) }

// toDocs maps flattened records to their documents.
func (x *JSON) toDocs(records *roaring.Bitmap) *roaring.Bitmap {
	out := roaring.New()
	c := recordCursor{x: x}
	list := make([]uint32, 0, 512)
	for it := records.Iterator(); it.HasNext(); {
		doc, end := c.docOf(it.Next())
		if len(list) == cap(list) {
			out.AddMany(list)
			list = list[:0]
		}
		list = append(list, doc)
		it.AdvanceIfNeeded(end)
	}
	out.AddMany(list)
	return out
}

// toRecords returns all flattened records of docs.
func (x *JSON) toRecords(docs *roaring.Bitmap) *roaring.Bitmap {
	out := roaring.New()
	var b [2]int64
	for it := docs.Iterator(); it.HasNext(); {
		d := it.Next()
		x.records.Gather([]uint32{d, d + 1}, b[:])
		if b[0] >= 0 && b[0] < b[1] && b[1] <= int64(x.total) {
			segment.AppendRange(out, uint32(b[0]), uint32(b[1]))
		}
	}
	return out
}

// recordCursor maps ascending record numbers to documents, decoding the offsets of 512 documents at
// a time.
type recordCursor struct {
	x     *JSON
	from  uint32 // first[i] is the first flattened record of document from+i
	first [513]int64
	n     int // number of documents loaded, starting at from
}

// docOf returns the document of a record and the first record of the next document.
func (c *recordCursor) docOf(record uint32) (doc, end uint32) {
	if c.n == 0 || int64(record) >= c.first[c.n] {
		c.load(record)
	}
	i := sort.Search(c.n, func(i int) bool { return c.first[i+1] > int64(record) })
	if i == c.n { // corrupt: the record belongs to no document
		return c.from + uint32(c.n-1), c.x.total
	}
	return c.from + uint32(i), uint32(min(c.first[i+1], int64(c.x.total)))
}

// load decodes the block of offsets that covers record.
func (c *recordCursor) load(record uint32) {
	docs := int(c.x.docs)
	stretch := sort.Search((docs+511)/512, func(i int) bool {
		var b [1]int64
		c.x.records.Gather([]uint32{uint32(min(docs, 512*(i+1)))}, b[:])
		return b[0] > int64(record)
	})
	stretch = min(stretch, max(0, (docs-1)/512))
	c.from = uint32(512 * stretch)
	c.n = min(512, docs-512*stretch)
	c.x.records.Read(c.from, c.first[:c.n+1])
}

// covers reports whether the index holds all values of a path.
func (x *JSON) covers(p jsonmatch.Path) bool {
	r := partReader{b: x.options}
	options := r.options()
	return coversPath(&options, p)
}

// partReader decodes varints and strings. It sets bad on truncated input.
type partReader struct {
	b   []byte
	bad bool
}

func (r *partReader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.b, r.bad = nil, true
		return 0
	}
	r.b = r.b[n:]
	return v
}

// options returns options whose strings point into the input.
func (r *partReader) options() segment.JSONOptions {
	o := segment.JSONOptions{MaxLevels: int(r.uvarint()), ExcludeArrays: r.uvarint() != 0}
	o.Include, o.Exclude, o.ExcludeFields = r.strings(), r.strings(), r.strings()
	return o
}

func (r *partReader) string() string {
	n := r.uvarint()
	if n > uint64(len(r.b)) {
		r.b, r.bad = nil, true
		return ""
	}
	s := unsafe.String(unsafe.SliceData(r.b), n)
	r.b = r.b[n:]
	return s
}

func (r *partReader) strings() []string {
	n := r.uvarint()
	if n > uint64(len(r.b)) {
		r.bad = true
		return nil
	}
	var out []string
	for range n {
		out = append(out, r.string())
	}
	return out
}
