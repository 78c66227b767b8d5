package file

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/bits"
	"sync"

	"github.com/apache/arrow/go/v17/parquet"
	"github.com/apache/arrow/go/v17/parquet/compress"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/interruptible"
)

// Values of the PageType enum.
const (
	dataPageV1     = 0
	dictionaryPage = 2
	dataPageV2     = 3
)

// byteStreamSplit is the BYTE_STREAM_SPLIT encoding, for which the Arrow library has no constant.
const byteStreamSplit parquet.Encoding = 9

// pageHeader is a PageHeader of parquet.thrift, merged with the header of its page type.
type pageHeader struct {
	typ                  int64
	size, compressedSize int
	crc                  uint32
	hasCRC               bool
	values               int
	encoding             parquet.Encoding
	// Version 1 data pages only.
	defEncoding, repEncoding parquet.Encoding
	// Version 2 data pages only. Their levels precede the values and are never compressed.
	defBytes, repBytes int
	uncompressed       bool
}

func readPageHeader(r *thriftReader) (h pageHeader) {
	encoding := func() parquet.Encoding { return parquet.Encoding(r.readCount()) }
	r.readStruct(func(id int64) {
		switch id {
		case 1:
			h.typ = r.readInt()
		case 2:
			h.size = r.readCount()
		case 3:
			h.compressedSize = r.readCount()
		case 4:
			h.crc, h.hasCRC = uint32(r.readInt()), true
		case 5: // DataPageHeader
			r.readStruct(func(id int64) {
				switch id {
				case 1:
					h.values = r.readCount()
				case 2:
					h.encoding = encoding()
				case 3:
					h.defEncoding = encoding()
				case 4:
					h.repEncoding = encoding()
				}
			})
		case 7: // DictionaryPageHeader
			readPair(r, func() { h.values = r.readCount() }, func() {})
		case 8: // DataPageHeaderV2
			r.readStruct(func(id int64) {
				switch id {
				case 1:
					h.values = r.readCount()
				case 4:
					h.encoding = encoding()
				case 5:
					h.defBytes = r.readCount()
				case 6:
					h.repBytes = r.readCount()
				case 7:
					h.uncompressed = !r.readBool()
				}
			})
		}
	})
	return h
}

// pageDecoder decodes the data pages of one column chunk into levels and values of the physical
// type. Every read of a Parquet column goes through it: it verifies page checksums, and charges a
// budget before it allocates memory for a size that the file declares.
type pageDecoder struct {
	Leaf  *parquetLeaf
	codec compress.Compression
	Rest  []byte // the pages that have not been read
	left  int64  // number of entries in Rest

	Budget               *memoryBudget
	dictBytes, pageBytes int    // memory charged to Budget for the dictionary and for the current page
	chunk, buf           []byte // reused for the stored column chunk and for a decompressed page

	Dict *column.Vector // the column chunk's decoded dictionary page, or nil if it has none
	// These fields hold the current page. N counts its entries including NULLs, and Present counts
	// those with a value. Defs and Reps are the definition and repetition levels, each empty if its
	// maximum level is 0. If ByID is true, IDs holds the values as indexes into Dict. Otherwise
	// Native holds them in their physical type.
	N, Present int
	Defs, Reps []uint32
	ByID       bool
	IDs        []uint32
	Native     column.Vector
}

// Open reads a column chunk into memory and resets the decoder, reusing its page buffers.
func (d *pageDecoder) Open(ctx context.Context, f *parquetFile, group int, l *parquetLeaf, b *memoryBudget) error {
	c := &f.chunks[group][l.index]
	d.Leaf, d.codec, d.left, d.Budget = l, c.codec, c.values, b
	d.Dict, d.dictBytes, d.pageBytes, d.N = nil, 0, 0, 0
	if c.unavailable {
		return fmt.Errorf("%w: Parquet columns that are encrypted or stored in another file", ErrUnsupported)
	}
	if l.maxRep == 0 && c.values != f.Groups[group] {
		return corruptf("column chunk has %d values, but its row group has %d rows", c.values, f.Groups[group])
	}
	if err := b.ReserveChunk(int(c.size)); err != nil {
		return err
	}
	d.chunk = reuseBuffer(d.chunk, int(c.size))
	if d.Rest = d.chunk[:c.size:c.size]; c.size == 0 {
		return nil
	}
	return f.r.ReadAt(ctx, d.Rest, c.start)
}

// reuseBuffer returns b, or a new buffer unless b holds size bytes. A much larger buffer is dropped,
// because the budget is charged only for the size in use.
func reuseBuffer(b []byte, size int) []byte {
	if cap(b) < size || cap(b) > 2*size+1<<20 {
		return make([]byte, size+size/16)
	}
	return b
}

// Next decodes the next data page and returns false after the last one. If the page has at most
// skip entries, Next sets only d.N and does not decode the page.
func (d *pageDecoder) Next(skip int64) (bool, error) {
	for d.left > 0 && len(d.Rest) > 0 {
		r := newThriftReader(d.Rest)
		h := readPageHeader(r)
		stored := r.take(uint64(h.compressedSize))
		if r.err != nil {
			return false, r.err
		}
		d.Rest = r.b
		if h.hasCRC && crc32.ChecksumIEEE(stored) != h.crc {
			return false, corruptf("page checksum mismatch")
		}
		d.Budget.Release(d.pageBytes)
		d.pageBytes = 0
		switch h.typ {
		case dictionaryPage:
			if err := recoverCorrupt(func() error { return d.readDictionary(&h, stored) }); err != nil {
				return false, err
			}
		case dataPageV1, dataPageV2:
			if d.N, d.left = h.values, d.left-int64(h.values); skip > 0 && int64(d.N) <= skip {
				return true, nil
			}
			return true, recoverCorrupt(func() error { return d.readData(&h, stored) })
		}
	}
	return false, nil
}

// reserve takes n bytes from the memory budget and attributes them to the current page.
func (d *pageDecoder) reserve(n int) error {
	err := d.Budget.Reserve(n)
	if err == nil {
		d.pageBytes += n
	}
	return err
}

// release returns the decoder's memory to the budget. The decoder must not be used afterwards.
func (d *pageDecoder) release() {
	d.Budget.Release(d.dictBytes + d.pageBytes)
	*d = pageDecoder{Budget: d.Budget}
}

func (d *pageDecoder) readDictionary(h *pageHeader, stored []byte) error {
	if d.Dict != nil {
		return corruptf("duplicate dictionary page")
	}
	b, err := d.decompress(stored, h.size)
	if err != nil {
		return err
	}
	if err := d.Budget.Reserve(len(b) + 4*h.values); err != nil {
		return err
	}
	d.Dict, d.dictBytes = column.New(nativeType(d.Leaf.Physical), 0), len(b)+4*h.values
	return appendPlain(d.Dict, b, h.values, d.Leaf.Physical, d.Leaf.length)
}

func (d *pageDecoder) readData(h *pageHeader, stored []byte) error {
	d.Reps, d.Defs = d.Reps[:0], d.Defs[:0]
	if err := d.reserve(4 * d.N * (min(d.Leaf.MaxDef, 1) + min(d.Leaf.maxRep, 1))); err != nil {
		return err
	}
	readLevels := d.readLevelsV1
	if h.typ == dataPageV2 {
		readLevels = d.readLevelsV2
	}
	values, err := readLevels(h, stored)
	if err != nil {
		return err
	}
	present := d.N
	if top := uint32(d.Leaf.MaxDef); top > 0 {
		present = 0
		for _, def := range d.Defs {
			if def == top {
				present++
			}
		}
	}
	d.Present = present
	return d.readValues(values, h.encoding)
}

// readLevelsV1 decodes the levels of a version 1 page and returns its encoded values.
func (d *pageDecoder) readLevelsV1(h *pageHeader, stored []byte) ([]byte, error) {
	b, err := d.decompress(stored, h.size)
	if err == nil && d.Leaf.maxRep > 0 {
		d.Reps, b, err = prefixedLevels(d.Reps, b, h.repEncoding, d.Leaf.maxRep, d.N)
	}
	if err == nil && d.Leaf.MaxDef > 0 {
		d.Defs, b, err = prefixedLevels(d.Defs, b, h.defEncoding, d.Leaf.MaxDef, d.N)
	}
	return b, err
}

// readLevelsV2 decodes the levels of a version 2 page and returns its encoded values.
func (d *pageDecoder) readLevelsV2(h *pageHeader, stored []byte) (values []byte, err error) {
	levels := h.repBytes + h.defBytes
	if levels > len(stored) || levels > h.size {
		return nil, corruptf("repetition or definition levels are truncated")
	}
	if d.Leaf.maxRep > 0 {
		d.Reps, err = readLevels(d.Reps, stored[:h.repBytes], d.Leaf.maxRep, d.N)
	}
	if err == nil && d.Leaf.MaxDef > 0 {
		d.Defs, err = readLevels(d.Defs, stored[h.repBytes:levels], d.Leaf.MaxDef, d.N)
	}
	if err != nil || h.uncompressed {
		return stored[levels:], err
	}
	return d.decompress(stored[levels:], h.size-levels)
}

func prefixedLevels(dst []uint32, b []byte, enc parquet.Encoding, highest, n int) ([]uint32, []byte, error) {
	if enc != parquet.Encodings.RLE {
		return dst, nil, fmt.Errorf("%w: repetition or definition levels encoded as %v", ErrUnsupported, enc)
	}
	if len(b) < 4 || uint64(binary.LittleEndian.Uint32(b)) > uint64(len(b)-4) {
		return dst, nil, corruptf("repetition or definition levels are truncated")
	}
	size := binary.LittleEndian.Uint32(b)
	dst, err := readLevels(dst, b[4:4+size], highest, n)
	return dst, b[4+size:], err
}

func readLevels(dst []uint32, b []byte, highest, n int) ([]uint32, error) {
	dst, top, err := appendHybrid(dst, b, bits.Len(uint(highest)), n)
	if err == nil && int(top) > highest {
		err = corruptf("repetition or definition level %d exceeds the maximum of %d", top, highest)
	}
	return dst, err
}

func (d *pageDecoder) readValues(b []byte, enc parquet.Encoding) error {
	n, native := d.Present, &d.Native
	native.Reset(nativeType(d.Leaf.Physical))
	d.IDs = d.IDs[:0]
	if d.ByID = n > 0 && (enc == parquet.Encodings.RLEDict || enc == parquet.Encodings.PlainDict); d.ByID {
		return d.readIDs(b)
	}
	if n == 0 {
		// Writers may omit the values section of a page that has only NULLs.
		return nil
	}
	if err := d.reserve(len(b) + 8*n); err != nil {
		return err
	}
	switch enc {
	case parquet.Encodings.Plain:
		return appendPlain(native, b, n, d.Leaf.Physical, d.Leaf.length)
	case parquet.Encodings.RLE:
		return d.readBoolRuns(b)
	case parquet.Encodings.DeltaBinaryPacked:
		return appendDeltaInts(native, b, n)
	case byteStreamSplit:
		return appendSplit(native, b, n, d.Leaf.Physical, d.Leaf.length)
	case parquet.Encodings.DeltaLengthByteArray, parquet.Encodings.DeltaByteArray:
		if d.Leaf.Physical != parquet.Types.ByteArray && d.Leaf.Physical != parquet.Types.FixedLenByteArray {
			return corruptf("Parquet type %v cannot be encoded as %v", d.Leaf.Physical, enc)
		}
		return appendDeltaStrings(native, b, n, enc, d.reserve)
	}
	return fmt.Errorf("%w: encoding %v", ErrUnsupported, enc)
}

func (d *pageDecoder) readIDs(b []byte) error {
	switch {
	case d.Dict == nil:
		return corruptf("dictionary-encoded page has no dictionary")
	case len(b) == 0:
		return corruptf("dictionary ids are truncated")
	}
	if err := d.reserve(4 * d.Present); err != nil {
		return err
	}
	ids, top, err := appendHybrid(d.IDs, b[1:], int(b[0]), d.Present)
	if d.IDs = ids; err == nil && int(top) >= d.Dict.N {
		err = corruptf("id %d is out of range for a dictionary of %d values", top, d.Dict.N)
	}
	return err
}

func (d *pageDecoder) readBoolRuns(b []byte) (err error) {
	if d.Leaf.Physical != parquet.Types.Boolean || len(b) < 4 {
		return corruptf("run-length encoding is invalid for %v", d.Leaf.Physical)
	}
	d.IDs, _, err = appendHybrid(d.IDs, b[4:], 1, d.Present)
	for _, x := range d.IDs {
		d.Native.Bools = append(d.Native.Bools, x != 0)
	}
	d.Native.N = len(d.IDs)
	return err
}

// zstdSlack is spare capacity that lets the zstd decoder use its fastest loop up to the last byte.
const zstdSlack = 64

// decompress returns the size bytes that src holds. The result is valid until the next call.
func (d *pageDecoder) decompress(src []byte, size int) ([]byte, error) {
	if d.codec == compress.Codecs.Uncompressed {
		return src, nil
	}
	if size == 0 {
		return nil, nil
	}
	if err := d.reserve(size); err != nil {
		return nil, err
	}
	d.buf = reuseBuffer(d.buf, size+zstdSlack)
	dst := d.buf[: size : size+zstdSlack]
	return dst, corrupt(decompressPage(d.Budget.Memory.ctx, d.codec, dst, src))
}

var errPageSize = errors.New("page does not decompress to its declared size")

// zstdPages returns the shared zstd decoder, which never decodes beyond the capacity of its
// destination.
var zstdPages = sync.OnceValues(func() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderConcurrency(0))
})

// decompressPage decompresses src, which must fill dst exactly. Sizes declared inside src are
// untrusted and never used to allocate memory.
func decompressPage(ctx context.Context, codec compress.Compression, dst, src []byte) error {
	switch codec {
	case compress.Codecs.Snappy:
		if n, err := snappy.DecodedLen(src); err != nil || n != len(dst) {
			return errPageSize
		}
		_, err := snappy.Decode(dst, src)
		return err
	case compress.Codecs.Zstd:
		z, err := zstdPages()
		if err != nil {
			return err
		}
		out, err := z.DecodeAll(src, dst[:0])
		if err == nil && len(out) != len(dst) {
			return errPageSize
		}
		copy(dst, out) // a no-op unless the decoder moved to another buffer
		return err
	case compress.Codecs.Gzip:
		r, err := gzip.NewReader(interruptible.NewReader(bytes.NewReader(src), ctx.Err))
		if err != nil {
			return err
		}
		return readExactly(r, dst)
	case compress.Codecs.Brotli:
		c, err := compress.GetCodec(codec)
		if err != nil {
			return err
		}
		return readExactly(c.NewReader(interruptible.NewReader(bytes.NewReader(src), ctx.Err)), dst)
	case compress.Codecs.Lz4:
		return lz4Any(dst, src)
	case lz4Raw:
		return lz4Block(dst, src)
	}
	return fmt.Errorf("%w: Parquet compression codec %v", ErrUnsupported, codec)
}

// readExactly fills dst and reads on to the end of r, where a codec verifies its own checksum.
func readExactly(r io.Reader, dst []byte) error {
	if _, err := io.ReadFull(r, dst); err != nil {
		return errPageSize
	}
	n, err := io.CopyN(io.Discard, r, 1)
	if n > 0 {
		return errPageSize
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// recoverCorrupt calls f and converts a panic to ErrCorrupt.
func recoverCorrupt(f func() error) (err error) {
	defer func() {
		if recover() != nil {
			err = corruptf("malformed data")
		}
	}()
	return f()
}

// Spread expands d.IDs to one ID per row (0 for NULL) and returns the null bitmap. Values without a
// dictionary get sequential IDs.
func (d *pageDecoder) Spread() column.Bitmap {
	n, top := d.N, uint32(d.Leaf.MaxDef)
	nulls := column.NewBitmap(n)
	if !d.ByID {
		d.IDs = d.IDs[:0]
		for i := range d.Present {
			d.IDs = append(d.IDs, uint32(i))
		}
	}
	from := len(d.IDs)
	d.IDs = extend(d.IDs, n-from)
	for i := n - 1; i >= 0; i-- {
		if d.Defs[i] == top {
			from--
			d.IDs[i] = d.IDs[from]
		} else {
			d.IDs[i] = 0
			nulls.Set(i)
		}
	}
	return nulls
}
