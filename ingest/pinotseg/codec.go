package pinotseg

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zlib"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// The codecs of chunks, by Pinot's numbers.
const (
	passThrough = iota
	snappyCodec
	zstdCodec
	lz4Codec
	lz4WithLength // the length before the block, little-endian
	gzipCodec     // a stream of zlib, in spite of its name, and the length
	deltaCodec
	deltaDeltaCodec
)

// maxChunkBytes bounds a chunk once it is decompressed. Pinot's are of 1 MB unless one value is larger.
const maxChunkBytes = 256 << 20

// maxRatio is more than LZ4 and Snappy can make of a byte, so that a few bytes cannot ask for much memory.
const maxRatio = 256

var errSize = errors.New("invalid length")

// codec decompresses the chunks of a column into memory that it uses again.
type codec struct {
	id  int64
	buf []byte
}

func (c *codec) check() error {
	if c.id > deltaDeltaCodec {
		return unsupported("codec number %d", c.id)
	}
	return nil
}

var zstdDecoder = sync.OnceValue(func() *zstd.Decoder {
	d, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxChunkBytes)) // only options can be wrong
	return d
})

// decompress returns the content of a chunk. bound is the most that it has, for codecs that do not tell.
func (c *codec) decompress(src []byte, bound int64) (out []byte, err error) {
	switch c.id {
	case passThrough:
		return src, nil
	case snappyCodec:
		if n, _ := snappy.DecodedLen(src); n > min(maxChunkBytes, maxRatio*len(src)) {
			err = errSize
		} else {
			out, err = snappy.Decode(c.buf[:cap(c.buf)], src)
		}
	case zstdCodec:
		out, err = zstdDecoder().DecodeAll(src, c.buf[:0])
	case lz4Codec:
		out, err = appendLZ4(c.buf[:0], src, bound)
	case lz4WithLength:
		if err = errSize; len(src) >= 4 {
			out, err = appendLZ4(c.buf[:0], src[4:], int64(binary.LittleEndian.Uint32(src)))
		}
	case gzipCodec:
		out, err = inflate(c.buf[:0], src)
	default:
		out, err = c.sums(src)
	}
	if err != nil {
		return nil, corrupt("could not decompress chunk: %v", err)
	}
	c.buf = out
	return out, nil
}

// appendLZ4 appends the content of a block, which has at most bound bytes.
func appendLZ4(dst, src []byte, bound int64) ([]byte, error) {
	room := int(min(bound, maxRatio*int64(len(src)), maxChunkBytes))
	dst = slices.Grow(dst, room)
	n, err := lz4.UncompressBlock(src, dst[len(dst):][:room])
	if err != nil {
		return nil, err
	}
	return dst[:len(dst)+n], nil
}

func inflate(dst, src []byte) ([]byte, error) {
	r, err := zlib.NewReader(bytes.NewReader(src))
	if err != nil {
		return nil, err
	}
	out := bytes.NewBuffer(dst)
	if _, err := out.ReadFrom(io.LimitReader(r, maxChunkBytes+1)); err != nil {
		return nil, err
	}
	if out.Len() > maxChunkBytes {
		return nil, errSize
	}
	return out.Bytes(), nil
}

// sums reads a chunk of differences: 1 for words of 8 bytes and else 0, their number, the first word, and then the
// size of a block of LZ4 and that block. It has the difference of each further word from the one before, or for
// DELTADELTA by how much that difference changes. The width of the words is not that of the column's values.
func (c *codec) sums(src []byte) (out []byte, err error) {
	width := 4
	if len(src) > 0 && src[0] == 1 {
		width = 8
	}
	if len(src) < 5+width {
		return nil, errSize
	}
	size := word(src, 1) * int64(width)
	out, src = append(c.buf[:0], src[5:5+width]...), src[5+width:]
	if len(src) >= 4 && word(src, 0) <= int64(len(src)-4) && size > int64(width) {
		if out, err = appendLZ4(out, src[4:4+word(src, 0)], size-int64(width)); err != nil {
			return nil, err
		}
	}
	if int64(len(out)) != size {
		return nil, errSize
	}
	if c.id == deltaDeltaCodec {
		addUp(out[width:], width)
	}
	addUp(out, width)
	return out, nil
}

// addUp puts the sum of all up to it in the place of each word.
func addUp(words []byte, width int) {
	for sum := uint64(0); len(words) > 0; words = words[width:] {
		if width == 8 {
			sum += binary.BigEndian.Uint64(words)
			binary.BigEndian.PutUint64(words, sum)
		} else {
			sum += uint64(binary.BigEndian.Uint32(words))
			binary.BigEndian.PutUint32(words, uint32(sum))
		}
	}
}
