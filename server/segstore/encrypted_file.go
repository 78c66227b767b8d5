package segstore

import (
	"context"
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
	read := func(_ context.Context, off int64, p []byte) error {
		_, err := file.ReadAt(p, off)
		return err
	}
	meta := file.Metadata()
	pieces, err := immutable.OpenRemote(session, &blockcache.Object{
		Name:     meta.Name,
		Read:     read,
		Local:    true,
		Counters: new(blockcache.Counters),
	}, file.SizeBytes())
	if err != nil {
		return nil
	}
	// If the file is shared with another segment, its footer has that segment's name. Use the
	// corrected metadata of the open file.
	*pieces.Metadata() = *meta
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
