// Package frame implements the checksummed records that make up the files of consuming segments. A
// frame has a directory of integers and strings, followed by aligned arrays. Fields are untagged
// and must be read in the order they were written.
//
//	 0  4  magic "ALFR"
//	 4  4  CRC32C of the rest of the frame
//	 8  8  frame length, a multiple of 8
//	16  4  directory length
//	20  1  version = 1
//	21  3  zeros
//	24     directory, then arrays, each zero-padded to a multiple of 8
//
// Numbers are little-endian. The directory holds uvarints, varints, length-prefixed strings and
// array lengths.
package frame

import (
	"bufio"
	"encoding/binary"
	"io"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

const (
	magic     = "ALFR"
	version   = 1
	headBytes = 24
	align     = 8
)

var zeros [align]byte

// Reader decodes a frame. After the first error, all reads return zero values; see Err.
type Reader struct {
	dir, body []byte
	err       error
}

// Next returns a reader for the first frame in data, and the bytes after that frame. The reader's
// arrays alias data, which must be 8-byte aligned. The checksum is verified only if verify is true,
// so callers can skip it for data that they just wrote.
func Next(data []byte, verify bool) (r *Reader, rest []byte, err error) {
	if len(data) < headBytes || string(data[:4]) != magic {
		return nil, nil, segment.Corruptf("missing frame header")
	}
	size, dir := binary.LittleEndian.Uint64(data[8:]), uint64(binary.LittleEndian.Uint32(data[16:]))
	switch {
	case size > uint64(len(data)) || size%align != 0 || headBytes+padded(dir) > size:
		return nil, nil, segment.Corruptf("invalid frame: size %d, directory size %d, %d bytes available", size, dir, len(data))
	case verify && crc32c.Sum(data[8:size]) != binary.LittleEndian.Uint32(data[4:]):
		return nil, nil, segment.Corruptf("frame checksum mismatch")
	case data[20] != version:
		return nil, nil, segment.Unsupportedf("unknown frame version %d", data[20])
	}
	return &Reader{dir: data[headBytes : headBytes+dir], body: data[headBytes+padded(dir) : size]}, data[size:], nil
}

// Scanner reads the frames of a file, and holds only one of them in memory.
type Scanner struct {
	file     io.ReaderAt
	at, size int64
	buf      []uint64 // words, so that the arrays of a frame are aligned
}

// NewScanner returns a scanner for a file of the given size.
func NewScanner(file io.ReaderAt, size int64) *Scanner { return &Scanner{file: file, size: size} }

// Next verifies and returns the next frame, whose arrays are valid until the next call. It returns io.EOF after the
// last frame.
func (s *Scanner) Next() (*Reader, error) {
	if s.at == s.size {
		return nil, io.EOF
	}
	data, err := s.read(min(headBytes, s.size-s.at))
	if err == nil && len(data) == headBytes && string(data[:4]) == magic {
		if size := binary.LittleEndian.Uint64(data[8:]); size <= uint64(s.size-s.at) {
			data, err = s.read(int64(size))
		}
	}
	if err != nil {
		return nil, err
	}
	s.at += int64(len(data))
	r, _, err := Next(data, true)
	return r, err
}

// read returns the n bytes at the current position, or fewer if the file has shrunk.
func (s *Scanner) read(n int64) ([]byte, error) {
	if words := int(padded(uint64(n)) / align); words > len(s.buf) {
		s.buf = make([]uint64, words)
	}
	data := encoding.Bytes(s.buf)[:n]
	got, err := s.file.ReadAt(data, s.at)
	if err == io.EOF { //nolint:errorlint // io.ReaderAt returns it unwrapped
		err = nil
	}
	return data[:got], err
}

func padded(n uint64) uint64 { return (n + align - 1) &^ (align - 1) }

func (r *Reader) fail(what string) {
	if r.err == nil {
		r.err = segment.Corruptf("frame: %s", what)
	}
	r.dir, r.body = nil, nil
}

// Err returns the first error.
func (r *Reader) Err() error { return r.err }

// More reports whether the frame has further fields.
func (r *Reader) More() bool { return len(r.dir) > 0 }

// Uint reads an unsigned integer written by Writer.Uint.
func (r *Reader) Uint() uint64 {
	x, n := binary.Uvarint(r.dir)
	if n <= 0 {
		r.fail("missing or malformed integer in the frame directory")
		return 0
	}
	r.dir = r.dir[n:]
	return x
}

// Int reads a signed integer written by Writer.Int.
func (r *Reader) Int() int64 {
	x, n := binary.Varint(r.dir)
	if n <= 0 {
		r.fail("missing or malformed integer in the frame directory")
		return 0
	}
	r.dir = r.dir[n:]
	return x
}

// Count reads the length of a list whose elements each take at least one byte of the frame's
// directory (its integer and string fields). It fails if fewer bytes remain, so that a corrupt
// length cannot cause a huge allocation.
func (r *Reader) Count() int {
	n := r.Uint()
	if n > uint64(len(r.dir)) {
		r.fail("element count exceeds the remaining size of the frame directory")
		return 0
	}
	return int(n)
}

// Text reads a string written by Writer.Text.
func (r *Reader) Text() string {
	n := r.Uint()
	if n > uint64(len(r.dir)) {
		r.fail("a string extends beyond the end of the frame directory")
		return ""
	}
	s := string(r.dir[:n])
	r.dir = r.dir[n:]
	return s
}

// Array returns the next array written by Writer.Array, without copying it.
func (r *Reader) Array() []byte {
	n := r.Uint()
	if n > uint64(len(r.body)) || padded(n) > uint64(len(r.body)) {
		r.fail("array extends beyond the frame")
		return nil
	}
	b := r.body[:n:n]
	r.body = r.body[padded(n):]
	return b
}

// Writer builds a frame. The zero value is ready to use, and Reset reuses its memory.
type Writer struct {
	dir    []byte
	arrays [][]byte // slices passed to Array, interleaved with alignment padding
	size   uint64   // total bytes of arrays, including padding
}

// Reset empties the frame.
func (w *Writer) Reset() {
	clear(w.arrays)
	w.dir, w.arrays, w.size = w.dir[:0], w.arrays[:0], 0
}

// Uint adds an unsigned integer to the frame.
func (w *Writer) Uint(x uint64) { w.dir = binary.AppendUvarint(w.dir, x) }

// Int adds a signed integer to the frame.
func (w *Writer) Int(x int64) { w.dir = binary.AppendVarint(w.dir, x) }

// Text adds a length-prefixed string to the frame.
func (w *Writer) Text(s string) {
	w.Uint(uint64(len(s)))
	w.dir = append(w.dir, s...)
}

// Array adds the concatenation of pieces without copying. They must not change until the frame is
// written.
func (w *Writer) Array(pieces ...[]byte) {
	var n uint64
	for _, p := range pieces {
		n += uint64(len(p))
	}
	w.Uint(n)
	w.arrays = append(append(w.arrays, pieces...), padding(n))
	w.size += padded(n)
}

// padding returns the zeros that align n bytes.
func padding(n uint64) []byte { return zeros[:padded(n)-n] }

// Size returns the length of the frame so far.
func (w *Writer) Size() int64 { return int64(headBytes + padded(uint64(len(w.dir))) + w.size) }

// Write writes the frame through b, which it flushes.
func (w *Writer) Write(b *bufio.Writer) error {
	var head [headBytes]byte
	copy(head[:], magic)
	binary.LittleEndian.PutUint64(head[8:], uint64(w.Size()))
	binary.LittleEndian.PutUint32(head[16:], uint32(len(w.dir)))
	head[20] = version
	crc := crc32c.Update(0, head[8:])
	w.each(func(p []byte) error {
		crc = crc32c.Update(crc, p)
		return nil
	})
	binary.LittleEndian.PutUint32(head[4:], crc)
	if _, err := b.Write(head[:]); err != nil {
		return err
	}
	if err := w.each(func(p []byte) error { _, err := b.Write(p); return err }); err != nil {
		return err
	}
	return b.Flush()
}

// each calls f for the bytes after the header, in order, and stops at the first error.
func (w *Writer) each(f func([]byte) error) error {
	for _, parts := range [][][]byte{{w.dir, padding(uint64(len(w.dir)))}, w.arrays} {
		for _, p := range parts {
			if err := f(p); err != nil {
				return err
			}
		}
	}
	return nil
}

// Bytes returns the frame in memory.
func (w *Writer) Bytes() []byte {
	var out sink
	w.Write(bufio.NewWriterSize(&out, 16)) // cannot fail
	return out
}

// sink is a writer into memory.
type sink []byte

var _ io.Writer = (*sink)(nil)

func (s *sink) Write(p []byte) (int, error) {
	*s = append(*s, p...)
	return len(p), nil
}
