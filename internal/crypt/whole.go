package crypt

import (
	"crypto/cipher"
	"errors"
	"io"
)

const storedChunk = chunkBytes + tagBytes

// StoredBytes returns the size of a whole file, or an object, of size bytes once it is encrypted.
func StoredBytes(size int64) int64 { return headerBytes + size + (size/chunkBytes+1)*tagBytes }

// plainBytes is the reverse of StoredBytes.
func plainBytes(stored int64) (int64, error) {
	body := stored - headerBytes
	if body < 0 || body%storedChunk < tagBytes {
		return 0, damaged("invalid encrypted file size of %d bytes", stored)
	}
	return body - (body/storedChunk+1)*tagBytes, nil
}

// whole reads ranges of a whole file.
type whole struct {
	aead cipher.AEAD
	size int64
}

// span returns where the chunks are stored that have n bytes from off on. Who reads up to the end gets the last
// chunk even if it is empty: it proves that this is the end.
func (w whole) span(off, n int64) (at, length int64) {
	at = headerBytes + off/chunkBytes*storedChunk
	if off+n == w.size {
		return at, StoredBytes(w.size) - at
	}
	return at, min(headerBytes+(off+n+chunkBytes-1)/chunkBytes*storedChunk, StoredBytes(w.size)) - at
}

// decrypt fills p with the bytes from off on, of which stored is the span.
func (w whole) decrypt(p []byte, off int64, stored []byte, s *scratch) error {
	for i, skip := off/chunkBytes, int(off%chunkBytes); len(stored) > 0; i, skip = i+1, 0 {
		chunk := stored[:min(len(stored), storedChunk)]
		direct := skip == 0 && len(chunk)-tagBytes <= len(p)
		to := s.plain[:0]
		if direct {
			to = p[:0]
		}
		plain, err := w.aead.Open(to, s.nonce.of(i), chunk, nil)
		if err != nil {
			return damaged("encrypted data at offset %d failed authentication", i*chunkBytes)
		}
		n := len(plain)
		if !direct {
			n = copy(p, plain[skip:])
		}
		p, stored = p[n:], stored[len(chunk):]
	}
	return nil
}

// readAt is io.ReaderAt over what stored has.
func (w whole) readAt(stored io.ReaderAt, p []byte, off int64) (int, error) {
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	return readBatches(p, off, w.size, func(part []byte, off int64) (int, error) {
		part = part[:min(int64(len(part)), batchChunks*chunkBytes-off%chunkBytes)]
		at, length := w.span(off, int64(len(part)))
		raw := s.room(length)
		if err := readFull(stored, raw, at); err != nil {
			return 0, err
		}
		if err := w.decrypt(part, off, raw, s); err != nil {
			return 0, err
		}
		return len(part), nil
	})
}

// readBatches keeps the contract of io.ReaderAt for size bytes, of which read gives some at a time.
func readBatches(p []byte, off, size int64, read func(part []byte, off int64) (int, error)) (n int, err error) {
	if off < 0 {
		return 0, errors.New("negative offset")
	}
	for want := int(max(min(int64(len(p)), size-off), 0)); n < want && err == nil; {
		var got int
		got, err = read(p[n:want], off+int64(n))
		n += got
	}
	if err == nil && n < len(p) {
		err = io.EOF
	}
	return n, err
}

// readFull fills p. An end before that is damage: the bytes were there when the file was opened.
func readFull(r io.ReaderAt, p []byte, off int64) error {
	switch n, err := r.ReadAt(p, off); {
	case n == len(p):
		return nil
	case errors.Is(err, io.EOF):
		return damaged("file ends after %d bytes", off+int64(n))
	default:
		return err
	}
}

// writer writes a whole file behind its header.
type writer struct {
	to     io.Writer
	aead   cipher.AEAD
	open   []byte // what does not fill a chunk yet
	chunks int64
	size   int64
	err    error // once there is one, nothing is written: a nonce must not serve twice
}

var errFinished = errors.New("cannot append to a finished encrypted file")

// Write implements io.Writer.
func (w *writer) Write(p []byte) (int, error) {
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	rest := p
	for w.err == nil && len(w.open)+len(rest) >= chunkBytes {
		out := s.room(batchChunks * storedChunk)[:0]
		if len(w.open) > 0 {
			n := chunkBytes - len(w.open)
			w.open = append(w.open, rest[:n]...)
			out, w.open, rest = w.seal(out, w.open, s), w.open[:0], rest[n:]
		}
		for ; len(rest) >= chunkBytes && len(out) < batchChunks*storedChunk; rest = rest[chunkBytes:] {
			out = w.seal(out, rest[:chunkBytes], s)
		}
		_, w.err = w.to.Write(out)
	}
	if w.err != nil {
		return 0, w.err
	}
	w.open = append(w.open, rest...)
	w.size += int64(len(p))
	return len(p), nil
}

func (w *writer) seal(out, chunk []byte, s *scratch) []byte {
	w.chunks++
	return w.aead.Seal(out, s.nonce.of(w.chunks-1), chunk, nil)
}

// Close writes the last chunk, unless that was done.
func (w *writer) Close() error {
	if w.err == nil {
		s := scratches.Get().(*scratch)
		defer scratches.Put(s)
		if _, w.err = w.to.Write(w.seal(s.room(storedChunk)[:0], w.open, s)); w.err == nil {
			w.err = errFinished
		}
	}
	if errors.Is(w.err, errFinished) {
		return nil
	}
	return w.err
}

// reader reads a whole file behind its header, front to back. It gives no byte that is not proved.
type reader struct {
	from   io.Reader
	aead   cipher.AEAD
	buf    []byte
	nonce  number
	ready  []byte
	chunks int64
	err    error
}

// Read implements io.Reader.
func (r *reader) Read(p []byte) (int, error) {
	for len(r.ready) == 0 && r.err == nil {
		r.ready, r.err = r.next()
	}
	if len(r.ready) == 0 {
		return 0, r.err
	}
	n := copy(p, r.ready)
	r.ready = r.ready[n:]
	return n, nil
}

// next returns a chunk, the last one with io.EOF.
func (r *reader) next() ([]byte, error) {
	if r.buf == nil {
		r.buf = make([]byte, storedChunk)
	}
	n, err := fill(r.from, r.buf)
	if err != nil {
		return nil, err
	}
	plain, err := r.aead.Open(r.buf[:0], r.nonce.of(r.chunks), r.buf[:n], nil)
	if err != nil {
		return nil, damaged("encrypted data at offset %d failed authentication", r.chunks*chunkBytes)
	}
	if r.chunks++; n < storedChunk {
		return plain, io.EOF
	}
	return plain, nil
}

// fill reads until p is full or r ends. Other than io.ReadFull it tells an end from a connection that broke.
func fill(r io.Reader, p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		var got int
		got, err = r.Read(p[n:])
		n += got
	}
	if err == io.EOF {
		err = nil
	}
	return n, err
}

// encrypting shows size bytes as the whole file that they make, at any offset: uploads go in parts, and again. The bytes
// must not change meanwhile.
type encrypting struct {
	whole
	head  []byte
	plain io.ReaderAt
}

// ReadAt implements io.ReaderAt.
func (e *encrypting) ReadAt(p []byte, off int64) (int, error) {
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	return readBatches(p, off, StoredBytes(e.size), func(part []byte, off int64) (int, error) {
		if off < headerBytes {
			return copy(part, e.head[off:]), nil
		}
		i, skip := (off-headerBytes)/storedChunk, (off-headerBytes)%storedChunk
		chunk := s.plain[:min(chunkBytes, e.size-i*chunkBytes)]
		if err := readFull(e.plain, chunk, i*chunkBytes); err != nil {
			return 0, err
		}
		return copy(part, e.aead.Seal(s.room(storedChunk)[:0], s.nonce.of(i), chunk, nil)[skip:]), nil
	})
}
