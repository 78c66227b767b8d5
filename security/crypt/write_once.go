package crypt

import (
	"crypto/cipher"
	"errors"
	"io"
)

const storedChunk = chunkBytes + tagBytes

// StoredBytes returns the encrypted size of a WriteOnce file or object.
func StoredBytes(size int64) int64 { return headerBytes + size + (size/chunkBytes+1)*tagBytes }

// plainBytes is the reverse of StoredBytes.
func plainBytes(stored int64) (int64, error) {
	body := stored - headerBytes
	if body < 0 || body%storedChunk < tagBytes {
		return 0, corruptf("invalid encrypted file size of %d bytes", stored)
	}
	return body - (body/storedChunk+1)*tagBytes, nil
}

// chunkCipher reads ranges of a WriteOnce file.
type chunkCipher struct {
	aead cipher.AEAD
	size int64
}

// span returns the stored range for n plaintext bytes at off. A read to the end includes the last
// chunk, even if empty, to authenticate the length.
func (c chunkCipher) span(off, n int64) (at, length int64) {
	at = headerBytes + off/chunkBytes*storedChunk
	if off+n == c.size {
		return at, StoredBytes(c.size) - at
	}
	return at, min(headerBytes+(off+n+chunkBytes-1)/chunkBytes*storedChunk, StoredBytes(c.size)) - at
}

// decrypt fills p with the plaintext at off. stored must be the range that span returned.
func (c chunkCipher) decrypt(p []byte, off int64, stored []byte, s *scratch) error {
	for i, skip := off/chunkBytes, int(off%chunkBytes); len(stored) > 0; i, skip = i+1, 0 {
		chunk := stored[:min(len(stored), storedChunk)]
		direct := skip == 0 && len(chunk)-tagBytes <= len(p)
		to := s.plain[:0]
		if direct {
			to = p[:0]
		}
		plain, err := c.aead.Open(to, s.nonce.of(i), chunk, nil)
		if err != nil {
			return corruptf("encrypted data at offset %d failed authentication", i*chunkBytes)
		}
		n := len(plain)
		if !direct {
			n = copy(p, plain[skip:])
		}
		p, stored = p[n:], stored[len(chunk):]
	}
	return nil
}

// readAt implements io.ReaderAt over the ciphertext in stored.
func (c chunkCipher) readAt(stored io.ReaderAt, p []byte, off int64) (int, error) {
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	return readBatches(p, off, c.size, func(part []byte, off int64) (int, error) {
		part = part[:min(int64(len(part)), batchChunks*chunkBytes-off%chunkBytes)]
		at, length := c.span(off, int64(len(part)))
		raw := s.buffer(length)
		if err := readFull(stored, raw, at); err != nil {
			return 0, err
		}
		if err := c.decrypt(part, off, raw, s); err != nil {
			return 0, err
		}
		return len(part), nil
	})
}

// readBatches implements ReadAt for a file of size bytes. It calls read, which may return fewer
// bytes than requested, until p is full. It returns io.EOF if the file ends first.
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

// readFull fills p. An early EOF is corruption, because the size was checked on open.
func readFull(r io.ReaderAt, p []byte, off int64) error {
	switch n, err := r.ReadAt(p, off); {
	case n == len(p):
		return nil
	case errors.Is(err, io.EOF):
		return corruptf("unexpected end of encrypted file after %d bytes", off+int64(n))
	default:
		return err
	}
}

// writer writes the body of a WriteOnce file.
type writer struct {
	to     io.Writer
	aead   cipher.AEAD
	open   []byte // plaintext that does not fill a chunk yet
	chunks int64
	size   int64
	err    error // first write error; later writes fail too, because a retry could reuse an AEAD nonce
}

var errFinished = errors.New("cannot append to an encrypted file after it has been finalized")

// Write implements io.Writer.
func (w *writer) Write(p []byte) (int, error) {
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	rest := p
	for w.err == nil && len(w.open)+len(rest) >= chunkBytes {
		out := s.buffer(batchChunks * storedChunk)[:0]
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

// Close writes the final chunk if it has not been written yet.
func (w *writer) Close() error {
	if w.err == nil {
		s := scratches.Get().(*scratch)
		defer scratches.Put(s)
		if _, w.err = w.to.Write(w.seal(s.buffer(storedChunk)[:0], w.open, s)); w.err == nil {
			w.err = errFinished
		}
	}
	if errors.Is(w.err, errFinished) {
		return nil
	}
	return w.err
}

// reader streams the body of a WriteOnce file, returning only authenticated bytes.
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

// next reads and decrypts the next chunk. It returns the last chunk together with io.EOF.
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
		return nil, corruptf("encrypted data at offset %d failed authentication", r.chunks*chunkBytes)
	}
	if r.chunks++; n < storedChunk {
		return plain, io.EOF
	}
	return plain, nil
}

// fill reads until p is full or r ends. Unlike io.ReadFull, it distinguishes EOF from a broken
// connection.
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

// encryptingReader provides random access to the ciphertext, for multipart uploads and retries. The
// plaintext must not change while it is in use.
type encryptingReader struct {
	chunkCipher
	head  []byte
	plain io.ReaderAt
}

// ReadAt implements io.ReaderAt.
func (e *encryptingReader) ReadAt(p []byte, off int64) (int, error) {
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
		return copy(part, e.aead.Seal(s.buffer(storedChunk)[:0], s.nonce.of(i), chunk, nil)[skip:]), nil
	})
}
