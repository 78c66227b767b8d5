package pinotseg

import (
	"bytes"
	"cmp"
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

// Chunk codecs, numbered as in Pinot.
const (
	passThrough = iota
	snappyCodec
	zstdCodec
	lz4Codec
	lz4WithLength // an LZ4 block prefixed with its uncompressed length (little-endian)
	gzipCodec     // despite the name, a zlib stream followed by the length
	deltaCodec
	deltaDeltaCodec
)

// maxChunkBytes limits the decompressed size of a chunk. Pinot writes chunks of 1 MB unless a
// single value is larger.
const maxChunkBytes = 256 << 20

// maxRatio exceeds the best compression ratio of LZ4 and Snappy. It keeps a tiny chunk from causing
// a huge allocation.
const maxRatio = 256

var errSize = errors.New("invalid length")

// codec decompresses a column's chunks into a reusable buffer.
type codec struct {
	id         int64
	buf        []byte
	reserve    func(n int) error // reserves memory before an allocation; see Segment.Reserve
	reserveErr error             // kept apart from other errors, because it does not mean corruption
}

// grow is like slices.Grow but first reserves the memory.
func (c *codec) grow(dst []byte, n int) ([]byte, error) {
	if len(dst)+n > cap(dst) {
		if c.reserveErr = c.reserve(len(dst) + n); c.reserveErr != nil {
			return nil, c.reserveErr
		}
	}
	return slices.Grow(dst, n), nil
}

func (c *codec) check() error {
	if c.id > deltaDeltaCodec {
		return unsupported("codec number %d", c.id)
	}
	return nil
}

var zstdDecoder = sync.OnceValue(func() *zstd.Decoder {
	d, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxChunkBytes), zstd.WithDecodeAllCapLimit(true)) // fails only for invalid options
	return d
})

// decompress returns a chunk's content, valid until the next call. bound is the maximum size, for
// codecs that do not store one.
func (c *codec) decompress(src []byte, bound int64) (out []byte, err error) {
	switch c.id {
	case passThrough:
		return src, nil
	case snappyCodec:
		if n, _ := snappy.DecodedLen(src); n > min(maxChunkBytes, maxRatio*len(src)) {
			err = errSize
		} else if out, err = c.grow(c.buf[:0], n); err == nil {
			out, err = snappy.Decode(out[:n], src)
		}
	case zstdCodec:
		out, err = c.decodeZstd(src, bound)
	case lz4Codec:
		out, err = c.appendLZ4(c.buf[:0], src, bound)
	case lz4WithLength:
		if err = errSize; len(src) >= 4 {
			out, err = c.appendLZ4(c.buf[:0], src[4:], int64(binary.LittleEndian.Uint32(src)))
		}
	case gzipCodec:
		out, err = c.inflate(src)
	default:
		out, err = c.decodeDeltas(src)
	}
	if err != nil {
		return nil, cmp.Or(c.reserveErr, corrupt("could not decompress chunk: %v", err))
	}
	c.buf = out
	return out, nil
}

// appendLZ4 decompresses an LZ4 block and appends the result, at most bound bytes, to dst.
func (c *codec) appendLZ4(dst, src []byte, bound int64) ([]byte, error) {
	room := int(min(bound, maxRatio*int64(len(src)), maxChunkBytes))
	dst, err := c.grow(dst, room)
	if err != nil {
		return nil, err
	}
	n, err := lz4.UncompressBlock(src, dst[len(dst):][:room])
	if err != nil {
		return nil, err
	}
	return dst[:len(dst)+n], nil
}

// decodeZstd decompresses a chunk. The buffer has the size that the zstd frame declares, or bound
// bytes if the frame declares none.
func (c *codec) decodeZstd(src []byte, bound int64) ([]byte, error) {
	size := uint64(min(bound, maxChunkBytes))
	if h := new(zstd.Header); h.Decode(src) == nil && h.HasFCS {
		size = h.FrameContentSize
	}
	if size > maxChunkBytes {
		return nil, errSize
	}
	dst, err := c.grow(c.buf[:0], int(size))
	if err != nil {
		return nil, err
	}
	return zstdDecoder().DecodeAll(src, dst)
}

func (c *codec) inflate(src []byte) ([]byte, error) {
	r, err := zlib.NewReader(bytes.NewReader(src))
	if err != nil {
		return nil, err
	}
	for out := c.buf[:0]; ; {
		if len(out) == cap(out) {
			if out, err = c.grow(out, min(len(out)+len(src), maxChunkBytes+1-len(out))); err != nil {
				return nil, err
			}
		}
		n, err := r.Read(out[len(out):cap(out)])
		switch out = out[:len(out)+n]; {
		case len(out) > maxChunkBytes:
			return nil, errSize
		case errors.Is(err, io.EOF):
			return out, nil
		case err != nil:
			return nil, err
		}
	}
}

// decodeDeltas decodes a DELTA or DELTADELTA chunk: a flag (1 for 8-byte words, 0 for 4-byte
// words), the word count, the first word, and a length-prefixed LZ4 block of first or second
// differences. The word width is independent of the column's type.
func (c *codec) decodeDeltas(src []byte) (out []byte, err error) {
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
		if out, err = c.appendLZ4(out, src[4:4+word(src, 0)], size-int64(width)); err != nil {
			return nil, err
		}
	}
	if int64(len(out)) != size {
		return nil, errSize
	}
	if c.id == deltaDeltaCodec {
		prefixSum(out[width:], width)
	}
	prefixSum(out, width)
	return out, nil
}

// prefixSum replaces each word with the running total.
func prefixSum(words []byte, width int) {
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
