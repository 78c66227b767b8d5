package file

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/apache/arrow/go/v17/parquet/compress"
	"github.com/pierrec/lz4/v4"
)

// Parquet has two LZ4 codecs. LZ4_RAW is one block. LZ4 is the
// older, ill-defined one: blocks in Hadoop's frames, LZ4's own frames, or a bare
// block, depending on the writer.
const lz4Raw compress.Compression = 7

func lz4Block(dst, src []byte) error {
	if len(dst) == 0 {
		return nil
	}
	n, err := lz4.UncompressBlock(src, dst)
	if err == nil && n != len(dst) {
		err = fmt.Errorf("LZ4 block has %d bytes, expected %d", n, len(dst))
	}
	return err
}

func lz4Any(dst, src []byte) error {
	if bytes.HasPrefix(src, magicLZ4) {
		_, err := io.ReadFull(lz4.NewReader(bytes.NewReader(src)), dst)
		return err
	}
	if lz4Hadoop(dst, src) == nil {
		return nil
	}
	return lz4Block(dst, src)
}

// lz4Hadoop decodes Hadoop's framing, in which each block is prefixed with its uncompressed and
// compressed sizes.
func lz4Hadoop(dst, src []byte) error {
	for len(src) >= 8 {
		plain, packed := binary.BigEndian.Uint32(src), binary.BigEndian.Uint32(src[4:])
		src = src[8:]
		if uint64(plain) > uint64(len(dst)) || uint64(packed) > uint64(len(src)) {
			return corruptf("LZ4 frame extends beyond the page")
		}
		if err := lz4Block(dst[:plain], src[:packed]); err != nil {
			return err
		}
		dst, src = dst[plain:], src[packed:]
	}
	if len(dst) > 0 || len(src) > 0 {
		return corruptf("LZ4 frame lengths do not match the page size")
	}
	return nil
}
