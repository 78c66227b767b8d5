package segstore

import (
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// DecryptedSize returns the bytes of the file that are held decrypted. ok is false unless the
// segment is served from an open, encrypted file.
func (h *Handle) DecryptedSize() (held int64, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	file := h.stored.file
	if file == nil || !file.Sparse() {
		return 0, false
	}
	return file.Held(), true
}

// ExceedsDecryptedLimit reports whether the local files would exceed DecryptedLimit if they were all decrypted.
func (s *Set) ExceedsDecryptedLimit() bool { return s.FileBytes() > s.DecryptedLimit.Load() }

// ReadOnce is for work that passes over many segments outside a query, faster than their decrypted columns
// are evicted. Call done after reading the named segment. It closes the segment, which frees its columns, if
// the read has decrypted any and not all files fit in memory.
func (s *Set) ReadOnce(name string) (done func()) {
	h := s.Get(name)
	if h == nil {
		return func() {}
	}
	before, _ := h.DecryptedSize()
	return func() {
		if after, _ := h.DecryptedSize(); after > before && s.ExceedsDecryptedLimit() {
			h.Close()
		}
	}
}

// EncryptedFile is the state of a segment's encrypted file.
type EncryptedFile struct {
	Key atomic.Pointer[string] // name of the key that the file is known to be encrypted with
	// Opened is the number of decrypted bytes held right after the file was last reopened.
	// Reopening it again cannot free that memory.
	Opened atomic.Int64

	mu     sync.Mutex // guards the fields below
	source *immutable.Segment
	cached *immutable.Remote // reads source through the block cache
}

// ViaBlockCache returns a reader of file that goes through the block cache, or nil if the file is
// unreadable.
func (e *EncryptedFile) ViaBlockCache(session *blockcache.Session, file *immutable.Segment) *immutable.Remote {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.source == file {
		return e.cached
	}
	pieces, err := file.ViaBlockCache(session)
	if err != nil {
		return nil
	}
	e.setCachedReader(file, pieces)
	return pieces
}

// DropCachedReader discards the latest result of ViaBlockCache, and its cached data.
func (e *EncryptedFile) DropCachedReader() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.setCachedReader(nil, nil)
}

func (e *EncryptedFile) setCachedReader(source *immutable.Segment, cached *immutable.Remote) {
	if e.cached != nil {
		e.cached.Uncache()
	}
	e.source, e.cached = source, cached
}

// isCachedReader reports whether seg is the latest result of ViaBlockCache.
func (e *EncryptedFile) isCachedReader(seg segment.Segment) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return seg == segment.Segment(e.cached)
}
