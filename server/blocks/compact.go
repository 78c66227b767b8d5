package blocks

import (
	"errors"
	"time"
)

// DropWhere drops the blocks for which gone returns true. gone must not call the store.
func (s *Store) DropWhere(gone func(id string, staged time.Time) bool) {
	var ids []string
	s.mu.Lock()
	for id, b := range s.byID {
		if gone(id, time.UnixMicro(b.staged)) {
			ids = append(ids, id)
		}
	}
	s.mu.Unlock()
	s.Drop(ids...)
}

// Compact physically erases all previously dropped blocks by copying the live blocks of their files
// to new files. Put and Get continue during the copy. A crash can leave both files, and recovery
// then uses the first copy of each block.
func (s *Store) Compact() error {
	s.compacting.Lock()
	defer s.compacting.Unlock()
	for _, f := range s.closeStale() {
		if err := s.evacuate(f); err != nil {
			return err
		}
	}
	return s.fs.SyncDir(s.dir)
}

// closeStale returns the files that contain bytes of no live block, such as dropped blocks or
// failed writes. If the active file is among them, it stops accepting appends.
func (s *Store) closeStale() (stale []*file) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.file; f != nil && f.stale {
		s.file, f.open = nil, false
	}
	for f := range s.files {
		if f.stale {
			stale = append(stale, f)
		}
	}
	return stale
}

// evacuate moves the live blocks of from to a new file and deletes from.
func (s *Store) evacuate(from *file) error {
	was := map[string]*block{}
	s.mu.Lock()
	for id, b := range s.byID {
		if b.in == from {
			was[id] = b
		}
	}
	s.mu.Unlock()
	if len(was) > 0 {
		to, err := s.createFile()
		if err != nil {
			return err
		}
		copies, err := s.copyInto(to, was)
		if err != nil {
			return errors.Join(err, s.installCopies(to, nil, nil))
		}
		if err := s.installCopies(to, was, copies); err != nil {
			return err
		}
	}
	return s.remove(from)
}

// copyInto copies blocks to a file and returns their new locations. It skips corrupt and dropped
// blocks.
func (s *Store) copyInto(to *file, blocks map[string]*block) (map[string]*block, error) {
	copies := map[string]*block{}
	var buf []byte
	for id, b := range blocks {
		data, err := s.Get(id)
		if errors.Is(err, ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		buf = appendHead(buf[:0], &write{Block: Block{ID: id, Staged: time.UnixMicro(b.staged), Data: data, Sum: b.crc}})
		copies[id] = &block{in: to, at: to.size + int64(len(buf)), size: b.size, crc: b.crc, staged: b.staged}
		buf = append(buf, data...)
		if _, err := to.f.Write(buf); err != nil {
			return nil, err
		}
		to.size += int64(len(buf))
	}
	return copies, to.f.Sync()
}

// installCopies updates the index so that blocks that are still live refer to their copies in the
// new file. It deletes the new file if no copied block is still live.
func (s *Store) installCopies(to *file, was, copies map[string]*block) error {
	s.mu.Lock()
	for id, b := range was {
		switch c := copies[id]; {
		case s.byID[id] != b:
		case c == nil:
			delete(s.byID, id)
		default:
			s.byID[id], c.committed = c, b.committed
			to.live++
		}
	}
	empty := to.live == 0
	to.open, to.stale = false, empty || to.live < len(copies)
	s.mu.Unlock()
	if empty {
		return s.remove(to)
	}
	return nil
}
