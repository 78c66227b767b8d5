// Package blocks keeps the rows that SQL wrote in files until the segments with them are in
// the deep store. It knows blocks as bytes with an id; it knows neither rows nor tables.
//
// Blocks lie one behind the other in files of some megabytes. Callers that come together
// share a sync. A file goes when none of its blocks is wanted any more, or when Compact has
// copied these into another one. A block is
//
//	 0  4  magic "ALWB"
//	 4  4  CRC32C of what follows up to the data
//	 8  8  when it was staged, µs since 1970
//	16  4  CRC32C of the data
//	20  4  length of the id
//	24  8  length of the data
//	32     id, data
//
// with little-endian numbers. A file that ends within a block was being written when its
// process died: nobody was told that the block is there.
package blocks

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

const (
	magic     = "ALWB"
	headBytes = 32
	suffix    = ".blocks"
	// fileBytes is the size from which on another file is begun.
	fileBytes = 64 << 20
	// maxIDBytes bounds an id, against a damaged length.
	maxIDBytes = 1 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Sum returns the checksum of a block's data.
func Sum(data []byte) uint32 { return crc32.Checksum(data, castagnoli) }

// ErrNone is returned for a block that is not here, or whose bytes are damaged.
var ErrNone = errors.New("the block is not on this server")

// Store keeps blocks in a folder. It is safe for concurrent use.
//
// One caller at a time writes, for itself and all who wait by then; it then hands the work
// on to one of those that have come meanwhile.
type Store struct {
	fs  vfs.FS
	dir string

	reading    sync.RWMutex // shared by who reads a block, so that Compact closes no file under them
	compacting sync.Mutex

	mu      sync.Mutex // guards the fields below
	known   map[string]*block
	files   map[*file]bool // all that are not removed
	waiting []*write
	writing bool
	next    int // number of the next file

	turn sync.Mutex // held by who writes; guards the fields below
	file *file
	buf  []byte
}

type block struct {
	in        *file
	at, size  int64 // of the data
	crc       uint32
	staged    int64 // µs
	committed bool
}

type file struct {
	f    vfs.File
	name string
	size int64
	live int  // blocks; guarded by the store's mu
	open bool // more may come; guarded by the store's mu
	// stale tells that it has bytes which are of none of its blocks; guarded by the store's mu.
	stale   bool
	closing sync.Once
}

// Block is one that is to be kept.
type Block struct {
	ID     string
	Staged time.Time
	Data   []byte
	Sum    uint32 // of the data
}

// write is a block on its way. Of blocks that come together the first has a channel.
type write struct {
	Block
	done chan outcome
}

// outcome tells a waiting caller how its write ended, or that it is its turn to write.
type outcome struct {
	err  error
	lead bool
}

// Open returns the store of a folder with the blocks that are there.
func Open(fs vfs.FS, dir string) (*Store, error) {
	if err := fs.MkdirAll(dir); err != nil {
		return nil, err
	}
	names, err := fs.List(dir)
	if err != nil {
		return nil, err
	}
	s := &Store{fs: fs, dir: dir, known: map[string]*block{}, files: map[*file]bool{}}
	for _, name := range names {
		n, err := strconv.Atoi(strings.TrimSuffix(name, suffix))
		if err != nil || !strings.HasSuffix(name, suffix) {
			continue // not ours
		}
		s.next = max(s.next, n+1)
		if err := s.read(filepath.Join(dir, name)); err != nil {
			return nil, errors.Join(fmt.Errorf("%s: %w", name, err), s.Close())
		}
	}
	return s, nil
}

// read takes in the blocks of a file, up to the first that is not whole.
func (s *Store) read(name string) error {
	in, err := s.fs.Open(name)
	if errors.Is(err, segment.ErrCorrupt) {
		return nil // encrypted, and its header is damaged: others have its blocks, or nobody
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
		if s.known[id] == nil {
			s.known[id] = b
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
	crc := crc32.Update(crc32.Checksum(head[8:], castagnoli), castagnoli, name)
	b = &block{
		at: at + headBytes + int64(n), size: int64(binary.LittleEndian.Uint64(head[24:])),
		crc: binary.LittleEndian.Uint32(head[16:]), staged: int64(binary.LittleEndian.Uint64(head[8:])),
	}
	whole := crc == binary.LittleEndian.Uint32(head[4:]) && b.size >= 0 && b.size <= size-b.at
	return string(name), b, whole
}

// Put keeps blocks; when it returns without an error they outlive a crash. Those that are there
// already stay.
func (s *Store) Put(blocks ...Block) error {
	var w *write // the first one
	s.mu.Lock()
	for _, b := range blocks {
		if s.known[b.ID] != nil {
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

// write writes blocks with one sync. After a failure the file is left as it is: what is in it
// is not known any more.
func (s *Store) write(group []*write) error {
	s.turn.Lock()
	defer s.turn.Unlock()
	if s.file == nil {
		f, err := s.begin()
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
			if s.known[w.ID] == nil {
				s.known[w.ID] = placed[i]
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

// smallBytes is up to where data are copied, so that blocks go into the file together.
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
	le.PutUint32(dst[at+4:], crc32.Checksum(dst[at+8:], castagnoli))
	return dst
}

// begin makes the next file.
func (s *Store) begin() (*file, error) {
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

// Get returns the data of a block. The error wraps ErrNone unless the disk fails to read it.
func (s *Store) Get(id string) ([]byte, error) {
	s.reading.RLock()
	defer s.reading.RUnlock()
	s.mu.Lock()
	b := s.known[id]
	s.mu.Unlock()
	if b == nil {
		return nil, ErrNone
	}
	data := make([]byte, b.size)
	if _, err := b.in.f.ReadAt(data, b.at); errors.Is(err, segment.ErrCorrupt) {
		return nil, fmt.Errorf("%w: %v", ErrNone, err) //nolint:errorlint // a corrupt block counts as missing
	} else if err != nil {
		return nil, fmt.Errorf("could not read block %s: %w", id, err)
	}
	if Sum(data) != b.crc {
		return nil, fmt.Errorf("%w: checksum mismatch", ErrNone)
	}
	return data, nil
}

// Committed notes that a block was committed: it goes as soon as nobody wants it.
func (s *Store) Committed(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.known[id]; b != nil {
		b.committed = true
	}
}

// Drop forgets blocks.
func (s *Store) Drop(ids ...string) {
	s.mu.Lock()
	var gone []*file
	for _, id := range ids {
		b := s.known[id]
		if b == nil {
			continue
		}
		delete(s.known, id)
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

// Sweep forgets the blocks that are not wanted: committed ones, and those that were staged
// before a time. look tells which are wanted, false for not known. It is asked once it is clear which
// blocks may go, so that one which is committed meanwhile is among those that it tells.
func (s *Store) Sweep(look func() (wanted map[string]bool, known bool), before time.Time) {
	var may []string
	s.mu.Lock()
	for id, b := range s.known {
		if b.committed || b.staged < before.UnixMicro() {
			may = append(may, id)
		}
	}
	s.mu.Unlock()
	wanted, known := look()
	if !known {
		return
	}
	s.Drop(slices.DeleteFunc(may, func(id string) bool { return wanted[id] })...)
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range wanted {
		if b := s.known[id]; b != nil {
			b.committed = true
		}
	}
}

// Len returns the number of blocks.
func (s *Store) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.known)
}

// remove deletes a file. One that stays is found again by Compact, and at the next start.
func (s *Store) remove(f *file) error {
	f.closing.Do(func() { f.f.Close() })
	if err := s.fs.Remove(f.name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.files, f)
	return nil
}

// Close closes the files. Nobody may use the store any more.
func (s *Store) Close() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for f := range s.files {
		f.closing.Do(func() { err = errors.Join(err, f.f.Close()) })
	}
	return err
}
