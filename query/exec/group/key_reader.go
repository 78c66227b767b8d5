package group

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/domain"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// keyReader reads one GROUP BY key for one worker and encodes it as integer codes, one chunk at a
// time.
type keyReader struct {
	k *Key
	r *scan.Reader
	// dict maps the key's values to codes. For keyLazy it is private to one group table; otherwise
	// all workers share it.
	dict *domain.Dict
	// table maps the current segment's dictionary IDs to codes. For keyLazy it is filled on demand,
	// and IDs not yet seen map to domain.UnsetCode.
	table  []uint32
	ascend bool // table[id] is always id+1, so the lookup can be skipped
	codes  []uint64
	nulls  column.Bitmap // NULL rows of the chunk, or nil; only for keyWord, which has no NULL code
	// caseKey is a fast path for a key that is a CASE expression. useCase is true if it applies to
	// the current segment.
	caseKey *caseKey
	useCase bool
}

func newKeyReader(k *Key, r *scan.Reader) *keyReader {
	kr := &keyReader{k: k, r: r, dict: k.dict}
	kr.resetCodes()
	return kr
}

// resetCodes discards the codes that a keyLazy key has assigned during the scan. It does nothing
// for other encodings, whose codes are fixed.
func (kr *keyReader) resetCodes() {
	if kr.k.kind != keyLazy {
		return
	}
	kr.dict = domain.NewDict(kr.k.Type)
	for i := range kr.table {
		kr.table[i] = domain.UnsetCode
	}
	if kr.caseKey != nil {
		kr.caseKey.resetCodes()
	}
}

// open switches to another segment.
func (kr *keyReader) open(seg *scan.Segment) {
	switch kr.k.kind {
	case keyShared:
		if kr.k.side > 0 {
			kr.table = kr.k.classes
			return
		}
		codes := kr.k.tables[seg]
		kr.table, kr.ascend = codes.ByID, codes.Ascends
	case keyLazy:
		kr.table = kr.lazyTable(seg)
		kr.useCase = kr.canUseCase(seg)
		if kr.useCase {
			kr.caseKey.open(seg)
		}
	}
}

// ascends reports whether the current segment has no NULL keys and every code equals its dictionary
// ID plus one.
func (kr *keyReader) ascends() bool {
	if kr.k.side > 0 {
		return kr.k.classes == nil
	}
	if kr.isConst() || kr.r.Segment.Cols[kr.r.Segment.Exprs[kr.k.Expr].Col].HasNulls() {
		return false
	}
	return kr.ascend
}

// lazyTable returns an ID-to-code table with all entries unset, or nil if the key is not
// dictionary-encoded in the segment.
func (kr *keyReader) lazyTable(seg *scan.Segment) []uint32 {
	v := seg.DictValues(kr.k.Expr)
	if v == nil {
		return nil
	}
	n := seg.Cols[seg.Exprs[kr.k.Expr].Col].Values.N + 1
	t := slices.Grow(kr.table[:0], n)[:n]
	for i := range t {
		t[i] = domain.UnsetCode
	}
	return t
}

// isConst reports whether the key has one value in the open segment.
func (kr *keyReader) isConst() bool {
	if kr.k.side > 0 {
		return false
	}
	ep := kr.r.Segment.Exprs[kr.k.Expr]
	return ep.Mode == scan.ModeConst || ep.Mode == scan.ModeColumn && kr.r.Segment.Cols[ep.Col].Const != nil
}

// buffer returns scratch space for the key codes of n rows. It is allocated on first use, because
// dense group tables compute slots directly from dictionary IDs and never need it.
func (kr *keyReader) buffer(n int) []uint64 {
	if kr.codes == nil {
		kr.codes = kr.r.Buf.Uint64s(scan.ChunkRows)
	}
	return kr.codes[:n]
}

// read fills codes (and nulls) for the chunk.
func (kr *keyReader) read(c *scan.Chunk) error {
	codes := kr.buffer(c.N)
	kr.nulls = nil
	if kr.k.kind == keyShared {
		kr.readShared(c, codes)
		return nil
	}
	if kr.k.kind == keyLazy && kr.table != nil {
		return kr.readLazy(c, codes)
	}
	if kr.useCase {
		return kr.caseKey.read(kr.r, c, kr.dict, codes)
	}
	v, err := kr.values(c)
	if err != nil {
		return err
	}
	switch kr.k.kind {
	case keyLazy:
		kr.intern(v, codes)
	case keyNumber:
		kr.numberCodes(v.Flatten(), codes)
	default:
		kr.wordCodes(v.Flatten(), codes)
	}
	return nil
}

// values reads the key's values, with numerics as scaled integers for keyNumber.
func (kr *keyReader) values(c *scan.Chunk) (*column.Vector, error) {
	if kr.k.kind == keyNumber {
		return kr.r.Number(kr.k.Expr, c)
	}
	return kr.r.Vector(kr.k.Expr, c)
}

// ids returns the key's dictionary ID for each row of the chunk, or the matching build row if rows
// are grouped by build row.
func (kr *keyReader) ids(c *scan.Chunk) []uint32 {
	if kr.k.side > 0 {
		return c.BuildRows(kr.k.side - 1)
	}
	return kr.r.IDs(kr.k.Expr, c)
}

func (kr *keyReader) readShared(c *scan.Chunk, codes []uint64) {
	if kr.k.side > 0 && kr.k.classes == nil {
		for i, id := range kr.ids(c) {
			codes[i] = uint64(id) + 1
		}
		return
	}
	if kr.isConst() {
		for i := range codes {
			codes[i] = uint64(kr.table[0])
		}
		return
	}
	for i, id := range kr.ids(c) {
		codes[i] = uint64(kr.table[id])
	}
}

func (kr *keyReader) readLazy(c *scan.Chunk, codes []uint64) error {
	for i, id := range kr.r.IDs(kr.k.Expr, c) {
		code := kr.table[id]
		if code == domain.UnsetCode {
			code = kr.fill(id)
		}
		codes[i] = uint64(code)
	}
	return nil
}

// fill computes the key code for an ID of the segment's dictionary that has not been seen before,
// and caches it in kr.table.
func (kr *keyReader) fill(id uint32) uint32 {
	v := kr.r.Segment.DictValues(kr.k.Expr)
	code := uint32(0)
	if int(id) < v.N {
		part, first := v.Part(int(id))
		code = kr.dict.Code(part, int(id)-first)
	}
	kr.table[id] = code
	return code
}

func (kr *keyReader) intern(v *column.Vector, codes []uint64) {
	if v.Const {
		code := uint64(kr.dict.Code(v, 0))
		for i := range codes {
			codes[i] = code
		}
		return
	}
	kr.dict.Codes(v, codes)
}

// wordCodes encodes v for keyWord. NULL rows get code 0 and are marked in kr.nulls.
func (kr *keyReader) wordCodes(v *column.Vector, codes []uint64) {
	if v.Kind() == schema.KindInt64 {
		for i, x := range v.Int64s[:len(codes)] {
			codes[i] = uint64(x)
		}
	} else {
		for i, x := range v.Float64s[:len(codes)] {
			codes[i] = uint64(kernel.FloatKey(x))
		}
	}
	if !v.HasNulls() {
		return
	}
	kr.nulls = v.Nulls
	for i := kernel.FirstSet(kr.nulls, 0); i >= 0 && i < len(codes); i = kernel.FirstSet(kr.nulls, i+1) {
		codes[i] = 0
	}
}

// appendValue appends the value of a code to dst.
func (kr *keyReader) appendValue(dst *column.Vector, code uint64, null bool) {
	switch {
	case kr.k.kind <= keyLazy:
		kr.dict.AppendValue(dst, uint32(code))
	case null:
		dst.AppendNull()
	case kr.k.kind == keyNumber:
		kr.k.numbers.appendNumber(dst, code)
	case dst.Kind() == schema.KindInt64:
		dst.Append(column.IntValue(dst.Type, int64(code)))
	default:
		dst.Append(column.FloatValue(dst.Type, kernel.FloatOfKey(int64(code))))
	}
}

// tableBytes returns the size of the tables that map dictionary IDs to codes.
func (kr *keyReader) tableBytes() int64 {
	n := int64(cap(kr.table)) * 4
	if kr.caseKey != nil {
		n += kr.caseKey.bytes()
	}
	return n
}

// canUseCase reports whether caseKey can encode the key in seg.
func (kr *keyReader) canUseCase(seg *scan.Segment) bool {
	if !seg.Evaluates(kr.k.Expr) {
		return false
	}
	if kr.caseKey == nil {
		kr.caseKey = newCaseKey(seg.Task.Exprs[kr.k.Expr])
	}
	return kr.caseKey.supports(seg)
}

// openBytes returns an upper bound on the bytes that open allocates.
func (kr *keyReader) openBytes(seg *scan.Segment) int64 {
	if kr.k.kind != keyLazy {
		return 0
	}
	if kr.canUseCase(seg) {
		return kr.caseKey.openBytes(seg)
	}
	if ep := seg.Exprs[kr.k.Expr]; (ep.Mode == scan.ModeColumn || ep.Mode == scan.ModeDict) && seg.Cols[ep.Col].IsDict() {
		return kernel.AppendGrowth(0, cap(kr.table), seg.Cols[ep.Col].Values.N+1, 4)
	}
	return 0
}
