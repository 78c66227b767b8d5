package server

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/segment/upsert"
)

// What is known of the keys of a large partition is kept in a file, as of the end of a segment. A server
// that starts reads it, and takes up the rows behind that alone. The file follows from the rows, like the
// index: where it is missing, damaged or of another rule, the segments tell everything.

// keepKeysRows is how many rows a partition has at least, and gets before its keys are written again,
// which also takes an eighth of their number. Finding the keys of as many rows anew is a matter of
// a second. Tests lower it.
var keepKeysRows uint64 = 1 << 20

const (
	keepKeysShare  = 8
	keptKeysSuffix = ".keys"
)

// keptKeys is what is known of the file of a partition. Its fields are guarded by keySet.mu.
type keptKeys struct {
	known   bool   // it was looked for
	end     uint64 // it has the keys of the rows before this one, 0 for no file
	waits   bool   // the index is to begin with it
	tried   uint64 // up to where keys were written last, or could not be
	resumed uint64 // where the index began with it, 0 if it did not
}

func (s *Server) keysDir() string { return filepath.Join(s.cfg.DataDir, "keys") }

// keptName names the file. One from before a purge has another name, so that no start takes it up.
func (k *keySet) keptName() string {
	if purged := k.purged.Load(); purged > 0 {
		return fmt.Sprintf("%d-%d-%d%s", k.id.table, k.id.partition, purged, keptKeysSuffix)
	}
	return fmt.Sprintf("%d-%d%s", k.id.table, k.id.partition, keptKeysSuffix)
}

func (k *keySet) keptPath() string { return filepath.Join(k.srv.keysDir(), k.keptName()) }

// kept returns what is known of the partition's file.
func (k *keySet) kept() keptKeys {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.file.known {
		k.file.known = true
		k.file.end = k.savedAt()
		k.file.waits = k.file.end > 0
	}
	return k.file
}

func (k *keySet) savedAt() uint64 {
	f, err := k.srv.cfg.FS.Open(k.keptPath())
	if err != nil {
		return 0
	}
	defer f.Close()
	end, err := upsert.SavedAt(io.NewSectionReader(f, 0, 1<<10))
	if err != nil {
		return 0
	}
	return end
}

// begins tells whether the index may take up rows: not while segments are on their way whose keys are
// in the file.
func (k *keySet) begins(st *clusterview.State, span keySpan) bool {
	file := k.kept()
	switch {
	case !file.waits || file.end <= span.end || k.index().Next() >= file.end:
		return true
	case st.Synced && file.end > span.exist && k.work.TryLock(): // of rows that do not exist any more
		defer k.work.Unlock()
		k.dropKept()
		return true
	}
	return false
}

// resume has the index begin with the file, if there is one that it does not know yet.
func (k *keySet) resume() {
	k.work.Lock()
	defer k.work.Unlock()
	file := k.kept()
	if !file.waits || k.gone {
		return
	}
	k.mu.Lock()
	k.file.waits = false
	k.mu.Unlock()
	if k.index().Next() >= file.end {
		return
	}
	x, err := k.readKept()
	if err == nil && x.First() > k.begin {
		x.Close()
		err = errors.New("the key checkpoint does not cover the first rows of the partition")
	}
	if err != nil {
		k.srv.log.Warn("rebuilding primary key index from all rows", "table", k.def.Name, "partition", k.id.partition, "err", err)
		k.dropKept()
		return
	}
	x.Begin(k.begin)
	k.mu.Lock()
	old := k.x
	k.x, k.file.resumed = x, file.end
	k.mu.Unlock()
	old.Close()
}

// upTo returns an index with some of the rows before one: those whose keys are in the file, or none.
func (k *keySet) upTo(row uint64) *upsert.Index {
	if end := k.kept().end; end > 0 && end <= row {
		x, err := k.readKept()
		if err == nil && x.First() <= k.begin {
			x.Begin(k.begin)
			return x
		}
		if err == nil {
			x.Close()
		}
	}
	return upsert.New(*upsert.RuleOf(k.def), k.begin, k.find, k.srv.memory.arena)
}

func (k *keySet) readKept() (*upsert.Index, error) {
	f, err := k.srv.cfg.FS.Open(k.keptPath())
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	return upsert.Restored(bufio.NewReaderSize(io.NewSectionReader(f, 0, size), 1<<20), *upsert.RuleOf(k.def), k.find, k.srv.memory.arena)
}

// dropKept forgets the file. The caller holds work.
func (k *keySet) dropKept() {
	k.mu.Lock()
	had := k.file.end > 0 || !k.file.known
	k.file = keptKeys{known: true}
	k.mu.Unlock()
	if had {
		_ = k.srv.cfg.FS.Remove(k.keptPath()) // one that stays is found to be of other rows
	}
}

// worthKeeping tells whether the keys of the rows before end are to be written.
func (k *keySet) worthKeeping(end uint64) bool {
	file := k.kept()
	if file.waits && k.index().Next() < file.end || end <= file.tried || end < file.end+keepKeysRows {
		return false
	}
	x := k.index()
	return x.Next() >= end && end-file.end >= uint64(x.Stats().Keys/keepKeysShare)
}

// keep writes what was known of keys when the index had the rows before end, where a segment ends.
func (k *keySet) keep(ctx context.Context, end uint64) error {
	fs, path := k.srv.cfg.FS, k.keptPath()
	if err := fs.MkdirAll(k.srv.keysDir()); err != nil {
		return err
	}
	f, err := fs.Create(path + ".tmp")
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(&boundWriter{ctx, f}, 1<<20)
	err = k.index().Save(w, end)
	if err == nil {
		err = w.Flush()
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = fs.Rename(path+".tmp", path)
	} else {
		_ = fs.Remove(path + ".tmp")
	}
	moved := errors.Is(err, upsert.ErrMoved) || errors.Is(err, upsert.ErrClosed)
	if err != nil && !moved {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.file.tried = end; !moved {
		k.file.end = end
	}
	return nil
}

// boundWriter fails when its context ends.
type boundWriter struct {
	ctx context.Context
	w   io.Writer
}

func (w *boundWriter) Write(data []byte) (int, error) {
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}
	return w.w.Write(data)
}

// sweepKeys removes the files of partitions that are not here, and those from before a purge.
func (s *Server) sweepKeys(wanted map[partitionID]*keySet) {
	names, err := s.cfg.FS.List(s.keysDir())
	if err != nil {
		return // there are none
	}
	here := map[string]bool{}
	for _, k := range wanted {
		here[k.keptName()] = true
	}
	for _, name := range names {
		if !here[strings.TrimSuffix(name, ".tmp")] {
			_ = s.cfg.FS.Remove(filepath.Join(s.keysDir(), name)) // the next start tries again
		}
	}
}
