package raft

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"

	"github.com/alluviumdb/alluvium/security/crypt"
)

// logDir is the subdirectory of the Raft directory that holds the log.
const logDir = "log"

// stores holds a node's log store, stable store (term and vote) and snapshot store.
type stores struct {
	logs    raft.LogStore
	stable  raft.StableStore
	snaps   raft.SnapshotStore
	closers []io.Closer
}

func (s *stores) close() error {
	var errs []error
	for _, c := range s.closers {
		errs = append(errs, c.Close())
	}
	s.closers = nil
	return errors.Join(errs...)
}

// openLog opens the log and snapshot stores in dir without verifying them.
func openLog(dir string, cipher *crypt.LogCipher, logger hclog.Logger) (*stores, error) {
	path := filepath.Join(dir, logDir)
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, fmt.Errorf("could not access the Raft directory: %w", err)
	}
	meta := &metadb.BoltMetaDB{} // closed separately, because the WAL does not close it
	opened, err := openWAL(path, logger, meta)
	if isDiskFull(err) {
		return nil, errors.Join(fmt.Errorf("could not open the Raft log in %s: %w", path, err), meta.Close())
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("the raft log in %s is %w: %w", path, ErrDamaged, err), meta.Close())
	}
	log := &rotatingWAL{dir: path, logger: logger, meta: meta, log: opened}
	st := &stores{stable: log, closers: []io.Closer{log}}
	logs, err := newLogStore(log, dir, cipher)
	if err != nil {
		return nil, errors.Join(err, st.close())
	}
	st.logs, st.closers = logs, append(st.closers, logs)
	if err := errors.Join(logs.dropFiller(), removeUnfinished(filepath.Join(dir, snapshotDir))); err != nil {
		return nil, errors.Join(err, st.close())
	}
	snaps, err := raft.NewFileSnapshotStoreWithLogger(dir, retainSnapshots, logger)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("could not open snapshots in %s: %w", dir, err), st.close())
	}
	st.snaps = &snapshotStore{SnapshotStore: snaps, dir: filepath.Join(dir, snapshotDir), cipher: cipher}
	return st, nil
}

// openWAL opens the write-ahead log. The WAL library can panic on a corrupt length field, so
// openWAL converts a panic to an error.
func openWAL(path string, logger hclog.Logger, meta *metadb.BoltMetaDB) (log *wal.WAL, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	return wal.Open(path, wal.WithSegmentSize(walSegmentBytes), wal.WithLogger(logger), wal.WithMetaStore(sharedMeta{meta}),
		wal.WithSegmentFiler(logFiles{segment.NewFiler(path, walfs.New())}))
}

// openVerified opens and verifies a node's stores. On corruption, a node with peers moves its files
// aside and catches up from them; a single node returns an error.
func openVerified(cfg Config, single bool, logger hclog.Logger) (*stores, error) {
	if cfg.Dir == "" {
		mem := raft.NewInmemStore()
		return &stores{logs: mem, stable: mem, snaps: raft.NewInmemSnapshotStore()}, nil
	}
	if err := setIdentity(cfg.Dir, cfg.ID); err != nil {
		return nil, err
	}
	st, err := openLog(cfg.Dir, cfg.Box, logger)
	var good uint64
	if err == nil {
		good, err = st.check(cfg.Dir, newSlog(cfg.Logger))
	}
	if err == nil {
		return st, nil
	}
	if st == nil {
		st, good = &stores{}, markedIn(cfg.Dir)
	}
	if single || !errors.Is(err, ErrDamaged) {
		if errors.Is(err, ErrDamaged) {
			err = fmt.Errorf("%w; no other controller has a copy: "+
				"run `alluvium restore` on this data directory to continue from the latest intact state", err)
		}
		return nil, errors.Join(err, st.close())
	}
	newSlog(cfg.Logger).Error("raft log is damaged; moving it aside and recovering from peers", "err", err)
	if err := beginCatchUp(cfg.Dir, good, st.stable, st.close); err != nil {
		return nil, err
	}
	return openLog(cfg.Dir, cfg.Box, logger)
}

// check verifies the snapshots and the log, and returns the highest index that the node is known to
// have reached. A corrupt snapshot is moved aside, and is not an error if an older snapshot and the
// log cover it.
func (s *stores) check(dir string, log *slog.Logger) (reached uint64, err error) {
	logs := s.logs.(*logStore)
	last, err := logs.LastIndex()
	if err != nil {
		return 0, err
	}
	reached = max(last, logs.marked())
	best, damaged, err := s.snaps.(*snapshotStore).newest(asideDir(dir))
	if err != nil {
		return reached, err
	}
	index := uint64(0)
	if best != nil {
		index = best.Index
	}
	if _, err = logs.verify(index); err == nil && last == 0 && index == 0 && len(damaged) > 0 {
		err = damaged[0] // the only copy of the state was corrupt
	}
	if err != nil {
		return max(reached, index), errors.Join(append(damaged, err)...)
	}
	for _, d := range damaged {
		log.Warn("snapshot is damaged; moving it aside and recovering from an older snapshot and the log", "err", d)
	}
	return max(reached, index), nil
}
