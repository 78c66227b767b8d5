// Package format encodes the container structure of a segment file: header, trailer, footer and the
// directory of columns and buffers (see segment/FORMAT.md). A buffer is a checksummed byte range
// that holds one part of a column, such as its values, its dictionary or an index. segment/build
// writes files in this format and segment/immutable reads them. The package does no I/O and does
// not interpret buffer contents.
package format

import (
	"encoding/binary"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/segment"
)

// Magic is at the head and at the end of every segment file.
const Magic = "ALUVSEG\n"

// Version is the version of the segment format. Readers reject any other version.
const Version = 1

// Sizes and alignments in bytes.
const (
	HeaderBytes  = 64
	TrailerBytes = 64
	// Align is the alignment of every buffer, so that all fixed-width data
	// can be used in place.
	Align = 64
	// PageAlign is the alignment of buffers of at least PageBuffer bytes:
	// they can be fetched, mapped and dropped by whole pages. Smaller ones
	// are packed closely, so that wide tables do not waste pages.
	PageAlign  = 4096
	PageBuffer = 64 << 10
)

// AlignFor returns the alignment of a buffer of that size.
func AlignFor(size int) int64 {
	if size >= PageBuffer {
		return PageAlign
	}
	return Align
}

// Header returns the first HeaderBytes of a file.
func Header() []byte {
	b := make([]byte, HeaderBytes)
	copy(b, Magic)
	b[8] = Version
	return b
}

// CheckHeader checks the first HeaderBytes of a file.
func CheckHeader(b []byte) error {
	if len(b) < HeaderBytes || string(b[:8]) != Magic {
		return segment.Corruptf("not a segment file")
	}
	if b[8] != Version {
		return segment.Unsupportedf("format version %d cannot be read by this version of Alluvium", b[8])
	}
	for _, x := range b[9:HeaderBytes] {
		if x != 0 {
			return segment.Corruptf("reserved bytes in the file header are not zero")
		}
	}
	return nil
}

// Trailer is the fixed-size end of a file, which locates the footer.
type Trailer struct {
	FooterOffset uint64
	FooterLength uint64
	FileLength   uint64
	FooterCRC    uint32
}

// Byte offsets of fields within the trailer.
const (
	trailerVersion = 28
	trailerCRC     = 52
	trailerMagic   = 56
)

// Append appends the trailer.
func (t *Trailer) Append(dst []byte) []byte {
	at := len(dst)
	dst = binary.LittleEndian.AppendUint64(dst, t.FooterOffset)
	dst = binary.LittleEndian.AppendUint64(dst, t.FooterLength)
	dst = binary.LittleEndian.AppendUint64(dst, t.FileLength)
	dst = binary.LittleEndian.AppendUint32(dst, t.FooterCRC)
	dst = append(dst, Version)
	dst = append(dst, make([]byte, trailerCRC-trailerVersion-1)...)
	dst = binary.LittleEndian.AppendUint32(dst, crc32c.Sum(dst[at:at+trailerCRC]))
	return append(dst, Magic...)
}

// ReadTrailer decodes and validates b, the last TrailerBytes of a file of fileLength bytes.
func ReadTrailer(b []byte, fileLength uint64) (Trailer, error) {
	var t Trailer
	if len(b) != TrailerBytes || fileLength < HeaderBytes+TrailerBytes ||
		string(b[trailerMagic:]) != Magic {
		return t, segment.Corruptf("no trailer: the file is truncated or is not a segment file")
	}
	if crc32c.Sum(b[:trailerCRC]) != binary.LittleEndian.Uint32(b[trailerCRC:]) {
		return t, segment.Corruptf("trailer checksum mismatch")
	}
	if v := b[trailerVersion]; v != Version {
		return t, segment.Unsupportedf("format version %d cannot be read by this version of Alluvium", v)
	}
	t.FooterOffset = binary.LittleEndian.Uint64(b)
	t.FooterLength = binary.LittleEndian.Uint64(b[8:])
	t.FileLength = binary.LittleEndian.Uint64(b[16:])
	t.FooterCRC = binary.LittleEndian.Uint32(b[24:])
	end := fileLength - TrailerBytes
	if t.FileLength != fileLength || t.FooterOffset < HeaderBytes ||
		t.FooterOffset > end || t.FooterLength != end-t.FooterOffset {
		return t, segment.Corruptf("footer extends beyond the file")
	}
	return t, nil
}
