package immutable

import (
	"context"
	"io"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/shred"
)

// An encrypted file cannot be memory-mapped directly, so its mapping starts out empty (sparse).
// Each buffer is decrypted into the mapping before its checksum is first verified, and stays in
// memory until the segment is released.

// fill decrypts n bytes at offset off into the mapping, if the file is encrypted. It must be called
// within segment.Guard.
func (s *Segment) fill(off, n uint64) error {
	if s.mapping == nil { // remote data is already in memory
		return nil
	}
	return s.mapping.Fill(int64(off), int64(n))
}

// Sparse reports whether the file is decrypted on demand into process memory.
func (s *Segment) Sparse() bool { return s.mapping.Pager != nil }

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

// ViaBlockCache returns a reader of an encrypted file that decrypts into the block cache instead of the mapping.
// It works until the last Release of s.
func (s *Segment) ViaBlockCache(session *blockcache.Session) (*Remote, error) {
	read := func(_ context.Context, off int64, p []byte) error {
		_, err := s.ReadAt(p, off)
		return err
	}
	object := &blockcache.Object{Name: s.Metadata().Name, Read: read, Local: true, Counters: new(blockcache.Counters)}
	r, err := OpenRemote(session, object, s.SizeBytes())
	if err != nil {
		return nil, err
	}
	// If the file is shared with another segment, its footer has that segment's name. Use the
	// corrected metadata of the open file.
	*r.Metadata() = *s.Metadata()
	return r, nil
}

// ReadAt decrypts part of the file into p without keeping the plaintext in memory. It requires
// Sparse to be true, and fails after the last Release.
func (s *Segment) ReadAt(p []byte, off int64) (n int, err error) {
	if !s.Retain() {
		return 0, segment.ErrClosed
	}
	defer s.Release()
	err = segment.Guard(func() (err error) {
		n, err = s.mapping.Pager.ReadAt(p, off)
		return err
	})
	return n, err
}

var _ io.ReaderAt = (*Segment)(nil)
