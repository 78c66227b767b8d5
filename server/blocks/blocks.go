// Package blocks durably stores the row blocks of SQL writes until their segments reach the deep
// store. A block is an opaque byte string with an ID.
//
// Blocks are appended to log files with group commit. A file is deleted once all its blocks have
// been dropped or moved by Compact. Each record has this little-endian layout (offset, size,
// content):
//
//	 0  4  magic "ALBL"
//	 4  4  CRC32C of the rest of the header and the ID
//	 8  8  staging time, Unix microseconds
//	16  4  CRC32C of the data
//	20  4  length of the ID
//	24  8  length of the data
//	32     ID, data
//
// A torn record at the end of a file was never acknowledged, and recovery ignores it.
//
// Lock order: Store.compacting, then Store.writeMu, then Store.reading, then Store.mu.
package blocks

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

const (
	magic     = "ALBL"
	headBytes = 32
	suffix    = ".blocks"
	// fileBytes is the size at which the log rotates.
	fileBytes = 64 << 20
	// maxIDBytes guards against a corrupt ID length.
	maxIDBytes = 1 << 10
)

// ErrNotFound is returned for a missing or corrupt block.
var ErrNotFound = errors.New("the block is not on this server")

// Store stores blocks in a directory. It is safe for concurrent use.
//
// Writes use group commit: a leader writes all queued blocks with one fsync and then passes
// leadership to the next waiter.
type Store struct {
	fs  vfs.FS
	dir string

	reading    sync.RWMutex // read-locked by Get so that remove cannot close the file
	compacting sync.Mutex

	mu      sync.Mutex // guards the fields below
	byID    map[string]*block
	files   map[*file]bool // files not yet removed
	waiting []*write
	writing bool
	next    int // number of the next file

	writeMu sync.Mutex // held by the group commit leader; guards the fields below
	file    *file
	buf     []byte
}

type block struct {
	in        *file
	at, size  int64 // file offset and length of the block's data
	crc       uint32
	staged    int64 // staging time in Unix microseconds
	committed bool
}

type file struct {
	f    vfs.File
	name string
	size int64
	live int  // number of live blocks; guarded by Store.mu
	open bool // new blocks may still be appended to this file; guarded by Store.mu
	// stale is true if the file contains bytes that belong to no live block. It is guarded by
	// Store.mu.
	stale   bool
	closing sync.Once
}

// Block is the input of Put.
type Block struct {
	ID     string
	Staged time.Time
	Data   []byte
	Sum    uint32 // checksum of Data
}

// write is a queued block. Only the first block of each Put has a done channel.
type write struct {
	Block
	done chan outcome
}

// outcome is sent to a waiting Put call. It carries either the result of the write or, if lead is
// true, the instruction to lead the next group commit.
type outcome struct {
	err  error
	lead bool
}

// Open recovers the store in dir, creating the directory if needed.
func Open(fs vfs.FS, dir string) (*Store, error) {
	if err := fs.MkdirAll(dir); err != nil {
		return nil, err
	}
	names, err := fs.List(dir)
	if err != nil {
		return nil, err
	}
	s := &Store{fs: fs, dir: dir, byID: map[string]*block{}, files: map[*file]bool{}}
	for _, name := range names {
		n, err := strconv.Atoi(strings.TrimSuffix(name, suffix))
		if err != nil || !strings.HasSuffix(name, suffix) {
			continue // not a block file
		}
		s.next = max(s.next, n+1)
		if err := s.read(filepath.Join(dir, name)); err != nil {
			return nil, errors.Join(fmt.Errorf("%s: %w", name, err), s.Close())
		}
	}
	return s, nil
}

// read indexes the blocks of a file, stopping at the first invalid record.
func (s *Store) read(name string) error {
	in, err := s.fs.Open(name)
	if errors.Is(err, segment.ErrCorrupt) {
		return nil // corrupt encryption header: treat the file's blocks as missing
	}
	if err != nil {
		return err
	}
	f := &file{f: in, name: name}
	size, err := in.Size()
	if err != nil {
		return errors.Join(err, in.Close())
	}
	for f.size < size {
		id, b, ok := readHead(in, f.size, size)
		if !ok {
			break
		}
		b.in = f
		if s.byID[id] == nil {
			s.byID[id] = b
			f.live++
		} else {
			f.stale = true
		}
		f.size = b.at + b.size
	}
	if f.live == 0 {
		return errors.Join(in.Close(), s.fs.Remove(name))
	}
	s.files[f], f.stale = true, f.stale || f.size < size
	return nil
}

func readHead(in vfs.File, at, size int64) (id string, b *block, ok bool) {
	var head [headBytes]byte
	if _, err := in.ReadAt(head[:], at); err != nil || string(head[:4]) != magic {
		return "", nil, false
	}
	n := binary.LittleEndian.Uint32(head[20:])
	if n > maxIDBytes {
		return "", nil, false
	}
	name := make([]byte, n)
	if _, err := in.ReadAt(name, at+headBytes); err != nil {
		return "", nil, false
	}
	crc := crc32c.Update(crc32c.Sum(head[8:]), name)
	b = &block{
		at: at + headBytes + int64(n), size: int64(binary.LittleEndian.Uint64(head[24:])),
		crc: binary.LittleEndian.Uint32(head[16:]), staged: int64(binary.LittleEndian.Uint64(head[8:])),
	}
	whole := crc == binary.LittleEndian.Uint32(head[4:]) && b.size >= 0 && b.size <= size-b.at
	return string(name), b, whole
}

// Put stores blocks, which are durable once it returns nil. It skips IDs that already exist.
func (s *Store) Put(blocks ...Block) error {
	var w *write // the first block that this call queues; its done channel serves the whole call
	s.mu.Lock()
	for _, b := range blocks {
		if s.byID[b.ID] != nil {
			continue
		}
		next := &write{Block: b}
		if w == nil {
			w, next.done = next, make(chan outcome, 1)
		}
		s.waiting = append(s.waiting, next)
	}
	if w == nil {
		s.mu.Unlock()
		return nil
	}
	if s.writing {
		s.mu.Unlock()
		if o := <-w.done; !o.lead {
			return o.err
		}
		s.mu.Lock()
	}
	s.writing = true
	group := s.waiting
	s.waiting = nil
	s.mu.Unlock()
	err := s.write(group)
	s.mu.Lock()
	if len(s.waiting) > 0 {
		s.waiting[0].done <- outcome{lead: true}
	} else {
		s.writing = false
	}
	s.mu.Unlock()
	for _, other := range group {
		if other != w && other.done != nil {
			other.done <- outcome{err: err}
		}
	}
	return err
}

// write appends a group of blocks with one fsync. A failure leaves the tail of the file undefined,
// so the next group goes to a new file.
func (s *Store) write(group []*write) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if s.file == nil {
		f, err := s.createFile()
		if err != nil {
			return err
		}
		s.file = f
	}
	f := s.file
	placed, size := make([]*block, len(group)), f.size
	for i, w := range group {
		placed[i] = &block{in: f, at: size + int64(headBytes+len(w.ID)), size: int64(len(w.Data)), crc: w.Sum, staged: w.Staged.UnixMicro()}
		size = placed[i].at + placed[i].size
	}
	err := s.append(f.f, group)
	if err == nil {
		err = f.f.Sync()
	}
	s.mu.Lock()
	if err == nil {
		f.size = size
		for i, w := range group {
			if s.byID[w.ID] == nil {
				s.byID[w.ID] = placed[i]
				f.live++
			} else {
				f.stale = true
			}
		}
	}
	f.stale = f.stale || err != nil
	full := err != nil || size >= fileBytes
	if full {
		s.file, f.open = nil, false
	}
	drop := full && f.live == 0
	s.mu.Unlock()
	if drop {
		s.remove(f)
	}
	return err
}

// smallBytes is the size up to which blocks are copied into a shared buffer to save write calls.
// Larger blocks are written directly.
const smallBytes = 64 << 10

func (s *Store) append(f vfs.File, group []*write) error {
	s.buf = s.buf[:0]
	for _, w := range group {
		s.buf = appendHead(s.buf, w)
		if len(w.Data) <= smallBytes {
			s.buf = append(s.buf, w.Data...)
			continue
		}
		if _, err := f.Write(s.buf); err != nil {
			return err
		}
		if _, err := f.Write(w.Data); err != nil {
			return err
		}
		s.buf = s.buf[:0]
	}
	if len(s.buf) == 0 {
		return nil
	}
	_, err := f.Write(s.buf)
	return err
}

func appendHead(dst []byte, w *write) []byte {
	at, le := len(dst), binary.LittleEndian
	dst = le.AppendUint64(append(dst, magic+"\x00\x00\x00\x00"...), uint64(w.Staged.UnixMicro()))
	dst = le.AppendUint32(le.AppendUint32(dst, w.Sum), uint32(len(w.ID)))
	dst = append(le.AppendUint64(dst, uint64(len(w.Data))), w.ID...)
	le.PutUint32(dst[at+4:], crc32c.Sum(dst[at+8:]))
	return dst
}

// createFile creates the next log file and syncs the directory.
func (s *Store) createFile() (*file, error) {
	s.mu.Lock()
	name := filepath.Join(s.dir, fmt.Sprintf("%08d%s", s.next, suffix))
	s.next++
	s.mu.Unlock()
	out, err := s.fs.Create(name)
	if err != nil {
		return nil, err
	}
	if err := s.fs.SyncDir(s.dir); err != nil {
		return nil, errors.Join(err, out.Close(), s.fs.Remove(name))
	}
	f := &file{f: out, name: name, open: true}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files[f] = true
	return f, nil
}

// Get returns the data of a block. The error wraps ErrNotFound unless it is an I/O error.
func (s *Store) Get(id string) ([]byte, error) {
	s.reading.RLock()
	defer s.reading.RUnlock()
	s.mu.Lock()
	b := s.byID[id]
	s.mu.Unlock()
	if b == nil {
		return nil, ErrNotFound
	}
	data := make([]byte, b.size)
	if _, err := b.in.f.ReadAt(data, b.at); errors.Is(err, segment.ErrCorrupt) {
		return nil, fmt.Errorf("%w: %v", ErrNotFound, err) //nolint:errorlint // a corrupt block counts as missing
	} else if err != nil {
		return nil, fmt.Errorf("could not read block %s: %w", id, err)
	}
	if crc32c.Sum(data) != b.crc {
		return nil, fmt.Errorf("%w: checksum mismatch", ErrNotFound)
	}
	return data, nil
}

// Committed marks a block as committed, so that Sweep drops it as soon as it is unreferenced.
func (s *Store) Committed(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.byID[id]; b != nil {
		b.committed = true
	}
}

// Drop unregisters blocks and deletes the closed files that become empty.
func (s *Store) Drop(ids ...string) {
	s.mu.Lock()
	var gone []*file
	for _, id := range ids {
		b := s.byID[id]
		if b == nil {
			continue
		}
		delete(s.byID, id)
		b.in.stale = true
		if b.in.live--; b.in.live == 0 && !b.in.open {
			gone = append(gone, b.in)
		}
	}
	s.mu.Unlock()
	for _, f := range gone {
		s.remove(f)
	}
}

// Sweep drops unreferenced blocks that are committed or were staged before the given time.
// referenced returns the IDs in use, or false to skip the sweep. It is called after the candidates
// are chosen, so a concurrently committed block is not lost.
func (s *Store) Sweep(referenced func() (wanted map[string]bool, known bool), before time.Time) {
	var may []string
	s.mu.Lock()
	for id, b := range s.byID {
		if b.committed || b.staged < before.UnixMicro() {
			may = append(may, id)
		}
	}
	s.mu.Unlock()
	wanted, known := referenced()
	if !known {
		return
	}
	s.Drop(slices.DeleteFunc(may, func(id string) bool { return wanted[id] })...)
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range wanted {
		if b := s.byID[id]; b != nil {
			b.committed = true
		}
	}
}

// Len returns the number of blocks.
func (s *Store) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.byID)
}

// remove deletes a file. After a failure, Compact or the next startup finds the file again.
func (s *Store) remove(f *file) error {
	s.reading.Lock()
	f.closing.Do(func() { f.f.Close() })
	s.reading.Unlock()
	if err := s.fs.Remove(f.name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.files, f)
	return nil
}

// Close closes the files. The store must not be used afterwards.
func (s *Store) Close() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for f := range s.files {
		f.closing.Do(func() { err = errors.Join(err, f.f.Close()) })
	}
	return err
}
