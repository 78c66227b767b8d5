package file

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
	"golang.org/x/text/transform"
)

// Compression is detected from magic bytes because extensions are unreliable. For example, browsers
// decompress downloads without renaming them.
var (
	magicGzip  = []byte{0x1f, 0x8b}
	magicZstd  = []byte{0x28, 0xb5, 0x2f, 0xfd}
	magicBzip2 = []byte("BZh")
	magicLZ4   = []byte{0x04, 0x22, 0x4d, 0x18}
)

// archives describes unsupported containers, keyed by their magic bytes.
var archives = map[string]string{
	"PK\x03\x04": "a ZIP archive", "\xfd7zXZ\x00": "compressed with xz", "7z\xbc\xaf\x27\x1c": "a 7-Zip archive", "Rar!": "a RAR archive",
}

const sniffBytes = 512

// decompress detects the compression and sets s.text to the decompressed stream.
func (s *stream) decompress() error {
	raw := bufio.NewReaderSize(&s.raw, 1<<16)
	head, err := raw.Peek(sniffBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	s.text, s.compressed = raw, true
	switch {
	case bytes.HasPrefix(head, magicGzip):
		s.text, err = gzip.NewReader(raw)
		return err
	case bytes.HasPrefix(head, magicZstd):
		limit := s.in.decodedLimit()
		frames := &zstdFrameReader{r: raw, memory: s.memory, maxWindow: limit}
		z, err := zstd.NewReader(frames, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(uint64(limit)))
		if err == nil {
			s.text, s.closer = z, z.Close
		}
		return err
	case bytes.HasPrefix(head, magicBzip2):
		s.text = bzip2.NewReader(raw)
		return nil
	case bytes.HasPrefix(head, magicLZ4):
		s.text = lz4.NewReader(raw)
		return nil
	}
	for magic, what := range archives {
		if bytes.HasPrefix(head, []byte(magic)) {
			return fmt.Errorf("%w: the file is %s", ErrUnsupported, what)
		}
	}
	if _, compressed := splitName(s.in.Path); compressed && s.in.Bytes > 0 && !looksLikeText(head) {
		return corruptf("unrecognized file content: it does not match the compression format of the file extension")
	}
	s.compressed = false
	return nil
}

func looksLikeText(head []byte) bool {
	if wideText(head) != nil {
		return true
	}
	if bytes.IndexByte(head, 0) >= 0 {
		return false
	}
	for len(head) >= utf8.UTFMax { // ignore a possibly truncated last character
		r, size := utf8.DecodeRune(head)
		if r == utf8.RuneError && size == 1 {
			return false
		}
		head = head[size:]
	}
	return true
}

// wideText detects UTF-16 and UTF-32 from a BOM, and UTF-16 with mostly Latin text also from alternating
// zero bytes. It returns nil for other text.
func wideText(head []byte) encoding.Encoding {
	if bytes.HasPrefix(head, []byte{0xff, 0xfe, 0, 0}) || bytes.HasPrefix(head, []byte{0, 0, 0xfe, 0xff}) {
		return utf32.UTF32(utf32.BigEndian, utf32.UseBOM)
	}
	head = head[:min(len(head), 64)&^1]
	zeros := [2]int{}
	for i, c := range head {
		if c == 0 {
			zeros[i&1]++
		}
	}
	switch half := len(head) / 2; {
	case bytes.HasPrefix(head, []byte{0xff, 0xfe}), half >= 2 && zeros[0] == 0 && zeros[1] > half*3/4:
		return unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
	case bytes.HasPrefix(head, []byte{0xfe, 0xff}), half >= 2 && zeros[1] == 0 && zeros[0] > half*3/4:
		return unicode.UTF16(unicode.BigEndian, unicode.UseBOM)
	}
	return nil
}

// decodeText transcodes CSV and JSON to UTF-8 from the named or detected encoding.
func (s *stream) decodeText(name string) error {
	if s.in.Format != CSV && s.in.Format != JSON {
		return nil
	}
	var from encoding.Encoding
	if name != "" {
		var err error
		if from, err = htmlindex.Get(name); err != nil {
			return fmt.Errorf("%w: encoding %q", ErrUnsupported, name)
		}
	} else {
		r := bufio.NewReaderSize(s.text, 1<<16)
		s.text = r
		head, err := r.Peek(sniffBytes)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if from = wideText(head); from == nil {
			return nil
		}
	}
	s.text = transform.NewReader(s.text, from.NewDecoder())
	return nil
}
