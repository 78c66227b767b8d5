package index

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// sections is the container layout of an index with several parts: a header with the length
// (uint64) of each part, followed by the parts. The header and each part are zero-padded to a
// multiple of 64 bytes.
type sections [][]byte

func (s sections) append(dst []byte) []byte {
	base := len(dst)
	for _, p := range s {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(len(p)))
	}
	dst = padZeros(dst, base)
	for _, p := range s {
		dst = padZeros(append(dst, p...), base)
	}
	return dst
}

func padZeros(b []byte, base int) []byte {
	for (len(b)-base)%64 != 0 {
		b = append(b, 0)
	}
	return b
}

// openSections returns n parts, which must make up all of buf.
func openSections(buf []byte, n int) (sections, error) {
	at := (8*n + 63) &^ 63
	if len(buf) < at {
		return nil, segment.Corruptf("invalid index size of %d bytes", len(buf))
	}
	out := make(sections, n)
	for i := range out {
		size := binary.LittleEndian.Uint64(buf[8*i:])
		if size > uint64(len(buf)-at) {
			return nil, segment.Corruptf("index part %d is out of bounds", i)
		}
		out[i] = buf[at : at+int(size) : at+int(size)]
		at = min(len(buf), (at+int(size)+63)&^63)
	}
	if at != len(buf) {
		return nil, segment.Corruptf("%d unexpected bytes after an index", len(buf)-at)
	}
	return out, nil
}

// stringList is a list of strings with FOR-encoded offsets.
type stringList struct {
	offsets *encoding.FOR[int64]
	data    []byte
	n       int
}

func appendStringList(list [][]byte) (offsets, data []byte) {
	ends := make([]int64, len(list)+1)
	for i, t := range list {
		data = append(data, t...)
		ends[i+1] = int64(len(data))
	}
	return encoding.AppendFOR(nil, ends), data
}

func openStringList(offsets, data []byte, n int) (stringList, error) {
	f, err := encoding.NewFOR[int64](offsets, n+1)
	return stringList{f, data, n}, err
}

// at returns string i, or nil if its offsets are corrupt (see check).
func (l *stringList) at(i int) []byte {
	var b [2]int64
	docs := [2]uint32{uint32(i), uint32(i + 1)}
	l.offsets.Gather(docs[:], b[:])
	if b[0] < 0 || b[0] > b[1] || b[1] > int64(len(l.data)) {
		return nil
	}
	return l.data[b[0]:b[1]]
}

// search returns the lower bound of key in the sorted range [from, to).
func (l *stringList) search(from, to int, key []byte) int {
	return from + sort.Search(to-from, func(i int) bool { return bytes.Compare(l.at(from+i), key) >= 0 })
}

// find returns the position of key in the sorted range [from, to).
func (l *stringList) find(from, to int, key []byte) (int, bool) {
	i := l.search(from, to, key)
	return i, i < to && bytes.Equal(l.at(i), key)
}

// check verifies that the offsets ascend and cover the data.
func (l *stringList) check() error {
	all := make([]int64, l.n+1)
	l.offsets.Read(0, all)
	if all[0] != 0 || all[l.n] != int64(len(l.data)) || !slices.IsSorted(all) {
		return segment.Corruptf("index strings are not contiguous")
	}
	return nil
}

// appendPostings appends postings in the form of an inverted index: lists[starts[i]:starts[i+1]]
// are the ascending documents of posting i.
func appendPostings(dst []byte, lists, starts []uint32) []byte {
	offsets := make([]int64, len(starts))
	body := make([]byte, 0, 3*len(lists)+2*len(starts)) // a sparse list takes about three bytes per document
	for i := range len(starts) - 1 {
		offsets[i] = int64(len(body))
		body = appendPosting(body, lists[starts[i]:starts[i+1]])
	}
	offsets[len(starts)-1] = int64(len(body))
	head, table := make([]byte, invertedHead), encoding.SizeFOR(offsets)
	binary.LittleEndian.PutUint64(head, uint64(table))
	dst = append(slices.Grow(dst, invertedHead+table+len(body)), head...)
	dst = encoding.AppendFOR(dst, offsets)
	return append(dst, body...)
}
