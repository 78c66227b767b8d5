package index

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/alluviumdb/alluvium/segment"
)

// Bloom is a split-block Bloom filter as specified by Parquet: each value sets one bit in each of a
// block's eight 32-bit words. The upper half of the hash selects the block and the lower half the
// bits, so a lookup touches one cache line. Any sequence of whole blocks is valid. Bloom is safe
// for concurrent use.
type Bloom struct{ blocks []byte }

var _ segment.BloomFilter = (*Bloom)(nil)

const (
	bloomBlock = 32 // bytes
	// maxBloomBlocks keeps the number of blocks in 32 bits.
	maxBloomBlocks = 1 << 26
	// DefaultBloomFPP is the default false positive probability.
	DefaultBloomFPP = 0.05
)

// bloomSalts are the odd multipliers of Parquet's specification.
var bloomSalts = [8]uint32{
	0x47b6137b, 0x44974d91, 0x8824ad5b, 0xa2b7289d, 0x705495c7, 0x2df1424b, 0x9efc4947, 0x5c6bfb31,
}

// OpenBloom returns the filter in buf, used in place.
func OpenBloom(buf []byte) (*Bloom, error) {
	if len(buf) == 0 || len(buf)%bloomBlock != 0 || len(buf)/bloomBlock > maxBloomBlocks {
		return nil, segment.Corruptf("invalid bloom filter size of %d bytes", len(buf))
	}
	return &Bloom{blocks: buf}, nil
}

// bloomBlockOffset returns the byte offset of the block for hash.
func bloomBlockOffset(hash uint64, size int) int {
	hi, _ := bits.Mul64(hash&^math.MaxUint32, uint64(size/bloomBlock))
	return int(hi) * bloomBlock
}

// MayContain implements segment.BloomFilter.
func (x *Bloom) MayContain(hash uint64) bool {
	block := x.blocks[bloomBlockOffset(hash, len(x.blocks)):][:bloomBlock]
	for i, salt := range bloomSalts {
		word := binary.LittleEndian.Uint32(block[4*i:])
		if word>>(uint32(hash)*salt>>27)&1 == 0 {
			return false
		}
	}
	return true
}

// BloomSize returns the size in bytes of a filter for n distinct values with false positive
// probability fpp. A positive limit caps the size, down to one block.
func BloomSize(n int, fpp float64, limit int) int {
	bitsNeeded := -8 * float64(n) / math.Log(1-math.Pow(fpp, 1.0/8))
	blocks := int(min(math.Ceil(bitsNeeded/(8*bloomBlock)), maxBloomBlocks))
	if limit > 0 {
		blocks = min(blocks, limit/bloomBlock)
	}
	return max(blocks, 1) * bloomBlock
}

// AppendBloom appends a Bloom filter that contains the given value hashes. size is the filter size
// in bytes, as returned by BloomSize.
func AppendBloom(dst []byte, hashes []uint64, size int) []byte {
	at := len(dst)
	dst = append(dst, make([]byte, size)...)
	for _, h := range hashes {
		block := dst[at+bloomBlockOffset(h, size):][:bloomBlock]
		for i, salt := range bloomSalts {
			word := block[4*i:]
			set := binary.LittleEndian.Uint32(word) | 1<<(uint32(h)*salt>>27)
			binary.LittleEndian.PutUint32(word, set)
		}
	}
	return dst
}
