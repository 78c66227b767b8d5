package blocks

import (
	"errors"
	"time"
)

// DropWhere forgets the blocks that a function names. It must not use the store.
func (s *Store) DropWhere(gone func(id string, staged time.Time) bool) {
	var ids []string
	s.mu.Lock()
	for id, b := range s.known {
		if gone(id, time.UnixMicro(b.staged)) {
			ids = append(ids, id)
		}
	}
	s.mu.Unlock()
	s.Drop(ids...)
}

// Compact sees to it that no file has bytes of the blocks that were forgotten before the call: the others of
// such a file are copied into a new one. Nobody who puts or gets blocks waits for that. After a crash in between
// both files are there, and a start takes each block from the first.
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

// closeStale returns the files that are stale, into which nothing is written any more.
func (s *Store) closeStale() (stale []*file) {
	s.turn.Lock()
	defer s.turn.Unlock()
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

// evacuate copies the blocks of a file into a new one, and removes it.
func (s *Store) evacuate(from *file) error {
	was := map[string]*block{}
	s.mu.Lock()
	for id, b := range s.known {
		if b.in == from {
			was[id] = b
		}
	}
	s.mu.Unlock()
	if len(was) > 0 {
		to, err := s.begin()
		if err != nil {
			return err
		}
		copies, err := s.copyInto(to, was)
		if err != nil {
			return errors.Join(err, s.settle(to, nil, nil))
		}
		if err := s.settle(to, was, copies); err != nil {
			return err
		}
	}
	s.reading.Lock()
	defer s.reading.Unlock()
	return s.remove(from)
}

// copyInto writes blocks into a file and returns where they lie. Those that are damaged or gone are left out.
func (s *Store) copyInto(to *file, blocks map[string]*block) (map[string]*block, error) {
	copies := map[string]*block{}
	var buf []byte
	for id, b := range blocks {
		data, err := s.Get(id)
		if errors.Is(err, ErrNone) {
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

// settle has copies stand for the blocks that were not forgotten meanwhile. A file without any is removed.
func (s *Store) settle(to *file, was, copies map[string]*block) error {
	s.mu.Lock()
	for id, b := range was {
		switch c := copies[id]; {
		case s.known[id] != b:
		case c == nil:
			delete(s.known, id)
		default:
			s.known[id], c.committed = c, b.committed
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
