package mutable

import (
	"fmt"
	"math"
	"math/bits"
	"slices"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// columnWriter appends to one column. It chooses each block's encoding when the block starts: it
// uses dictionary IDs as long as values repeat often enough, and otherwise switches permanently to
// raw values. Only the segment's writer may use it.
type columnWriter struct {
	columnInfo
	storage storage

	dict               dictWriter // nil if the column was never dictionary-encoded
	raw                rawWriter  // non-nil if the open block is raw
	blockStartDictSize int        // dictionary size at the start of the block
	// decodedBytes is the total length of the strings in the first decodedBlocks blocks.
	decodedBytes  int64
	decodedBlocks int

	ids16 []uint16 // IDs of the open block; only one of ids16 and ids32 is in use
	ids32 []uint32

	// chains is the inverted index for blocks with too many distinct IDs for posting lists. It is
	// nil until the column has such a block.
	chains *chains

	inputIDMap []uint32  // maps input IDs to dictionary ID + 1; see translate
	one        [1]uint32 // buffer for the dictionary ID of a single value, used by translate

	nulls     []uint64 // null bitmap of the open block; nil until a row is NULL
	nullsOpen int
	nullCount uint32 // number of NULLs in all closed blocks

	closed       []*part
	closedBytes  int64 // memory used by closed blocks
	closedPacked int64 // size of the closed blocks in a sealed segment
	open         *part // cached reader of the open block; nil if stale
}

// columnInfo is the column description shared by the writer and readers.
type columnInfo struct {
	id       uint32
	name     string
	typ      schema.Type
	inverted bool
	pages    bool // compress string pages in memory
}

// columnState is a column as of one commit.
type columnState struct {
	*columnInfo
	closed []*part
	open   *part
	// dict decodes the dictionary-encoded blocks. allDictEncoded is true if all blocks are
	// dictionary-encoded.
	dict           *dictView
	allDictEncoded bool
	nulls          uint32
	zone           *zone // min and max of the open block, if it holds raw numbers
	// chains is the linked-list inverted index for blocks with too many distinct values for posting
	// lists. It is nil until the column has such a block.
	chains *chains
}

// newColumnWriter rejects the same configurations as the segment builder, so that consumed rows can
// always be sealed. An inverted index on floats, decimals or lists is accepted but is built only at
// seal time.
func newColumnWriter(f *schema.Field, st storage) (*columnWriter, error) {
	kind := f.Type.Kind()
	noDictionary := st.noDictionary || f.Type.Elem().Kind() == schema.KindInterval
	switch {
	case st.inverted && noDictionary:
		return nil, segment.Unsupportedf("the column cannot have an inverted index because it has no dictionary")
	case st.dictionary && noDictionary && f.Type.Elem().Kind() != schema.KindBool:
		return nil, segment.Unsupportedf("the column (type %s) cannot have a dictionary because it uses raw encoding", f.Type)
	case st.sorted && kind == schema.KindList:
		return nil, segment.Unsupportedf("cannot sort by a multi-value column")
	}
	if st.codec != "" {
		codec, err := encoding.ParseCodec(st.codec)
		if err != nil {
			return nil, err
		}
		st.pages = st.pages && codec != encoding.CodecNone
	}
	w := &columnWriter{columnInfo: columnInfo{id: f.ID, name: f.Name, typ: f.Type, pages: st.pages}, storage: st}
	if w.wantsDictionary() {
		w.dict = newDict(f.Type)
	}
	if w.dict == nil {
		w.raw = w.newRaw()
		if w.raw == nil {
			return nil, fmt.Errorf("type %s cannot be stored", f.Type)
		}
	}
	w.inverted = st.inverted && w.dict != nil
	return w, nil
}

// wantsDictionary reports whether the first block is dictionary-encoded. JSON and bytea rarely
// repeat. Other high-cardinality columns are detected by chooseEncoding.
func (w *columnWriter) wantsDictionary() bool {
	switch {
	case w.storage.dictionary || w.storage.inverted:
		return true
	case w.storage.noDictionary:
		return false
	}
	return w.storage.lookedUp || w.typ.ID != schema.TypeJSON && w.typ.ID != schema.TypeJSONB && w.typ.ID != schema.TypeBytea
}

// newDict returns an empty dictionary for a type, or nil if the type is never dictionary-encoded.
// That applies to lists and intervals, and to floats and decimals because equal values can have
// different bit patterns.
func newDict(t schema.Type) dictWriter {
	switch t.Kind() {
	case schema.KindBool:
		return &boolDict{typ: t}
	case schema.KindInt32:
		return newIntDict(t, int32Slot)
	case schema.KindInt64:
		return newIntDict(t, int64Slot)
	case schema.KindBytes:
		return newBytesDict(t)
	}
	return nil
}

func int32Slot(v *column.Vector) *[]int32     { return &v.Int32s }
func int64Slot(v *column.Vector) *[]int64     { return &v.Int64s }
func float32Slot(v *column.Vector) *[]float32 { return &v.Float32s }
func float64Slot(v *column.Vector) *[]float64 { return &v.Float64s }

func (w *columnWriter) newRaw() rawWriter {
	switch w.typ.Kind() {
	case schema.KindBool:
		return newFixedWriter(1, boolCode)
	case schema.KindInt32:
		return newIntWriter(4, int32Slot)
	case schema.KindInt64:
		return newIntWriter(8, int64Slot)
	case schema.KindFloat32:
		return newFloatWriter(4, float32Slot)
	case schema.KindFloat64:
		return newFloatWriter(8, float64Slot)
	case schema.KindDecimal:
		return newFixedWriter(24, decimalCode)
	case schema.KindInterval:
		return newFixedWriter(16, intervalCode)
	case schema.KindBytes:
		return newBytesWriter(w.pages)
	case schema.KindList:
		return &listWriter{typ: w.typ}
	}
	return nil
}

// check verifies that the input column e has the expected row count and type and fits the size
// limits, so that appending it cannot fail halfway.
func (w *columnWriter) check(e *column.Encoded, rows int) error {
	v := e.Values
	switch {
	case v == nil || e.N != rows || e.IDs == nil && v.N != rows || e.IDs != nil && len(e.IDs) != rows:
		return fmt.Errorf("%w: a column vector is missing or does not have the expected %d rows", ErrBatch, rows)
	case v.Kind() != w.typ.Kind() || v.Const:
		return fmt.Errorf("%w: a vector of %s values (constant: %t) cannot be stored in a column of type %s", ErrBatch, v.Kind(), v.Const, w.typ)
	case v.Kind() == schema.KindList && v.Elems.Kind() != w.typ.Elem().Kind():
		return fmt.Errorf("%w: a list of %s values cannot be stored in a column of type %s", ErrBatch, v.Elems.Kind(), w.typ)
	case v.Wide() || v.Kind() == schema.KindList && v.Elems.Wide():
		return fmt.Errorf("%w: cannot store a numeric value with more than 38 digits", ErrBatch)
	case v.Kind() != schema.KindBytes || rows == 0:
		return nil
	}
	return w.checkSize(int(v.Offsets[v.N]-v.Offsets[0]), e.Bytes)
}

// checkSize verifies that strings fit in the column. size is the length of the distinct ones, and total returns that of all.
func (w *columnWriter) checkSize(size int, total func() int) error {
	if d, ok := w.dict.(*bytesDict); ok && !d.fits(size) {
		return fmt.Errorf("%w: a column's dictionary would exceed %d bytes", ErrFull, uint32(math.MaxUint32))
	}
	if r, ok := w.raw.(*bytesWriter); ok && !r.fits(max(size, total())) {
		return fmt.Errorf("%w: more than %d bytes in one block", ErrFull, uint32(math.MaxUint32))
	}
	return nil
}

// take appends rows, and closes the block when it is full.
func (w *columnWriter) take(e *column.Encoded, from, n, at int, scratch []uint32) {
	w.append(e, from, n, at, scratch)
	if at+n == segment.BlockRows {
		w.closeBlock(scratch)
	}
}

// takeDocuments is like take. It expands the documents only if the column needs them for its dictionary.
func (w *columnWriter) takeDocuments(d *documents, from, n, at int, scratch []uint32) {
	if d.nulls.Any() {
		w.appendNulls(d.nulls, from, n, at)
	}
	if raw, ok := w.raw.(*bytesWriter); ok {
		raw.appendPaged(d.pages, d.first+from, n)
	} else {
		v := column.New(w.typ, n)
		d.pages.read(d.first+from, n, v)
		for i := range n {
			if d.nulls.Get(from + i) {
				v.SetNull(i)
			}
		}
		w.encode(&column.Encoded{N: n, Values: v}, 0, n, at, scratch)
	}
	if at+n == segment.BlockRows {
		w.closeBlock(scratch)
	}
}

// append copies rows [from, from+n) of e to the open block, starting at row at. scratch must hold n
// IDs.
func (w *columnWriter) append(e *column.Encoded, from, n, at int, scratch []uint32) {
	nulls := e.Nulls
	if e.IDs == nil {
		nulls = e.Values.Nulls
	}
	if nulls.Any() {
		w.appendNulls(nulls, from, n, at)
	}
	if w.raw != nil {
		v := e.Values
		if e.IDs != nil {
			v, from = e.Flatten(from, from+n), 0
		}
		w.raw.append(v, from, n)
		return
	}
	w.encode(e, from, n, at, scratch)
}

// encode is the part of append that adds the dictionary IDs of the rows.
func (w *columnWriter) encode(e *column.Encoded, from, n, at int, scratch []uint32) {
	ids := scratch[:n]
	if e.IDs == nil {
		w.dict.encode(e.Values, from, ids)
	} else {
		w.translate(e, from, ids)
	}
	w.appendIDs(ids)
	if w.chains != nil {
		w.chain(ids, at, w.nulls)
	}
}

// translate maps dictionary-encoded input to this column's IDs. It adds values on first use, so
// that IDs are assigned in row order as for plain input.
func (w *columnWriter) translate(e *column.Encoded, from int, ids []uint32) {
	if from == 0 {
		w.inputIDMap = append(w.inputIDMap[:0], make([]uint32, e.Values.N)...)
	}
	nulls := e.Nulls.Any()
	for i, id := range e.IDs[from : from+len(ids)] {
		if nulls && e.Nulls.Get(from+i) {
			ids[i] = 0
			continue
		}
		if w.inputIDMap[id] == 0 {
			w.dict.encode(e.Values, int(id), w.one[:])
			w.inputIDMap[id] = w.one[0] + 1
		}
		ids[i] = w.inputIDMap[id] - 1
	}
}

func (w *columnWriter) appendNulls(nulls column.Bitmap, from, n, at int) {
	for i := range n {
		if !nulls.Get(from + i) {
			continue
		}
		row := at + i
		if row>>6 >= len(w.nulls) {
			w.growNulls(min(2*column.Words(at+n), nullWords))
		}
		word := &w.nulls[row>>6]
		atomic.StoreUint64(word, *word|1<<(uint(row)&63))
		w.nullsOpen++
	}
}

// growNulls extends the open block's bitmap to the given length. Existing views keep the old array.
func (w *columnWriter) growNulls(words int) {
	grown := make([]uint64, words)
	copy(grown, w.nulls)
	w.nulls, w.open = grown, nil
}

// appendIDs appends dictionary IDs to the open block. It stores them as 16-bit integers until the
// dictionary exceeds 65,536 values, and as 32-bit integers afterwards.
func (w *columnWriter) appendIDs(ids []uint32) {
	n := len(ids)
	if w.ids32 == nil && w.dict.size() <= 1<<16 {
		if cap(w.ids16)-len(w.ids16) < n {
			w.ids16 = grow(w.ids16, n, segment.BlockRows)
			w.open = nil
		}
		at := len(w.ids16)
		w.ids16 = w.ids16[:at+n]
		for i, id := range ids {
			w.ids16[at+i] = uint16(id)
		}
		return
	}
	if w.ids32 == nil || cap(w.ids32)-len(w.ids32) < n {
		w.growWide(n)
	}
	w.ids32 = append(w.ids32, ids...)
}

// chain adds rows of the open block, starting at row at, to the linked-list inverted index (see
// chains).
func (w *columnWriter) chain(ids []uint32, at int, nulls []uint64) {
	first := uint32(len(w.closed)*segment.BlockRows + at)
	w.chains.add(first, ids, &part{nulls: nulls}, w.dict.size())
}

// growWide reserves capacity for n more 32-bit IDs, widening any existing 16-bit IDs.
func (w *columnWriter) growWide(n int) {
	if w.ids32 == nil {
		w.ids32 = make([]uint32, len(w.ids16), max(cap(w.ids16), initialRows))
		openIDs16(w.ids16).Read(0, w.ids32)
		w.ids16 = nil
	}
	w.ids32 = grow(w.ids32, n, segment.BlockRows)
	w.open = nil
}

// closeBlock packs the full block and starts the next one. scratch must hold a block of IDs.
func (w *columnWriter) closeBlock(scratch []uint32) {
	if w.nulls != nil && len(w.nulls) < nullWords {
		w.growNulls(nullWords)
	}
	p := &part{nulls: w.nulls, closed: true}
	var held, packed int64
	if w.raw != nil {
		p.zone = w.raw.zone()
		if w.pages {
			packed = w.raw.packedBytes()
		}
		p.vals, held = w.raw.close()
		packed = max(packed, held)
	} else {
		held, packed = w.closeIDs(p, scratch[:segment.BlockRows])
	}
	if p.nulls != nil {
		held += nullWords * 8
		packed += min(nullWords*8, int64(w.nullsOpen)*2)
	}
	p.held, p.packed = held, packed
	if w.dict != nil {
		p.dictSize = w.dict.size()
	}
	w.addClosedBlock(p, w.nullsOpen)
	w.nulls, w.nullsOpen, w.open = nil, 0, nil
	w.chooseEncoding(p)
}

// addClosedBlock appends a closed block and updates the totals.
func (w *columnWriter) addClosedBlock(p *part, nulls int) {
	w.closedBytes += p.held
	w.closedPacked += p.packed
	w.closed = append(w.closed, p)
	w.nullCount += uint32(nulls)
}

// closeIDs packs the ids of the block into p.
func (w *columnWriter) closeIDs(p *part, ids []uint32) (held, packed int64) {
	wide := w.ids32 != nil
	if wide {
		copy(ids, w.ids32)
	} else {
		openIDs16(w.ids16).Read(0, ids)
	}
	p.lo, p.hi = idBounds(ids)
	if w.inverted && w.chains == nil {
		held = w.index(p, ids)
	}
	packedIDs, size := packIDs(ids, p.lo, p.hi)
	p.ids = packedIDs
	w.ids16, w.ids32 = nil, nil
	if wide {
		w.ids32 = make([]uint32, 0, segment.BlockRows)
	} else {
		w.ids16 = make([]uint16, 0, segment.BlockRows)
	}
	return held + size, held + size
}

// index builds the posting lists of a closing block and returns their size in bytes. If the block
// has too many distinct IDs, this and all later blocks are indexed with per-ID linked lists (see
// chains) instead.
func (w *columnWriter) index(p *part, ids []uint32) int64 {
	if p.post = buildPostings(ids, p.nulls, p.lo, p.hi); p.post != nil {
		return p.post.bytes()
	}
	w.chains = newChains(uint32(len(w.closed) * segment.BlockRows))
	w.chain(ids, 0, p.nulls)
	return 0
}

func idBounds(ids []uint32) (lo, hi uint32) {
	lo = math.MaxUint32
	for _, id := range ids {
		lo, hi = min(lo, id), max(hi, id)
	}
	return lo, hi
}

// maxDictBytes is the dictionary size beyond which a column switches to raw encoding.
const maxDictBytes = 256 << 20

// warmUpBlocks is the length of the warm-up period of short strings, and of storage.warmsUp. A column stops
// using its dictionary when too many values in a block are new, and during warm-up that threshold
// falls from 100% to 50%. This helps columns such as user IDs, whose values are mostly new at first
// but repeat later. A column of unique values still loses its dictionary after one block.
const warmUpBlocks = 16

// maxIdentifierBytes is the mean size of a dictionary entry up to which strings get a warm-up period. Longer
// strings are rarely grouped or counted, and take much less memory in compressed pages.
const maxIdentifierBytes = 64

// chooseEncoding switches to raw encoding if more than half of the last block's values were new, or
// the dictionary is too large. Columns with an inverted index or a forced dictionary never switch.
// A key column keeps its dictionary for key checks, unless zone maps serve them as well.
func (w *columnWriter) chooseEncoding(last *part) {
	if w.raw != nil {
		return
	}
	fresh := w.dict.size() - w.blockStartDictSize
	w.blockStartDictSize = w.dict.size()
	given := segment.BlockRows - int(last.countNulls(segment.BlockRows))
	if w.storage.dictionary || w.inverted {
		return
	}
	allowed := given / 2
	if w.storage.warmsUp || w.typ.Kind() == schema.KindBytes && w.dict.packedBytes() <= maxIdentifierBytes*int64(w.dict.size()) {
		allowed = max(allowed, given-given*len(w.closed)/(2*warmUpBlocks))
	}
	if (fresh <= allowed || w.storage.lookedUp && !w.dictAscends(fresh)) && w.dict.packedBytes() <= maxDictBytes {
		return
	}
	// A build decodes all rows of a column that has raw blocks, but packedSize counts each repeated string once.
	// Until the switch is safe, only the segment's size thresholds limit the dictionary.
	if w.decodedStringBytes() > 2*w.dict.packedBytes()+maxExpansionBytes {
		return
	}
	w.raw = w.newRaw()
	w.ids16, w.ids32 = nil, nil
}

// maxExpansionBytes limits how much the repeated strings of a column may grow if it switches to raw encoding.
const maxExpansionBytes = 32 << 20

// decodedStringBytes returns the total length of the rows of the closed blocks, or 0 if they are not strings.
func (w *columnWriter) decodedStringBytes() int64 {
	if w.typ.Kind() != schema.KindBytes {
		return 0
	}
	for _, p := range w.closed[w.decodedBlocks:] {
		for _, length := range p.stringLengths(w.dict.view(), 0, segment.BlockRows) {
			w.decodedBytes += int64(length)
		}
	}
	w.decodedBlocks = len(w.closed)
	return w.decodedBytes
}

// dictAscends reports whether the last n values of the dictionary are integers in ascending order.
func (w *columnWriter) dictAscends(n int) bool {
	switch v := w.dict.view().Values(); v.Kind() {
	case schema.KindInt32:
		return slices.IsSorted(v.Whole().Int32s[v.N-n : v.N])
	case schema.KindInt64:
		return slices.IsSorted(v.Whole().Int64s[v.N-n : v.N])
	}
	return false
}

// state returns a snapshot of the column. It reuses the open block's reader unless an array was
// reallocated.
func (w *columnWriter) state() columnState {
	if w.open == nil || w.raw != nil && w.open.vals != w.raw.values() {
		w.open = &part{nulls: w.nulls}
		switch {
		case w.raw != nil:
			w.open.vals = w.raw.values()
		case w.ids32 != nil:
			w.open.ids = openIDs32(w.ids32[:cap(w.ids32)])
		default:
			w.open.ids = openIDs16(w.ids16[:cap(w.ids16)])
		}
	}
	st := columnState{
		columnInfo: &w.columnInfo, closed: w.closed, open: w.open,
		allDictEncoded: w.raw == nil, nulls: w.nullCount + uint32(w.nullsOpen), chains: w.chains,
	}
	if w.dict != nil {
		st.dict = w.dict.view()
	}
	if w.raw != nil {
		st.zone = w.raw.zone()
	}
	return st
}

// partBytes is the approximate fixed memory overhead of one closed block of a column.
const partBytes = 256

// heldBytes returns the column's memory usage.
func (w *columnWriter) heldBytes() int64 {
	n := w.closedBytes + int64(len(w.closed))*partBytes + int64(cap(w.ids16))*2 + int64(cap(w.ids32))*4
	n += int64(cap(w.nulls))*8 + int64(cap(w.closed))*8 + w.chains.bytes()
	if w.dict != nil {
		n += w.dict.heldBytes()
	}
	if w.raw != nil {
		n += w.raw.heldBytes()
	}
	return n
}

// packedSize estimates the column's size in a sealed segment; open is the
// number of rows in the open block.
func (w *columnWriter) packedSize(open int) int64 {
	n := w.closedPacked + min(nullWords*8, int64(w.nullsOpen)*2)
	if w.dict != nil {
		n += w.dict.packedBytes()
	}
	if w.raw != nil {
		return n + w.raw.packedBytes()
	}
	width := max(1, bits.Len(uint(w.dict.size())))
	if w.inverted {
		n += int64(open) * 2
	}
	return n + int64(encoding.PackedBytes(open, uint(width)))
}
