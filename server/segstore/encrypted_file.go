package segstore

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// DecryptedSize returns the decrypted and total bytes of the file. ok is false unless the segment
// is served from an encrypted file.
func (h *Handle) DecryptedSize() (held, total int64, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.file == nil || !h.file.Sparse() {
		return 0, 0, false
	}
	return h.file.Held(), int64(h.file.SizeBytes()), true
}

// EncryptedFile is the state of a segment's encrypted file.
type EncryptedFile struct {
	Key  atomic.Pointer[string] // name of the key that the file is known to be encrypted with
	Used atomic.Int64           // Unix time of the last query; updated only while memory is tight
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
	e.source, e.cached = file, pieces
	return pieces
}

// isCachedReader reports whether seg is the latest result of ViaBlockCache.
func (e *EncryptedFile) isCachedReader(seg segment.Segment) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return seg == segment.Segment(e.cached)
}
