package crypt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/segment"
)

// Store wraps inner with client-side encryption. Each object is encrypted with the key selected by
// objstore.EncryptedBy, or else with the cluster key.
//
// Plaintext objects are treated as corrupt, because anyone with access to the bucket could forge
// them. If acceptClear is true, they are readable, which allows migrating an unencrypted store.
// List then reports sizes as stored, including any encryption overhead.
func Store(ring *keyring.Ring, inner objstore.Store, acceptClear bool) objstore.Store {
	if ring == nil {
		return inner
	}
	return &store{Store: inner, ring: ring, acceptClear: acceptClear, headers: map[string]object{}}
}

type store struct {
	objstore.Store
	ring        *keyring.Ring
	acceptClear bool

	mu      sync.Mutex
	headers map[string]object // header cache for range reads, by key
}

// object is the metadata needed for range reads.
type object struct {
	header
	size int64
}

// maxCachedHeaders bounds the header cache. Each entry takes about 600 bytes.
const maxCachedHeaders = 1 << 16

// ClusterKey implements objstore.Store.
func (s *store) ClusterKey() string { return s.ring.ClusterKey() }

// wrapError adds the object's URI to err and marks permanent key failures.
func (s *store) wrapError(key string, err error) error {
	var e *keyring.Error
	switch locked := errors.As(err, &e); {
	case locked && e.State.Locks():
		return fmt.Errorf("%w %s: %w", objstore.ErrRejected, s.URI(key), err)
	case locked, errors.Is(err, segment.ErrCorrupt):
		return fmt.Errorf("%s: %w", s.URI(key), err)
	}
	return err
}

type putFunc func(context.Context, string, io.ReadSeeker, int64, ...objstore.PutOption) error

// Put implements objstore.Store.
func (s *store) Put(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...objstore.PutOption) error {
	return s.put(ctx, s.Store.Put, key, r, size, opts)
}

// PutIfAbsent implements objstore.Store.
func (s *store) PutIfAbsent(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...objstore.PutOption) error {
	return s.put(ctx, s.Store.PutIfAbsent, key, r, size, opts)
}

// PresignPut implements objstore.Store. A client has no keys, so it could upload only plaintext.
func (s *store) PresignPut(context.Context, string, int64, uint32, ...objstore.PutOption) (string, http.Header, error) {
	return "", nil, errors.ErrUnsupported
}

func (s *store) put(ctx context.Context, put putFunc, key string, r io.ReadSeeker, size int64, opts []objstore.PutOption) error {
	plain, err := objstore.ReaderAt(r, size)
	if err != nil {
		return err
	}
	var asked objstore.Storage
	for _, set := range opts {
		set(&asked)
	}
	h, aead, err := newHeader(ctx, s.ring, asked.EncryptedBy, WriteOnce)
	if err != nil {
		return s.wrapError(key, err)
	}
	defer s.evict(key)
	stored := StoredBytes(size)
	body := io.NewSectionReader(&encryptingReader{chunkCipher{aead, size}, h.padded(), plain}, 0, stored)
	return put(ctx, key, body, stored, append(slices.Clip(opts), objstore.EncryptedBy(""))...)
}

// ErrNotEncrypted is the error for an object without an encryption header. It wraps segment.ErrCorrupt, but the object
// may be intact.
var ErrNotEncrypted = corruptf("the object is not encrypted; use --accept-clear to read objects written before encryption was enabled")

// headerOf parses the encryption header at the start of an object. An unencrypted object is an
// error, unless s.acceptClear is set; it then yields a header whose form is Clear.
func (s *store) headerOf(b []byte) (header, error) {
	if !Encrypted(b) {
		if s.acceptClear {
			return header{}, nil
		}
		return header{}, ErrNotEncrypted
	}
	return parseWriteOnce(b)
}

// Get implements objstore.Store.
func (s *store) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	body, err := s.Store.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	r, _, err := decrypting(ctx, s.ring, body, s.headerOf)
	if err != nil {
		body.Close() // the first error is the one that matters
		return nil, s.wrapError(key, err)
	}
	return readCloser{r, body}, nil
}

type readCloser struct {
	io.Reader
	io.Closer
}

// decrypting returns a plaintext reader for a WriteOnce or Clear file, and its form.
func decrypting(ctx context.Context, from keys, r io.Reader, parse func([]byte) (header, error)) (io.Reader, Form, error) {
	head := make([]byte, headerBytes)
	n, err := fill(r, head)
	if err != nil {
		return nil, Clear, err
	}
	h, err := parse(head[:n])
	if err != nil || h.form == Clear {
		return io.MultiReader(bytes.NewReader(head[:n]), r), Clear, err
	}
	aead, err := h.open(ctx, from)
	return &reader{from: r, aead: aead}, h.form, err
}

// describe fetches an object's metadata and header.
func (s *store) describe(ctx context.Context, key string) (objstore.Info, object, error) {
	info, err := s.Store.Head(ctx, key)
	if err != nil {
		return info, object{}, err
	}
	head := make([]byte, min(info.Bytes, headerBytes))
	if err := s.Store.GetRange(ctx, key, 0, head); err != nil {
		return info, object{}, err
	}
	h, err := s.headerOf(head)
	if err == nil && h.form != Clear {
		info.Bytes, err = plainBytes(info.Bytes)
	}
	info.EncryptedBy = h.key
	return info, object{h, info.Bytes}, s.wrapError(key, err)
}

// Head implements objstore.Store. It needs no key.
func (s *store) Head(ctx context.Context, key string) (objstore.Info, error) {
	info, _, err := s.describe(ctx, key)
	return info, err
}

// GetRange implements objstore.Store. The first read of an object needs two extra requests, for its
// size and its encryption header.
func (s *store) GetRange(ctx context.Context, key string, off int64, p []byte) error {
	if len(p) == 0 {
		return nil
	}
	s.mu.Lock()
	o, known := s.headers[key]
	s.mu.Unlock()
	if known {
		err := s.readRange(ctx, key, o, off, p)
		if !errors.Is(err, segment.ErrCorrupt) && !errors.Is(err, objstore.ErrRange) && !errors.Is(err, objstore.ErrRejected) {
			return err
		}
		// The cached header may be stale: another process may have rewritten the object with a new
		// salt or key.
		s.evict(key)
	}
	_, o, err := s.describe(ctx, key)
	if err != nil {
		return err
	}
	if o.form == Clear {
		// Do not cache that an object is plaintext. If it were encrypted later, reads would return
		// ciphertext without an error.
		return s.Store.GetRange(ctx, key, off, p)
	}
	s.cacheHeader(key, o)
	return s.readRange(ctx, key, o, off, p)
}

func (s *store) readRange(ctx context.Context, key string, o object, off int64, p []byte) error {
	if off < 0 || off+int64(len(p)) > o.size {
		return fmt.Errorf("%w: %s at offset %d", objstore.ErrRange, key, off)
	}
	aead, err := o.open(ctx, s.ring)
	if err != nil {
		return s.wrapError(key, err)
	}
	buf := scratches.Get().(*scratch)
	defer scratches.Put(buf)
	c := chunkCipher{aead, o.size}
	at, length := c.span(off, int64(len(p)))
	stored := buf.buffer(length)
	if err := s.Store.GetRange(ctx, key, at, stored); err != nil {
		return err
	}
	return s.wrapError(key, c.decrypt(p, off, stored, buf))
}

func (s *store) cacheHeader(key string, o object) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for other := range s.headers {
		if len(s.headers) < maxCachedHeaders {
			break
		}
		delete(s.headers, other)
	}
	s.headers[key] = o
}

func (s *store) evict(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.headers, key)
}

// Delete implements objstore.Store.
func (s *store) Delete(ctx context.Context, key string) error {
	s.evict(key)
	return s.Store.Delete(ctx, key)
}

// List implements objstore.Store.
func (s *store) List(ctx context.Context, prefix string, f func(objstore.Info) error) error {
	return s.ListAfter(ctx, prefix, "", f)
}

// ListAfter implements objstore.Store.
func (s *store) ListAfter(ctx context.Context, prefix, after string, f func(objstore.Info) error) error {
	return s.Store.ListAfter(ctx, prefix, after, func(i objstore.Info) error {
		if size, err := plainBytes(i.Bytes); err == nil && !s.acceptClear {
			i.Bytes = size
		}
		return f(i)
	})
}
