package file

import (
	"bufio"
	"errors"
	"io"
	"math"

	"github.com/klauspost/compress/zstd"
)

// Sizes and values from RFC 8878, section 3.1.1.
const (
	zstdMaxHeaderBytes   = 18
	zstdBlockHeaderBytes = 3
	zstdChecksumBytes    = 4
	zstdRLEBlock         = 1
)

// zstdFrameReader passes a zstd stream through unchanged, and reserves memory for each frame's
// decompression window before the decoder sees the frame's header. A frame does not declare its
// compressed size, so the reader follows the block headers to find the next frame.
type zstdFrameReader struct {
	r         *bufio.Reader
	memory    *reservation
	maxWindow int // largest decompression window that the decoder accepts, in bytes

	frame   zstd.Header
	inFrame bool  // true if the next header is a block header rather than a frame header
	left    int64 // bytes before the next header
}

func (z *zstdFrameReader) Read(p []byte) (int, error) {
	if z.left == 0 {
		if err := z.peekHeader(); err != nil {
			return 0, err
		}
	}
	n, err := z.r.Read(p[:min(int64(len(p)), z.left)])
	z.left -= int64(n)
	return n, err
}

func (z *zstdFrameReader) peekHeader() error {
	head, err := z.r.Peek(zstdMaxHeaderBytes)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return err
	case len(head) < zstdBlockHeaderBytes, !z.inFrame && z.frame.Decode(head) != nil:
		// Pass the rest through unchecked: either the stream has ended, or the header is invalid
		// and the decoder will reject it.
		z.left = math.MaxInt64
	case z.inFrame:
		z.beginBlock(int64(head[0]) | int64(head[1])<<8 | int64(head[2])<<16)
	case z.frame.Skippable:
		z.left = int64(z.frame.HeaderSize) + int64(z.frame.SkippableSize)
	default:
		window := z.frame.WindowSize
		if z.frame.SingleSegment {
			window = z.frame.FrameContentSize
		}
		z.left, z.inFrame = int64(z.frame.HeaderSize), true
		return z.memory.Reserve(useInput, int(min(window, uint64(z.maxWindow))))
	}
	return nil
}

func (z *zstdFrameReader) beginBlock(header int64) {
	last, kind, size := header&1 == 1, header>>1&3, header>>3
	if kind == zstdRLEBlock {
		size = 1
	}
	if last && z.frame.HasCheckSum {
		size += zstdChecksumBytes
	}
	z.left, z.inFrame = zstdBlockHeaderBytes+size, !last
}
