// Package immutable reads local and remote segment files through the interfaces of package segment.
// File contents are untrusted; corruption is reported as segment.ErrCorrupt.
//
// Opening a file reads only the footer. The first use of a column verifies its checksums and every
// offset, width, id and bitmap, so that later reads need no validation.
//
// Lock order: View.mu, then the mutex of the block cache. starTree.mu precedes largeColumn.mu, and the largeColumn.mu of a
// derived column precedes that of its base.
package immutable

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/shred"
)

// Options configures Open.
type Options struct {
	// VerifyAll checks all buffers at open instead of each column's at its
	// first use.
	VerifyAll bool
	// Decrypted limits the memory of an encrypted file. If it is nil, all columns are decrypted block by block, without a cache.
	Decrypted *DecryptedMemory
}

// Segment is an open segment file. It is safe for concurrent use.
//
// refs counts the opener and every Retain; the file is unmapped by the Release
// that brings it to zero, and it never rises from zero again.
type Segment struct {
	mapping *vfs.Mapping
	data    []byte
	first   uint64 // file offset of data; nonzero only for a fetched range of a remote file
	footer  *format.Footer
	end     uint64 // file offset of the footer
	byID    map[uint32]int
	columns []lazyColumn
	trees   []segment.StarTree
	refs    atomic.Int64
	// identity is allocated separately, so that cache keys do not keep the segment alive.
	identity *segment.Identity
	memo     segment.Memo
	retained retainedColumns

	decryption *decryption // nil unless the file is encrypted
}

// lazyColumn is a column that is opened at its first use.
type lazyColumn struct {
	once   sync.Once
	col    *Column
	err    error
	large  *largeColumn // set instead of col if the column is large
	opened atomic.Bool  // true once col, large and err are set

	// pruning holds the column's segment pruning indexes, such as a bloom filter. They are separate
	// from col so that they can be read without opening the column.
	pruning lazyPruning
}

var _ segment.Segment = (*Segment)(nil)
var _ segment.Identified = (*Segment)(nil)
var _ segment.Memoizer = (*Segment)(nil)

// Memo implements segment.Memoizer. Once the file has been read block by block, the memo keeps nothing. A cached
// pagedColumn would never use an index, and would hold its dictionary outside of any limit.
func (s *Segment) Memo() *segment.Memo {
	if s.decryption != nil && s.decryption.pieces.Load() != nil {
		return new(segment.Memo)
	}
	return &s.memo
}

// Open maps the file at path and verifies its footer. The caller owns one reference and must call
// Release.
func Open(fsys vfs.FS, path string, opt Options) (*Segment, error) {
	m, err := vfs.MapSparse(fsys, path)
	if err != nil {
		return nil, fmt.Errorf("open segment: %w", err)
	}
	var s *Segment
	err = segment.Guard(func() (err error) {
		if s, err = open(m, opt.Decrypted); err == nil && opt.VerifyAll {
			err = s.Check()
		}
		return err
	})
	if err != nil {
		if s != nil {
			s.Release()
		} else {
			_ = m.Unmap() // the first error is the one that matters
		}
		return nil, fmt.Errorf("segment %s: %w", path, err)
	}
	return s, nil
}

func open(m *vfs.Mapping, decrypted *DecryptedMemory) (*Segment, error) {
	data := m.Data
	if !encoding.Aligned(data) {
		data = encoding.AlignedCopy(data)
	}
	size := len(data)
	if size < format.HeaderBytes+format.TrailerBytes {
		return nil, segment.Corruptf("invalid file size of %d bytes", size)
	}
	// An encrypted file that is merely open holds no decrypted chunks, because there can be very many such files.
	read := func(off, n uint64) ([]byte, error) {
		if m.Pager == nil {
			return data[off : off+n], nil
		}
		b := make([]byte, n)
		_, err := m.ReadAt(b, int64(off))
		return b, err
	}
	raw, err := read(0, format.HeaderBytes)
	if err != nil {
		return nil, err
	}
	if err := format.CheckHeader(raw); err != nil {
		return nil, err
	}
	if raw, err = read(uint64(size-format.TrailerBytes), format.TrailerBytes); err != nil {
		return nil, err
	}
	t, err := format.ReadTrailer(raw, uint64(size))
	if err != nil {
		return nil, err
	}
	if raw, err = read(t.FooterOffset, t.FooterLength); err != nil {
		return nil, err
	}
	f, err := readFooter(raw, t)
	if err != nil {
		return nil, err
	}
	s := &Segment{
		mapping: m, data: data, footer: f, end: t.FooterOffset,
		byID:    columnsByID(f),
		columns: make([]lazyColumn, len(f.Columns)), identity: new(segment.Identity),
	}
	if m.Pager != nil {
		if decrypted == nil {
			decrypted = NewDecryptedMemory(blockcache.New(blockcache.Config{}))
		}
		s.decryption = &decryption{memory: decrypted}
	}
	s.listTrees()
	s.refs.Store(1)
	return s, nil
}

func readFooter(footer []byte, t format.Trailer) (*format.Footer, error) {
	if crc32c.Sum(footer) != t.FooterCRC {
		return nil, segment.Corruptf("footer checksum mismatch")
	}
	return format.ReadFooter(footer, t.FooterOffset)
}

// columnsByID maps column ids to directory indexes.
func columnsByID(f *format.Footer) map[uint32]int {
	byID := make(map[uint32]int, len(f.Columns))
	for i := range f.Columns {
		byID[f.Columns[i].Meta.ID] = i
	}
	return byID
}

// Metadata implements segment.Segment.
func (s *Segment) Metadata() *segment.Metadata { return s.footer.Meta }

// NumDocs implements segment.Segment.
func (s *Segment) NumDocs() uint32 { return s.footer.Meta.NumDocs }

// Identity implements segment.Identified.
func (s *Segment) Identity() *segment.Identity { return s.identity }

// Directory returns the decoded footer, which locates every buffer. The caller must not modify it.
func (s *Segment) Directory() *format.Footer { return s.footer }

// Holds reports whether addr is in the mapped file. It attributes a segment.FaultError to a
// segment.
func (s *Segment) Holds(addr uintptr) bool { return s.mapping.Holds(addr) }

// Raw returns the bytes of the file, or nil if they cannot be decrypted. They must not be modified
// and are valid until Release. Raw decrypts all of an encrypted file, which ReadAt avoids.
func (s *Segment) Raw() []byte {
	if segment.Guard(func() error { return s.fill(0, uint64(len(s.data))) }) != nil {
		return nil
	}
	return s.data
}

// SizeBytes returns the size of the file.
func (s *Segment) SizeBytes() uint64 { return uint64(len(s.data)) }

// Column implements segment.Segment.
func (s *Segment) Column(id uint32) (segment.Column, error) {
	i, ok := s.byID[id]
	if !ok {
		return nil, nil
	}
	if s.decryption != nil && !s.columns[i].opened.Load() && s.refs.Load() > 0 {
		return s.encryptedColumn(i)
	}
	return s.wholeColumn(i)
}

// wholeColumn is like column, but its result is a nil interface after an error.
func (s *Segment) wholeColumn(i int) (segment.Column, error) {
	c, err := s.column(i)
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (s *Segment) column(i int) (*Column, error) {
	if s.refs.Load() <= 0 {
		return nil, segment.ErrClosed
	}
	l := &s.columns[i]
	var c *Column // keeps a large column alive from its first opening
	l.once.Do(func() {
		if c, l.err = s.openListed(i); l.err == nil && c.isLarge() {
			l.large = newLargeColumn(c)
		} else {
			l.col = c
		}
		l.opened.Store(true)
	})
	if l.large == nil {
		return l.col, l.err
	}
	if c == nil {
		var err error
		if c, err = l.large.get(func() (*Column, error) { return s.openListed(i) }); err != nil {
			return nil, err
		}
	}
	s.retained.add(c)
	return c, nil
}

// openListed opens column i of the footer.
func (s *Segment) openListed(i int) (c *Column, err error) {
	entry := &s.footer.Columns[i]
	err = segment.Guard(func() (err error) {
		c, err = s.openColumn(entry, s.NumDocs())
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("column %q: %w", entry.Meta.Name, err)
	}
	return c, nil
}

// Retain implements segment.Segment.
func (s *Segment) Retain() bool {
	for {
		n := s.refs.Load()
		if n <= 0 {
			return false
		}
		if s.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// Release implements segment.Segment.
func (s *Segment) Release() {
	n := s.refs.Add(-1)
	if n < 0 {
		panic("immutable: segment released more often than retained")
	}
	if n == 0 {
		for i := range s.columns {
			c := s.columns[i].col
			if large := s.columns[i].large; large != nil {
				c = large.col.Value()
			}
			if c != nil && c.dict != nil {
				c.dict.Clear()
			}
		}
		if s.decryption != nil {
			s.decryption.close()
		}
		s.data = nil
		_ = s.mapping.Unmap() // nothing can be done about a failing munmap
	}
}

// bytes returns the content of a buffer after checking its checksum.
func (s *Segment) bytes(b *format.Buffer) ([]byte, error) {
	raw := s.data[b.Offset-s.first:][:b.Length:b.Length]
	err := segment.Guard(func() error {
		if err := s.fill(b.Offset, b.Length); err != nil {
			return err
		}
		if crc32c.Sum(raw) != b.CRC {
			return segment.Corruptf("checksum mismatch in the %v buffer", b.Role)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return raw, nil
}

// required returns the content of a buffer that the column must have.
func (s *Segment) required(c *format.Column, role format.Role) ([]byte, error) {
	b := c.Buffer(role)
	if b == nil {
		return nil, segment.Corruptf("the %v buffer is missing", role)
	}
	return s.bytes(b)
}

// Check verifies everything: all checksums, the structure of all columns and
// indexes, the order of dictionaries, and that the bytes between buffers are
// zero.
func (s *Segment) Check() error {
	for i := range s.columns {
		c, err := s.column(i)
		if err != nil {
			return err
		}
		if err := c.check(); err != nil {
			return fmt.Errorf("column %q: %w", c.meta.Name, err)
		}
	}
	if err := s.checkTrees(); err != nil {
		return err
	}
	return s.checkGaps()
}

// entryBytes is the approximate memory of the metadata of one column.
const entryBytes = 1024

// HeapEntries returns the size of the metadata of a Segment or a Remote in units of one column, and 0 for other segments.
func HeapEntries(seg segment.Segment) int {
	switch s := seg.(type) {
	case *Segment:
		return heapEntries(s.footer)
	case *Remote:
		return heapEntries(s.footer)
	}
	return 0
}

// heapEntries counts the columns, including those of star-trees, and the paths of JSON objects, which have no column.
// The texts whose length a user chooses count by their size.
func heapEntries(f *format.Footer) int {
	n, textBytes := 0, int(segment.RowErrorBytes(f.Meta.Errors))
	count := func(c *format.Column) {
		size := len(c.Meta.Name)
		if c.Const != nil {
			size += len(c.Const.B)
		}
		// The directory of a JSON column repeats the names, and an open column copies its constant.
		n += 1 + 2*size/entryBytes
	}
	for i := range f.Columns {
		count(&f.Columns[i])
		if dir, ok := f.Columns[i].Meta.JSON.(*shred.Directory); ok {
			for k := range dir.Paths {
				if dir.Paths[k].Counts[segment.JSONObject] > 0 {
					n++
				}
			}
		}
	}
	for i := range f.StarTrees {
		f.StarTrees[i].EachColumn(count)
		for _, m := range f.StarTrees[i].Meta.Metrics {
			textBytes += len(m.Key)
		}
	}
	return n + textBytes/entryBytes
}

// HeapBytes estimates the memory of an open segment from its HeapEntries and the size of its file.
func HeapBytes(entries int, fileBytes uint64) int64 {
	const segmentBytes = 1024
	return segmentBytes + entryBytes*int64(entries) + int64(format.DirectoryBytes(fileBytes))
}
