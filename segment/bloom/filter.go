package bloom

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/alluviumdb/alluvium/segment"
)

// filter is a split-block Bloom filter as specified by Parquet: each value sets one bit in each of a
// block's eight 32-bit words. The upper half of the hash selects the block and the lower half the
// bits, so a lookup touches one cache line. Any sequence of whole blocks is valid. A filter is safe
// for concurrent use.
type filter struct{ blocks []byte }

const (
	blockBytes = 32
	// maxBlocks keeps the number of blocks in 32 bits.
	maxBlocks = 1 << 26
	// defaultFPP is the default false positive probability.
	defaultFPP = 0.05
)

// salts are the odd multipliers of Parquet's specification.
var salts = [8]uint32{
	0x47b6137b, 0x44974d91, 0x8824ad5b, 0xa2b7289d, 0x705495c7, 0x2df1424b, 0x9efc4947, 0x5c6bfb31,
}

// open returns the filter in buf, used in place.
func open(buf []byte) (segment.PruningIndex, error) {
	if len(buf) == 0 || len(buf)%blockBytes != 0 || len(buf)/blockBytes > maxBlocks {
		return nil, segment.Corruptf("invalid bloom filter size of %d bytes", len(buf))
	}
	return &filter{blocks: buf}, nil
}

// blockOffset returns the byte offset of the block for hash.
func blockOffset(hash uint64, size int) int {
	hi, _ := bits.Mul64(hash&^math.MaxUint32, uint64(size/blockBytes))
	return int(hi) * blockBytes
}

func (f *filter) mayContainHash(hash uint64) bool {
	block := f.blocks[blockOffset(hash, len(f.blocks)):][:blockBytes]
	for i, salt := range salts {
		word := binary.LittleEndian.Uint32(block[4*i:])
		if word>>(uint32(hash)*salt>>27)&1 == 0 {
			return false
		}
	}
	return true
}

// filterSize returns the size in bytes of a filter for n distinct values with false positive
// probability fpp. A positive limit caps the size, down to one block.
func filterSize(n int, fpp float64, limit int) int {
	bitsNeeded := -8 * float64(n) / math.Log(1-math.Pow(fpp, 1.0/8))
	blocks := int(min(math.Ceil(bitsNeeded/(8*blockBytes)), maxBlocks))
	if limit > 0 {
		blocks = min(blocks, limit/blockBytes)
	}
	return max(blocks, 1) * blockBytes
}

// appendFilter appends a filter of size bytes (as filterSize returns) of values
// with these hashes.
func appendFilter(dst []byte, hashes []uint64, size int) []byte {
	at := len(dst)
	dst = append(dst, make([]byte, size)...)
	for _, h := range hashes {
		block := dst[at+blockOffset(h, size):][:blockBytes]
		for i, salt := range salts {
			word := block[4*i:]
			set := binary.LittleEndian.Uint32(word) | 1<<(uint32(h)*salt>>27)
			binary.LittleEndian.PutUint32(word, set)
		}
	}
	return dst
}
