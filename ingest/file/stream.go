package file

import (
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/alluviumdb/alluvium/internal/interruptible"
)

// stream reads and decompresses a file sequentially, through a buffer that grows to fit the longest
// record.
type stream struct {
	in         Input
	blob       blob
	src        io.ReadCloser
	text       io.Reader
	closer     func()
	raw        counter
	compressed bool
	memory     *reservation

	buf []byte
	at  int   // read position in buf
	eof bool  // buf holds the rest of the file
	err error // read error
}

const (
	windowBytes = 1 << 20
	// maxRecordBytes bounds one record of a text file.
	maxRecordBytes = 256 << 20
)

// counter counts the bytes read before decompression.
type counter struct {
	r io.Reader
	n int64
}

func (c *counter) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	return n, err
}

// openStream opens a file, decompresses it and converts its text to UTF-8. The caller must close the stream.
func openStream(ctx context.Context, in Input, opt Options) (*stream, error) {
	b, err := openBlob(ctx, in, opt)
	if err != nil {
		return nil, &Error{Path: in.Path, Err: err}
	}
	s := &stream{in: in, blob: b, closer: func() {}, memory: newReservation(ctx, opt.pool)}
	if s.src, err = b.Stream(ctx); err == nil {
		s.raw = counter{r: interruptible.NewReader(s.src, ctx.Err)}
		err = s.decompress()
	}
	if err == nil {
		err = s.decodeText(opt.Encoding)
	}
	if err != nil {
		s.Close()
		return nil, s.readError(err)
	}
	return s, nil
}

// readError adds the file name to err and classifies truncation and decompression errors as
// ErrCorrupt.
func (s *stream) readError(err error) error {
	if s.compressed || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = corrupt(err)
	}
	return &Error{Path: s.in.Path, Err: err}
}

// fill reads more data into buf. It returns false at EOF or on an error, which it stores in s.err.
func (s *stream) fill() bool {
	if s.eof || s.err != nil {
		return false
	}
	rest := copy(s.buf, s.buf[s.at:])
	s.buf, s.at = s.buf[:rest], 0
	if limit := s.in.recordLimit(); rest >= limit {
		s.err = &Error{Path: s.in.Path, Err: tooLarge("a record", limit)}
		return false
	}
	window := windowBytes
	if !s.compressed {
		window = int(min(windowBytes, max(2*s.in.Bytes, 4096))) // do not allocate a full-size buffer for a small file
	}
	// Double the buffered data each time, because an incomplete record is rescanned from its start
	// after every fill.
	want := min(max(window, rest), s.in.recordLimit()-rest)
	if cap(s.buf)-rest < want {
		if err := s.memory.Reserve(useRow, 2*(rest+want)); err != nil {
			s.err = &Error{Path: s.in.Path, Err: err}
			return false
		}
		s.buf = append(make([]byte, 0, rest+want), s.buf...)
	}
	n, err := io.ReadFull(s.text, s.buf[rest:rest+want])
	s.buf = s.buf[:rest+n]
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF) && s.ended():
		s.eof = true
	case err != nil:
		s.err = s.readError(err)
	}
	return s.err == nil
}

// ended distinguishes a clean EOF from truncated compressed data. io.ReadFull reports both as
// ErrUnexpectedEOF, but only truncation makes the next read fail that way again.
func (s *stream) ended() bool {
	var one [1]byte
	n, err := s.text.Read(one[:])
	return n == 0 && errors.Is(err, io.EOF)
}

// BytesRead implements Reader for the readers that embed the stream.
func (s *stream) BytesRead() int64 { return s.raw.n }

// Close implements Reader for the readers that embed the stream.
func (s *stream) Close() error {
	s.closer()
	s.memory.Release()
	if s.src != nil {
		_ = s.src.Close() // read-only, so a close error cannot lose data
	}
	_ = s.blob.Close()
	return nil
}

// skipBOM fills the buffer and skips a UTF-8 byte order mark.
func (s *stream) skipBOM() {
	s.fill()
	if bytes.HasPrefix(s.buf, []byte("\xef\xbb\xbf")) {
		s.at = 3
	}
}
