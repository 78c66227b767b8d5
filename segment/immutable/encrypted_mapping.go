package immutable

import (
	"context"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/shred"
)

// An encrypted file cannot be memory-mapped directly, so its mapping starts out empty (sparse).
// Each buffer is decrypted into the mapping before its checksum is first verified, and stays in
// memory until the segment is released.

// DecryptedMemory limits what a group of encrypted files decrypt into their mappings. The operating system cannot
// reclaim that memory. If a column does not fit, Segment.Column returns a reader that decrypts it block by block, and
// that has no indexes. Indexes, star-trees, Check and Raw count toward the limit but are never refused.
//
// A DecryptedMemory is safe for concurrent use.
type DecryptedMemory struct {
	blocks      *blockcache.Cache
	limit, held atomic.Int64
}

// NewDecryptedMemory returns a DecryptedMemory with a limit of 0, whose overflow is read through blocks.
func NewDecryptedMemory(blocks *blockcache.Cache) *DecryptedMemory {
	return &DecryptedMemory{blocks: blocks}
}

// SetLimit sets the limit in bytes. It frees nothing; only releasing a segment does.
func (m *DecryptedMemory) SetLimit(bytes int64) { m.limit.Store(bytes) }

// Limit returns the limit in bytes.
func (m *DecryptedMemory) Limit() int64 { return m.limit.Load() }

// Held returns the bytes that the open files have decrypted into their mappings, or are about to.
func (m *DecryptedMemory) Held() int64 { return m.held.Load() }

// decryption is the state of an encrypted file.
type decryption struct {
	memory *DecryptedMemory
	pieces atomic.Pointer[Remote] // reads the file through memory.blocks; nil until it is needed

	mu      sync.Mutex
	counted int64 // the file's part of memory.held
}

// count adds the growth of the file's decrypted bytes to memory.held. Concurrent calls can arrive out of order.
func (d *decryption) count(held int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if held > d.counted {
		d.memory.held.Add(held - d.counted)
		d.counted = held
		resource.AdjustGCLimit() // one query can fill the memory before the next periodic call
	}
}

// close runs at the last Release.
func (d *decryption) close() {
	d.memory.held.Add(-d.counted)
	if r := d.pieces.Load(); r != nil {
		r.Uncache()
	}
}

// fill decrypts n bytes at offset off into the mapping, if the file is encrypted. It must be called
// within segment.Guard.
func (s *Segment) fill(off, n uint64) error {
	if s.decryption == nil {
		return nil
	}
	defer func() { s.decryption.count(s.Held()) }()
	return s.mapping.Fill(int64(off), int64(n))
}

// encryptedColumn returns the column at directory index i, which is not open yet.
func (s *Segment) encryptedColumn(i int) (segment.Column, error) {
	// A JSON column and its sub-columns share one block-by-block reader. Otherwise each read would reopen the
	// sub-columns and decrypt their dictionaries again.
	meta := s.footer.Columns[i].Meta
	ids := []uint32{meta.ID}
	if dir, ok := meta.JSON.(*shred.Directory); ok {
		ids = append(ids, dir.SubColumns()...)
	}
	var need int64
	for _, id := range ids {
		if k, ok := s.byID[id]; ok {
			need += s.missingToOpen(&s.footer.Columns[k], false)
		}
	}
	m := s.decryption.memory
	if m.held.Add(need) > m.Limit() && need > 0 {
		m.held.Add(-need)
		return s.pagedColumn(ids)
	}
	defer m.held.Add(-need)
	return s.wholeColumn(i)
}

// pagedColumn is a column that is decrypted block by block. Nothing releases a column, so it pins nothing in the
// block cache. It references the blocks that it may need again until it is garbage-collected.
type pagedColumn struct{ *viewColumn }

// pagedColumn opens the column ids[0]. The other IDs are those of its sub-columns.
func (s *Segment) pagedColumn(ids []uint32) (segment.Column, error) {
	v := s.View(s.decryption.memory.blocks.Session(context.Background()))
	v.needs, v.retained = segment.Needs{Opened: ids, Lookups: map[uint32][]column.Value{}}, new(retainedPieces)
	for _, id := range ids {
		v.needs.Lookups[id] = nil // reads the dictionary in blocks
	}
	c, err := v.Column(ids[0])
	if err != nil {
		return nil, v.columnError(v.pieces(ids[0]), err)
	}
	return pagedColumn{c.(*viewColumn)}, nil
}

// Read implements segment.Column. The underlying viewColumn panics if it cannot decrypt a block, and Read converts that
// panic to an error.
func (c pagedColumn) Read(from uint32, n int, dst *column.Vector) error {
	return segment.Guard(func() error { return c.viewColumn.Read(from, n, dst) })
}

// Gather implements segment.Column. It fails like Read.
func (c pagedColumn) Gather(docs []uint32, dst *column.Vector) error {
	return segment.Guard(func() error { return c.viewColumn.Gather(docs, dst) })
}

// retainedPieces holds the decoded blocks that a view of one column may read again. The view references them here
// instead of pinning them in the block cache.
type retainedPieces struct {
	blocks  sync.Map // of the dictionaries, as *index.Dictionary by *blockcache.Piece
	stripes sync.Map // of the column and its sub-columns, as retainedStripe by *columnPieces
}

// retainedStripe is the stripe of a column that was fetched last.
type retainedStripe struct {
	piece *blockcache.Piece
	rows  *Column
}

// Sparse reports whether the file is decrypted on demand into process memory.
func (s *Segment) Sparse() bool { return s.decryption != nil }

// Held returns the bytes of memory used for decrypted data; see Sparse.
func (s *Segment) Held() int64 {
	if !s.Sparse() {
		return 0
	}
	return s.mapping.Pager.Held()
}

// MissingBytes returns the additional bytes of decrypted data needed to read a column, and to search its
// indexes if indexes is true.
func (s *Segment) MissingBytes(id uint32, indexes bool) (bytes int64) {
	i, ok := s.byID[id]
	if !ok || !s.Sparse() {
		return 0
	}
	// Count all hidden columns that stand in for this one, because it is not yet known which JSON paths or
	// truncated times the query reads.
	entry := &s.footer.Columns[i]
	if dir, ok := entry.Meta.JSON.(*shred.Directory); ok {
		for _, sub := range dir.SubColumns() {
			bytes += s.MissingBytes(sub, indexes)
		}
	}
	for g := range schema.Granularity(segment.NoGranularity) {
		if truncated, ok := segment.TruncatedColumnID(id, g); ok {
			bytes += s.MissingBytes(truncated, true)
		}
	}
	return bytes + s.missingToOpen(entry, indexes)
}

// missingToOpen is like MissingBytes, without the hidden columns.
func (s *Segment) missingToOpen(entry *format.Column, indexes bool) (bytes int64) {
	for c := entry; c != nil; c = c.Child {
		bytes += s.missingIn(c, indexes)
	}
	if base, ok := listedBase(entry); ok {
		if i, ok := s.byID[base]; ok {
			bytes += s.missingIn(&s.footer.Columns[i], false)
		}
	}
	return bytes
}

// MissingTreeBytes returns the additional bytes of decrypted data needed to open all star-trees.
func (s *Segment) MissingTreeBytes() (bytes int64) {
	for i := 0; s.Sparse() && i < len(s.footer.StarTrees); i++ {
		t := &s.footer.StarTrees[i]
		bytes += s.mapping.Pager.MissingBytes(int64(t.Nodes.Offset), int64(t.Nodes.Length))
		t.EachColumn(func(c *format.Column) { bytes += s.missingIn(c, false) })
		for k := range t.Dimensions {
			bytes += s.MissingBytes(t.Dimensions[k].Meta.ID, false)
		}
	}
	return bytes
}

// missingIn is like MissingBytes, but counts only the buffers of c itself.
func (s *Segment) missingIn(c *format.Column, indexes bool) (bytes int64) {
	for i := range c.Buffers {
		if b := &c.Buffers[i]; indexes || slices.Contains(openedRoles, b.Role) {
			bytes += s.mapping.Pager.MissingBytes(int64(b.Offset), int64(b.Length))
		}
	}
	return bytes
}

// openedRoles lists the buffers that opening a column reads.
var openedRoles = []format.Role{format.RoleForward, format.RoleDictionary, format.RoleTexts, format.RoleNulls, format.RoleOffsets, format.RoleZones}

// View returns a reader that decrypts into the block cache instead of the mapping. It requires Sparse to be true, and
// a session of the cache of Options.Decrypted. It works until the last Release of s.
func (s *Segment) View(session *blockcache.Session) *View {
	d := s.decryption
	if d.pieces.Load() == nil {
		read := func(_ context.Context, off int64, p []byte) error {
			_, err := s.ReadAt(p, off)
			return err
		}
		object := &blockcache.Object{Name: s.Metadata().Name, Read: read, Local: true, Counters: new(blockcache.Counters)}
		r := newRemote(d.memory.blocks, object, s.SizeBytes(), s.footer)
		r.file = s
		d.pieces.CompareAndSwap(nil, r)
	}
	return d.pieces.Load().View(session)
}

// ReadAt reads part of the file without keeping its plaintext in memory. It fails after the last Release.
func (s *Segment) ReadAt(p []byte, off int64) (n int, err error) {
	if !s.Retain() {
		return 0, segment.ErrClosed
	}
	defer s.Release()
	err = segment.Guard(func() (err error) {
		n, err = s.mapping.ReadAt(p, off)
		return err
	})
	return n, err
}

// CheckSums verifies the checksums of all buffers. Unlike Check, it keeps nothing decrypted.
func (s *Segment) CheckSums() error {
	scratch := make([]byte, format.StripeBytes)
	for _, b := range s.buffers() {
		sum := crc32c.New()
		if _, err := io.CopyBuffer(sum, io.NewSectionReader(s, int64(b.Offset), int64(b.Length)), scratch); err != nil {
			return err
		}
		if sum.Sum32() != b.CRC {
			return segment.Corruptf("checksum mismatch in the %v buffer", b.Role)
		}
	}
	return nil
}
