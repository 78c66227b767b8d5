package file

import (
	"encoding/binary"
)

// Types of Thrift's compact protocol.
const (
	thriftNone = iota // the end of a struct, or a value that has been consumed
	thriftTrue
	thriftFalse
	thriftByte
	thriftI16
	thriftI32
	thriftI64
	thriftDouble
	thriftBinary
	thriftList
	thriftSet
	thriftMap
	thriftStruct
)

// maxThriftDepth is far above the nesting of any Parquet structure.
const maxThriftDepth = 32

// thriftReader reads Thrift's compact protocol, in which Parquet encodes its footer and page
// headers. Unlike generated Thrift code, it never allocates memory for a size that the input
// declares. After the first error every method returns a zero value.
type thriftReader struct {
	b     []byte
	typ   byte // type of the next value
	depth int
	err   error
}

func newThriftReader(b []byte) *thriftReader { return &thriftReader{b: b, typ: thriftStruct} }

func (r *thriftReader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = corruptf(format, args...)
	}
	r.b, r.typ = nil, thriftNone
}

// consume marks the next value as read, and reports whether its type is in the range lo to hi.
func (r *thriftReader) consume(lo, hi byte) bool {
	if r.typ < lo || r.typ > hi {
		r.fail("unexpected Thrift type %d in metadata", r.typ)
	}
	r.typ = thriftNone
	return r.err == nil
}

func (r *thriftReader) take(n uint64) []byte {
	if n > uint64(len(r.b)) {
		r.fail("metadata or a page is truncated")
		return nil
	}
	b := r.b[:n]
	r.b = r.b[n:]
	return b
}

func (r *thriftReader) takeByte() byte {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *thriftReader) takeVarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.fail("metadata or a page is truncated")
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *thriftReader) takeZigzag() int64 {
	v := r.takeVarint()
	return int64(v>>1) ^ -int64(v&1)
}

func (r *thriftReader) readInt() int64 {
	single := r.typ == thriftByte
	switch {
	case !r.consume(thriftByte, thriftI64):
		return 0
	case single:
		return int64(int8(r.takeByte()))
	}
	return r.takeZigzag()
}

// readCount reads a size or count, which must fit a non-negative int32.
func (r *thriftReader) readCount() int {
	v := r.readInt()
	if v < 0 || v >= 1<<31 {
		r.fail("invalid size %d in metadata", v)
		return 0
	}
	return int(v)
}

func (r *thriftReader) readBool() bool {
	v := r.typ == thriftTrue
	return r.consume(thriftTrue, thriftFalse) && v
}

// readBytes returns a slice of the input.
func (r *thriftReader) readBytes() []byte {
	if !r.consume(thriftBinary, thriftBinary) {
		return nil
	}
	return r.take(r.takeVarint())
}

// readStruct calls field with the id of each field. A value that field does not read is skipped.
func (r *thriftReader) readStruct(field func(id int64)) {
	if !r.consume(thriftStruct, thriftStruct) {
		return
	}
	for id := int64(0); r.err == nil; {
		head := r.takeByte()
		if head&15 == thriftNone {
			return
		}
		if id += int64(head >> 4); head>>4 == 0 {
			id = r.takeZigzag()
		}
		r.nested(head&15, func() { field(id) })
	}
}

// readList calls element for each element. A value that element does not read is skipped.
func (r *thriftReader) readList(element func()) {
	if !r.consume(thriftList, thriftSet) {
		return
	}
	head := r.takeByte()
	n := uint64(head >> 4)
	if n == 15 {
		n = r.takeVarint()
	}
	for ; n > 0 && r.err == nil; n-- {
		r.nested(elementType(head&15), element)
	}
}

// elementType returns the type by which an element is read. A boolean element takes one byte, so
// every element consumes input and a declared count cannot cause an endless loop.
func elementType(typ byte) byte {
	if typ == thriftTrue || typ == thriftFalse {
		return thriftByte
	}
	return typ
}

// nested reads one value inside a struct or container.
func (r *thriftReader) nested(typ byte, read func()) {
	if r.depth == maxThriftDepth {
		r.fail("metadata is nested too deeply")
	} else if typ == thriftNone {
		r.fail("unexpected Thrift type %d in metadata", typ)
	}
	if r.err != nil {
		return
	}
	r.depth++
	r.typ = typ
	read()
	r.skip()
	r.depth--
}

// skip passes over the next value unless it has been consumed.
func (r *thriftReader) skip() {
	switch r.typ {
	case thriftNone, thriftTrue, thriftFalse:
	case thriftByte, thriftI16, thriftI32, thriftI64:
		r.readInt()
	case thriftDouble:
		r.take(8)
	case thriftBinary:
		r.readBytes()
	case thriftList, thriftSet:
		r.readList(func() {})
	case thriftStruct:
		r.readStruct(func(int64) {})
	case thriftMap:
		n, types := r.takeVarint(), byte(0)
		if n > 0 {
			types = r.takeByte()
		}
		for ; n > 0 && r.err == nil; n-- {
			r.nested(elementType(types>>4), func() {})
			r.nested(elementType(types&15), func() {})
		}
	default:
		r.fail("unexpected Thrift type %d in metadata", r.typ)
	}
	r.typ = thriftNone
}
