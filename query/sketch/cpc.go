package sketch

import (
	"encoding/binary"
	"math/bits"

	"github.com/apache/datasketches-go/cpc"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Sizes of a CPC, as the base-2 logarithm of the number of rows in its bit matrix.
const (
	DefaultLgK = 12
	MinLgK     = 4
	// MaxLgK bounds the time to read a crafted sketch without a window, which can list 2^lgK/2 exceptions;
	// see maxCPCExceptions.
	MaxLgK = 16
)

// CPC is the Apache DataSketches compressed probabilistic counting sketch (Lang, 2017). Append
// writes a union result, which is independent of input order.
//
// The library fails only for invalid sizes, mismatched seeds or corrupt input. NewCPC and ReadCPC
// exclude all three, so other calls ignore its errors.
type CPC struct {
	lgK   int
	added *cpc.CpcSketch // receives the values of Add; nil until the first one
	union cpc.CpcUnion
	word  [8]byte
	// coupons is an upper bound on the number of set bits in the sketch's matrix.
	coupons int64
}

// NewCPC returns an empty sketch of 2^lgK rows, with lgK in [MinLgK, MaxLgK]. Merging a smaller
// sketch reduces lgK.
func NewCPC(lgK int) *CPC {
	union, _ := cpc.NewCpcUnionSketchWithDefault(lgK)
	return &CPC{lgK: lgK, union: union}
}

// Add implements Sketch.
func (s *CPC) Add(v *column.Vector, i int) {
	if s.added == nil {
		s.added, _ = cpc.NewCpcSketchWithDefault(s.lgK)
	}
	s.coupons++
	_ = s.added.UpdateByteSlice(hashedBytes(&s.word, v.Value(i)))
}

const (
	cpcFlagExceptions, cpcFlagWindow = 8, 16
	cpcKind                          = "CPC sketch"
	// maxCPCExceptions limits the exceptions of a sketch; see cpcExceptions. The library keeps them in a hash
	// table that is ordered by row, which takes quadratic time for crafted ones and cannot be canceled.
	// Hashed values cause fewer than one exception per 16 rows.
	maxCPCExceptions = 1 << MaxLgK / 8
)

// cpcCoupons returns the coupon count (the number of set bits) from the header of an encoded
// sketch.
func cpcCoupons(b []byte) int {
	if len(b) < 12 || b[5]&(cpcFlagExceptions|cpcFlagWindow) == 0 {
		return 0
	}
	return int(binary.LittleEndian.Uint32(b[8:]))
}

// ReadCPC decodes a sketch. It validates the header first, because the library allocates based on
// it.
func ReadCPC(b []byte) (s *cpc.CpcSketch, err error) {
	if len(b) == 0 {
		return cpc.NewCpcSketchWithDefault(DefaultLgK)
	}
	le := binary.LittleEndian
	if len(b) < 8 || b[3] > MaxLgK || le.Uint16(b[6:]) != thetaSeedHash {
		return nil, malformed(b, cpcKind+" (the seed must be the default, and lgK at most 16)")
	}
	lgK, coupons := int(b[3]), cpcCoupons(b)
	listed := coupons
	if b[5]&cpcFlagWindow != 0 {
		if listed = 0; b[5]&cpcFlagExceptions != 0 && len(b) >= 16 {
			listed = int(le.Uint32(b[12:]))
		}
		if listed > maxCPCExceptions {
			return nil, malformed(b, cpcKind)
		}
	}
	if listed > 8*len(b) || coupons > 56<<lgK {
		return nil, malformed(b, cpcKind)
	}
	err = safeDecode(b, cpcKind, func() error {
		if s, err = cpc.NewCpcSketchFromSliceWithDefault(b); err != nil || 32*coupons < 3<<lgK {
			// Decoding failed, or the sketch is in sparse form. Only denser sketches have the
			// header's count of set bits (coupons) checked against their bit matrix.
			return err
		}
		return checkCoupons(s, coupons)
	})
	return s, err
}

// bitMatrix returns the bit matrix of s, with one word per row.
func bitMatrix(s *cpc.CpcSketch) ([]uint64, error) {
	u := NewCPC(s.GetLgK()).union
	if err := u.Update(s); err != nil {
		return nil, err
	}
	return u.GetBitMatrix()
}

// cpcExceptions returns the offset of the window of 8 matrix columns that CPC stores explicitly, and the
// number of exceptions that it lists: the clear bits before the window and the set bits after it.
func cpcExceptions(rows []uint64) (offset, exceptions int) {
	k, coupons := len(rows), 0
	for _, row := range rows {
		coupons += bits.OnesCount64(row)
	}
	offset = max(0, (8*coupons-19*k)/(8*k))
	for _, row := range rows {
		exceptions += bits.OnesCount64(row&^(0xff<<offset) ^ (1<<offset - 1))
	}
	return offset, exceptions
}

func checkCoupons(s *cpc.CpcSketch, want int) error {
	rows, err := bitMatrix(s)
	for _, row := range rows {
		want -= bits.OnesCount64(row)
	}
	if err == nil && want != 0 {
		err = ErrMalformed
	}
	return err
}

// Merge implements Sketch.
func (s *CPC) Merge(b []byte) error {
	other, err := ReadCPC(b)
	if err != nil {
		return err
	}
	s.coupons += int64(cpcCoupons(b))
	return safeDecode(b, cpcKind, func() error { return s.union.Update(other) })
}

// result calls sqlerr.Abort if crafted sketches have added up to too many exceptions.
func (s *CPC) result() *cpc.CpcSketch {
	if s.added != nil {
		_ = s.union.Update(s.added)
	}
	if s.coupons > maxCPCExceptions {
		rows, _ := s.union.GetBitMatrix()
		if _, n := cpcExceptions(rows); n > maxCPCExceptions {
			sqlerr.Abort(sqlerr.New(sqlerr.InvalidParameter, "%w: the bits of the merged CPC sketches do not come from hashed values", ErrMalformed))
		}
	}
	result, _ := s.union.GetResult()
	return result
}

// Append implements Sketch.
func (s *CPC) Append(dst []byte) []byte {
	b, _ := s.result().ToCompactSlice()
	return append(dst, b...)
}

// AppendAdded encodes a sketch of only the values passed to Add. Unlike Append, it bypasses the
// union, which would discard the state of the more accurate HIP estimator.
func (s *CPC) AppendAdded(dst []byte) []byte {
	if s.added == nil {
		s.added, _ = cpc.NewCpcSketchWithDefault(s.lgK)
	}
	b, _ := s.added.ToCompactSlice()
	return append(dst, b...)
}

// Estimate implements Counter.
func (s *CPC) Estimate() int64 { return rounded(s.result().GetEstimate()) }

// EstimateCPC returns the estimate of an encoded sketch.
func EstimateCPC(encoded []byte) (int64, error) {
	s, err := ReadCPC(encoded)
	if err != nil {
		return 0, err
	}
	return rounded(s.GetEstimate()), nil
}

// Bytes implements Sketch. A sparse sketch uses a hash table; a dense one uses a word per row.
func (s *CPC) Bytes() int64 { return 400 + min(110*s.coupons, 10<<s.lgK) }
