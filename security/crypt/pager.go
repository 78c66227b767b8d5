package crypt

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// pager decrypts the chunks of a mapped WriteOnce file into anonymous memory on first use.
type pager struct {
	chunkCipher
	stored    *vfs.Mapping
	memory    *vfs.Reserved
	decrypted []atomic.Bool // true for each chunk whose plaintext is in memory; written under mu
	mu        sync.Mutex
}

// sparse returns a plaintext view of the memory-mapped file stored. The view decrypts chunks on
// demand, and unmapping it also unmaps stored. If the file is not encrypted, sparse returns stored
// itself. It returns nil for an empty or Appendable file, which cannot be mapped this way.
func (s *fileSystem) sparse(stored *vfs.Mapping) (*vfs.Mapping, error) {
	var head []byte
	err := segment.Guard(func() error {
		head = bytes.Clone(stored.Data[:min(len(stored.Data), headerBytes)])
		return nil
	})
	if err != nil || !Encrypted(head) {
		return stored, err
	}
	h, err := parsePadded(head)
	if err != nil || h.form != WriteOnce {
		return nil, err
	}
	p := &pager{stored: stored}
	if p.size, err = plainBytes(int64(len(stored.Data))); err != nil || p.size == 0 {
		return nil, err
	}
	if p.aead, err = h.open(context.Background(), s.keys); err != nil {
		return nil, err
	}
	if p.memory, err = vfs.Reserve(int(p.size)); err != nil {
		return nil, err
	}
	p.decrypted = make([]atomic.Bool, (p.size+chunkBytes-1)/chunkBytes)
	m := vfs.NewMapping(p.memory.Bytes, func([]byte) error { return errors.Join(p.memory.Free(), stored.Unmap()) })
	m.Pager = p
	return m, nil
}

// chunksOf returns the chunks [first, end) that cover a range.
func chunksOf(off, n int64) (first, end int64) {
	if n == 0 {
		return 0, 0
	}
	return off / chunkBytes, (off + n + chunkBytes - 1) / chunkBytes
}

// Fill implements vfs.Pager.
func (p *pager) Fill(off, n int64) error {
	expected := false
	for i, end := chunksOf(off, n); i < end; i++ {
		if !p.decrypted[i].Load() {
			if !expected {
				p.memory.Expect(off, n)
				expected = true
			}
			if err := p.fillFrom(i, min(end, i+batchChunks)); err != nil {
				return err
			}
		}
	}
	return nil
}

// fillFrom decrypts the chunks [first, end), and stops early at a chunk that is already decrypted.
// It holds p.mu throughout, so the range should be short to avoid blocking other readers.
func (p *pager) fillFrom(first, end int64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := first
	for last < end && !p.decrypted[last].Load() {
		last++
	}
	if last == first {
		return nil
	}
	off := first * chunkBytes
	to := p.memory.Bytes[off:min(last*chunkBytes, p.size)]
	p.memory.Populate(off, int64(len(to)))
	if _, err := p.ReadAt(to, off); err != nil {
		return err
	}
	for i := first; i < last; i++ {
		p.decrypted[i].Store(true)
	}
	return nil
}

// ReadAt implements vfs.Pager.
func (p *pager) ReadAt(b []byte, off int64) (int, error) {
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	return readBatches(b, off, p.size, func(part []byte, off int64) (int, error) {
		at, length := p.span(off, int64(len(part)))
		if err := p.decrypt(part, off, p.stored.Data[at:at+length], s); err != nil {
			return 0, err
		}
		return len(part), nil
	})
}

// MissingBytes implements vfs.Pager.
func (p *pager) MissingBytes(off, n int64) (lacking int64) {
	for i, end := chunksOf(off, n); i < end; i++ {
		if !p.decrypted[i].Load() {
			lacking += chunkBytes
		}
	}
	return lacking
}

// Held implements vfs.Pager.
func (p *pager) Held() int64 { return p.memory.Populated() }

// Holds implements vfs.Pager.
func (p *pager) Holds(addr uintptr) bool { return p.stored.Holds(addr) }
