package batchcodec

import (
	"encoding/binary"
	"fmt"
)

// verifier validates FlatBuffers metadata before the Arrow library, which trusts its counts when
// allocating, reads it. It bounds-checks every table, vector and string, and rejects dictionaries,
// unions and compression.
type verifier struct {
	b []byte
	// left is the number of FlatBuffers tables that may still be visited. It bounds the work on
	// malicious input that references the same table many times.
	left int
	// textLeft is the number of bytes that strings may still take. The library copies a string for each reference to it.
	textLeft int
	bad      bool
}

// Message headers and field slots of Arrow's flatbuffers.
const (
	headerSchema      = 1
	headerRecordBatch = 3

	messageHeaderType = 1
	messageHeader     = 2

	schemaFields   = 1
	schemaMetadata = 2

	fieldName       = 0
	fieldTypeKind   = 2
	fieldType       = 3
	fieldDictionary = 4
	fieldChildren   = 5
	fieldMetadata   = 6

	typeTimestamp = 10
	typeUnion     = 14

	timestampZone = 1

	batchNodes       = 1
	batchBuffers     = 2
	batchCompression = 3
	batchVariadic    = 4
)

// maxDepth bounds the nesting of fields: one for each array dimension, and one for the elements.
const maxDepth = maxExtraDimensions + 2

// Limits on the metadata of a message. A field takes at least two tables, and about 300 bytes in the library.
const (
	maxTables    = 20_000
	maxTextBytes = 2 << 20
)

// verify checks the metadata of one message.
func verify(meta []byte) error {
	v := &verifier{b: meta, left: min(len(meta)/8+1, maxTables), textLeft: maxTextBytes}
	root := v.table(v.ref(0))
	kind := v.u8(v.slot(root, messageHeaderType, 1))
	header := v.child(root, messageHeader)
	switch kind {
	case headerSchema:
		v.schema(header)
	case headerRecordBatch:
		v.batch(header)
	default:
		v.bad = true
	}
	if v.left < 0 || v.textLeft < 0 {
		return fmt.Errorf("%w: the schema has too many fields, or more than %d bytes of names and metadata", ErrMalformed, maxTextBytes)
	}
	if v.bad {
		return fmt.Errorf("%w: invalid metadata", ErrMalformed)
	}
	return nil
}

func (v *verifier) schema(t int) {
	for _, f := range v.tables(t, schemaFields) {
		v.field(f, maxDepth)
	}
	v.metadata(t, schemaMetadata)
}

func (v *verifier) field(t, depth int) {
	if depth == 0 || v.slot(t, fieldDictionary, 4) != 0 || v.u8(v.slot(t, fieldTypeKind, 1)) == typeUnion {
		v.bad = true
	}
	if v.bad {
		return
	}
	v.text(t, fieldName)
	if typ := v.child(t, fieldType); v.u8(v.slot(t, fieldTypeKind, 1)) == typeTimestamp {
		v.text(typ, timestampZone)
	}
	v.metadata(t, fieldMetadata)
	for _, c := range v.tables(t, fieldChildren) {
		v.field(c, depth-1)
	}
}

// metadata verifies a vector of key-value pairs.
func (v *verifier) metadata(t, slot int) {
	for _, kv := range v.tables(t, slot) {
		v.text(kv, 0)
		v.text(kv, 1)
	}
}

func (v *verifier) batch(t int) {
	const structBytes = 16
	v.vector(t, batchNodes, structBytes)
	v.vector(t, batchBuffers, structBytes)
	if v.slot(t, batchCompression, 4) != 0 || v.slot(t, batchVariadic, 4) != 0 {
		v.bad = true
	}
}

// within reports whether [p, p+n) is in bounds, and sets v.bad if not.
func (v *verifier) within(p, n int) bool {
	if p < 0 || n < 0 || p > len(v.b) || n > len(v.b)-p {
		v.bad = true
	}
	return !v.bad
}

func (v *verifier) u8(p int) int {
	if p == 0 || !v.within(p, 1) {
		return 0
	}
	return int(v.b[p])
}

func (v *verifier) u16(p int) int {
	if !v.within(p, 2) {
		return 0
	}
	return int(binary.LittleEndian.Uint16(v.b[p:]))
}

func (v *verifier) u32(p int) int {
	if !v.within(p, 4) {
		return 0
	}
	return int(binary.LittleEndian.Uint32(v.b[p:]))
}

// ref returns the position that the relative FlatBuffers offset at p points to.
func (v *verifier) ref(p int) int { return p + v.u32(p) }

// table checks the table at p and its vtable and returns p.
func (v *verifier) table(p int) int {
	if v.left--; v.left < 0 {
		v.bad = true
	}
	vt := p - int(int32(v.u32(p)))
	if size := v.u16(vt); size < 4 || !v.within(vt, size) || !v.within(p, v.u16(vt+2)) {
		v.bad = true
	}
	return p
}

// slot returns the position of an n-byte field in the table at t, or 0 if the field is absent.
func (v *verifier) slot(t, i, n int) int {
	if v.bad {
		return 0
	}
	vt := t - int(int32(v.u32(t)))
	at := 4 + 2*i
	if at >= v.u16(vt) {
		return 0
	}
	off := v.u16(vt + at)
	if off == 0 || !v.within(t+off, n) {
		return 0
	}
	return t + off
}

// child verifies the table that field i of table t refers to, and returns its position.
// Verification fails if the field is absent.
func (v *verifier) child(t, i int) int {
	p := v.slot(t, i, 4)
	if p == 0 {
		v.bad = true
		return 0
	}
	return v.table(v.ref(p))
}

// vector checks a vector of elements of n bytes and returns where they begin
// and how many there are.
func (v *verifier) vector(t, i, n int) (p, count int) {
	p = v.slot(t, i, 4)
	if p == 0 {
		return 0, 0
	}
	p = v.ref(p)
	count = v.u32(p)
	if count > len(v.b) || !v.within(p+4, count*n) {
		v.bad = true
		return 0, 0
	}
	return p + 4, count
}

func (v *verifier) text(t, i int) {
	_, n := v.vector(t, i, 1)
	if v.textLeft -= n; v.textLeft < 0 {
		v.bad = true
	}
}

// tables checks a vector of tables and returns their positions.
func (v *verifier) tables(t, i int) []int {
	p, n := v.vector(t, i, 4)
	var out []int
	for k := 0; k < n && !v.bad; k++ {
		out = append(out, v.table(v.ref(p+4*k)))
	}
	return out
}
