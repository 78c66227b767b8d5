package immutable

import (
	"io"

	"github.com/alluviumdb/alluvium/segment"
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

// MissingBytes returns the additional bytes of decrypted data needed to open a column, excluding its
// indexes.
func (s *Segment) MissingBytes(id uint32) (bytes int64) {
	i, ok := s.byID[id]
	if !ok || !s.Sparse() {
		return 0
	}
	// Count all sub-columns of a JSON column, because it is not yet known which paths the query
	// reads.
	if dir, ok := s.footer.Columns[i].Meta.JSON.(*shred.Directory); ok {
		for _, sub := range dir.SubColumns() {
			bytes += s.MissingBytes(sub)
		}
	}
	for c := &s.footer.Columns[i]; c != nil; c = c.Child {
		for _, role := range [...]format.Role{format.RoleForward, format.RoleDictionary, format.RoleTexts, format.RoleNulls} {
			if b := c.Buffer(role); b != nil {
				bytes += s.mapping.Pager.MissingBytes(int64(b.Offset), int64(b.Length))
			}
		}
	}
	return bytes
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
