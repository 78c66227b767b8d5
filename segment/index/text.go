package index

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/blevesearch/vellum"

	"github.com/alluviumdb/alluvium/internal/fulltext"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// Text is a full-text index: an FST that maps each word to its ordinal, and a posting list per
// word. Word positions are not stored, so a phrase query yields candidates that must be rechecked.
// The sections are
//
//	head      word count (uvarint)
//	words     vellum FST, version 1
//	not NULL  roaring bitmap of documents
//	postings  as in Inverted
//
// Text is safe for concurrent use. vellum does not validate its input, so reads go through
// guardFST.
type Text struct {
	fst   *vellum.FST
	posts *Inverted
	valid *roaring.Bitmap
	words int
	docs  uint32
}

var _ segment.TextIndex = (*Text)(nil)

const textParts = 4

// OpenText opens the index encoded in buf. docs is the segment's document count.
func OpenText(buf []byte, docs uint32) (x *Text, err error) {
	s, err := openSections(buf, textParts)
	if err != nil {
		return nil, err
	}
	n, k := binary.Uvarint(s[0])
	if k != len(s[0]) || n > maxJSONParts {
		return nil, segment.Corruptf("invalid text index header")
	}
	x = &Text{words: int(n), docs: docs}
	if x.valid, err = encoding.OpenBitmap(s[2], docs); err != nil {
		return nil, err
	}
	if x.posts, err = OpenInverted(s[3], x.words, docs); err != nil {
		return nil, err
	}
	err = guardFST(func() error {
		x.fst, err = vellum.Load(s[1])
		if err == nil && x.fst.Len() != x.words {
			return segment.Corruptf("the term dictionary of a text index has %d words, expected %d", x.fst.Len(), x.words)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return x, nil
}

// guardFST converts panics and errors from vellum into ErrCorrupt.
func guardFST(f func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			if err = segment.Fault(r); err == nil {
				err = segment.Corruptf("the term dictionary of a text index is malformed")
			}
		}
	}()
	if err = f(); err != nil && !errors.Is(err, segment.ErrCorrupt) {
		err = segment.Corruptf("invalid term dictionary in a text index: %v", err)
	}
	return err
}

// Words returns the number of distinct words.
func (x *Text) Words() int { return x.words }

// Check validates the whole index.
func (x *Text) Check() error {
	next := uint64(0)
	var last []byte
	err := x.eachWord("", func(word []byte, id uint64) error {
		if id != next || next > 0 && bytes.Compare(last, word) >= 0 {
			return segment.Corruptf("invalid word %d in a text index", next)
		}
		last, next = append(last[:0], word...), next+1
		return nil
	})
	if err == nil && next != uint64(x.words) {
		err = segment.Corruptf("the term dictionary of a text index has %d words, expected %d", next, x.words)
	}
	if err != nil {
		return err
	}
	return x.posts.Check()
}

// eachWord calls f for the words that begin with a prefix, in order.
func (x *Text) eachWord(prefix string, f func(word []byte, id uint64) error) error {
	var inner error
	err := guardFST(func() error {
		it, err := x.fst.Iterator([]byte(prefix), prefixEnd([]byte(prefix)))
		for n := 0; err == nil; n++ {
			if n > x.words {
				return segment.Corruptf("the term dictionary of a text index has more than %d words", x.words)
			}
			word, id := it.Current()
			if inner = f(word, id); inner != nil {
				return nil
			}
			err = it.Next()
		}
		if errors.Is(err, vellum.ErrIteratorDone) {
			err = nil
		}
		return err
	})
	if err == nil {
		err = inner
	}
	return err
}

// prefixEnd returns the exclusive upper bound of the keys with the given prefix, or nil if there is
// no such bound.
func prefixEnd(prefix []byte) []byte {
	end := slices.Clone(prefix)
	for len(end) > 0 {
		if end[len(end)-1]++; end[len(end)-1] != 0 {
			return end
		}
		end = end[:len(end)-1]
	}
	return nil
}

// Match implements segment.TextIndex.
func (x *Text) Match(q *fulltext.Query, stop func() error) (*roaring.Bitmap, bool, error) {
	switch {
	case q.All:
		return x.valid.Clone(), true, nil
	case q.Word != "":
		docs, err := x.word(q.Word)
		return docs, true, err
	case len(q.Phrase) > 0:
		docs, err := x.phrase(q.Phrase, stop)
		return docs, false, err
	case q.Pattern != nil:
		docs, err := x.pattern(q.Pattern, stop)
		return docs, true, err
	}
	return x.boolean(q, stop)
}

// Terms implements segment.TextIndex. For a corrupt index it returns 0; Match
// then returns the error.
func (x *Text) Terms(q *fulltext.Query) int {
	switch {
	case q.Word != "":
		return 1
	case len(q.Phrase) > 0:
		return len(q.Phrase)
	case q.Pattern != nil:
		from, to := x.firstWord([]byte(q.Pattern.Prefix)), x.words
		if end := prefixEnd([]byte(q.Pattern.Prefix)); end != nil {
			to = x.firstWord(end)
		}
		return max(to-from, 0)
	}
	n := 0
	for _, c := range q.Clauses {
		n += x.Terms(c.Query)
	}
	return n
}

// MatchBytes implements segment.TextIndex.
func (x *Text) MatchBytes(q *fulltext.Query) int64 {
	bitmap := int64(x.docs) / 8
	if len(q.Clauses) == 0 {
		return 2 * bitmap // the result, and the next word of a phrase
	}
	var clause int64
	for _, c := range q.Clauses {
		clause = max(clause, x.MatchBytes(c.Query))
	}
	return clause + min(3, int64(len(q.Clauses)-1))*bitmap // boolean keeps one for each Occur
}

// firstWord returns the ordinal of the first word that is greater than or equal to key.
func (x *Text) firstWord(key []byte) int {
	n := x.words
	err := guardFST(func() error {
		it, err := x.fst.Iterator(key, nil)
		if errors.Is(err, vellum.ErrIteratorDone) {
			return nil
		}
		if err == nil {
			_, id := it.Current()
			n = int(min(id, uint64(x.words)))
		}
		return err
	})
	if err != nil {
		return 0
	}
	return n
}

func (x *Text) word(word string) (*roaring.Bitmap, error) {
	docs := roaring.New()
	err := guardFST(func() error {
		id, found, err := x.fst.Get([]byte(word))
		if err == nil && found {
			err = x.addDocs(id, docs)
		}
		return err
	})
	return docs, err
}

// addDocs adds the documents of a word.
func (x *Text) addDocs(id uint64, docs *roaring.Bitmap) error {
	if id >= uint64(x.words) {
		return segment.Corruptf("text index word %d is out of range (%d words)", id, x.words)
	}
	p, err := x.posts.Postings(uint32(id))
	if err == nil {
		docs.Or(p)
	}
	return err
}

// phrase returns the documents that have all words.
func (x *Text) phrase(words []string, stop func() error) (*roaring.Bitmap, error) {
	docs, err := x.word(words[0])
	for _, w := range words[1:] {
		if err = cmp.Or(err, stop()); err != nil || docs.IsEmpty() {
			break
		}
		var next *roaring.Bitmap
		if next, err = x.word(w); err == nil {
			docs.And(next)
		}
	}
	return docs, err
}

func (x *Text) pattern(p *fulltext.Pattern, stop func() error) (*roaring.Bitmap, error) {
	docs := roaring.New()
	err := x.eachWord(p.Prefix, func(word []byte, id uint64) error {
		if p.Match(word, stop) {
			if err := x.addDocs(id, docs); err != nil {
				return err
			}
		}
		return stop()
	})
	return docs, err
}

// boolean combines clauses as fulltext.Query.Combine does. An inexact MustNot clause is ignored,
// because subtracting its candidates could drop true matches.
func (x *Text) boolean(q *fulltext.Query, stop func() error) (*roaring.Bitmap, bool, error) {
	var must, should, not *roaring.Bitmap
	exact := true
	for _, c := range q.Clauses {
		docs, ok, err := x.Match(c.Query, stop)
		if err = cmp.Or(err, stop()); err != nil {
			return nil, false, err
		}
		switch exact = exact && ok; {
		case c.Occur == fulltext.MustNot && !ok:
		case c.Occur == fulltext.MustNot:
			not = union(not, docs)
		case c.Occur == fulltext.Should:
			should = union(should, docs)
		case must == nil:
			must = docs
		default:
			must.And(docs)
		}
	}
	switch {
	case must == nil && should == nil:
		return roaring.New(), true, nil
	case must == nil:
		must = should
	}
	if not != nil {
		must.AndNot(not)
	}
	return must, exact, nil
}

func union(a, b *roaring.Bitmap) *roaring.Bitmap {
	if a == nil {
		return b
	}
	a.Or(b)
	return a
}

// TextBuilder builds a text index.
type TextBuilder struct {
	builderLimits
	words  map[string]uint32
	postTo []uint32
	// docs is parallel to postTo: document docs[i] contains word postTo[i]. Document numbers
	// ascend.
	docs  []uint32
	valid *roaring.Bitmap
}

// wordCopies is the memory for each byte of a distinct word. The FST of words that share little is larger than they are.
const wordCopies = 6

// NewTextBuilder returns a builder.
func NewTextBuilder() *TextBuilder {
	return &TextBuilder{words: map[string]uint32{}, valid: roaring.New()}
}

// Words tokenizes text and returns the ids of its distinct words.
func (b *TextBuilder) Words(text []byte) []uint32 {
	var out []uint32
	fulltext.EachWord(text, func(w []byte) bool {
		id, ok := b.words[string(w)]
		if !ok {
			id = uint32(len(b.words))
			b.words[string(w)] = id
			b.add(termBytes + wordCopies*len(w))
		}
		out = append(out, id)
		return !b.exceeded()
	})
	slices.Sort(out)
	return slices.Compact(out)
}

// Add adds a document with the result of Words. Documents must be added in ascending order.
func (b *TextBuilder) Add(doc uint32, words []uint32) {
	if b.add(postingBytes * len(words)); b.exceeded() {
		return
	}
	b.valid.Add(doc)
	for _, w := range words {
		b.postTo = append(b.postTo, w)
		b.docs = append(b.docs, doc)
	}
}

// Append appends the finished index. It returns ErrIndexTooLarge if there are too many words, or if
// the builder has exceeded MaxBytes.
func (b *TextBuilder) Append(dst []byte) ([]byte, error) {
	if len(b.words) > maxJSONParts || b.exceeded() {
		return nil, cmp.Or(b.stopped(), ErrIndexTooLarge)
	}
	var buf bytes.Buffer
	w, err := vellum.New(&buf, nil)
	if err != nil {
		return nil, err
	}
	order := make([]uint32, len(b.words))
	for i, word := range slices.Sorted(maps.Keys(b.words)) {
		order[b.words[word]] = uint32(i)
		if err := cmp.Or(b.stopped(), w.Insert([]byte(word), uint64(i))); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	ids := make([]uint32, len(b.postTo))
	for i, t := range b.postTo {
		ids[i] = order[t]
	}
	at, starts := groupByID(ids, len(b.words), nil)
	for i, k := range at {
		at[i] = b.docs[k]
	}
	posts := appendPostings(nil, at, starts)
	b.valid.RunOptimize()
	valid, err := encoding.AppendBitmap(nil, b.valid)
	if err != nil {
		return nil, err
	}
	return sections{binary.AppendUvarint(nil, uint64(len(b.words))), buf.Bytes(), valid, posts}.append(dst), nil
}
