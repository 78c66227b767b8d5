package raft

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/crypt"
)

// Recovery is the result of Recover.
type Recovery struct {
	// Index is the last recovered log index.
	Index uint64
	// Lost lists the discarded entries after Index.
	Lost []LostEntry
	// OldDir is the directory to which the old files were moved.
	OldDir string
}

// LostEntry is a log entry that recovery discarded.
type LostEntry struct {
	Index uint64
	// Command and Time are zero if the entry is unreadable.
	Command string
	Time    time.Time
}

// Errors of Recover.
var (
	// ErrNothingDamaged is returned for an intact directory.
	ErrNothingDamaged = errors.New("the Raft log and snapshots are intact: there is nothing to recover")
	// ErrHasPeers is returned if the cluster has other members.
	ErrHasPeers = errors.New("recovery applies only to a single-controller cluster, " +
		"but this data directory belongs to a cluster with several controllers: start the controller normally, and it will replicate the log from its peers")
)

// Recover repairs the directory of a single-controller cluster by rolling back to the last entry
// before the corruption. The old files are moved to Recovery.OldDir.
func Recover(dir string, cipher *crypt.LogCipher, log *slog.Logger) (*Recovery, error) {
	if _, err := os.Stat(filepath.Join(dir, logDir)); err != nil {
		return nil, fmt.Errorf("%s does not contain a controller log: %w", dir, err)
	}
	rec := &Recovery{OldDir: asideDir(dir)}
	st, err := openLog(dir, cipher, newLogger(log))
	if err != nil && !errors.Is(err, ErrDamaged) {
		return nil, err
	}
	if st == nil { // the log as a whole cannot be opened
		snaps, err := raft.NewFileSnapshotStoreWithLogger(dir, retainSnapshots, newLogger(log))
		if err != nil {
			return nil, err
		}
		st = &stores{snaps: &snapshotStore{SnapshotStore: snaps, dir: filepath.Join(dir, snapshotDir), cipher: cipher}}
	}
	last, err := st.lastGood(rec, log)
	if err == nil && st.logs == nil {
		for i := last.index + 1; i <= markedIn(dir); i++ {
			rec.Lost = append(rec.Lost, LostEntry{Index: i})
		}
	}
	if err = errors.Join(err, st.close()); err != nil {
		return nil, err
	}
	if err := moveAside(dir, rec.OldDir); err != nil {
		return nil, err
	}
	return rec, last.save(dir, cipher, log)
}

// goodState is the last intact state before the corruption, from which the node restarts.
type goodState struct {
	fsm         *fsm
	index, term uint64
	voters      raft.Configuration
}

// loadSnapshot returns the state of the newest intact snapshot, or an empty state if there is none.
// It moves damaged snapshots to the directory aside.
func (s *stores) loadSnapshot(aside string, log *slog.Logger) (g *goodState, damaged []error, err error) {
	g = &goodState{fsm: newFSM(log)}
	best, damaged, err := s.snaps.(*snapshotStore).newest(aside)
	if err != nil || best == nil {
		return g, damaged, err
	}
	_, r, err := s.snaps.Open(best.ID)
	if err != nil {
		return nil, nil, err
	}
	g.index, g.term, g.voters = best.Index, best.Term, best.Configuration
	return g, damaged, g.fsm.Restore(r)
}

// lastGood restores the newest intact snapshot and replays the log up to the first corrupt entry.
func (s *stores) lastGood(rec *Recovery, log *slog.Logger) (*goodState, error) {
	g, damaged, err := s.loadSnapshot(rec.OldDir, log)
	if err != nil {
		return nil, err
	}
	whole := len(damaged) == 0 && s.logs != nil
	if s.logs != nil {
		cause := g.replay(s.logs.(*logStore), rec)
		if errors.Is(cause, vfs.ErrLocked) {
			return nil, cause // the encryption key is unavailable; the log is not corrupt
		}
		whole = whole && cause == nil
	}
	switch {
	case g.fsm.halted() != nil:
		return nil, g.fsm.halted()
	case len(g.voters.Servers) > 1:
		return nil, ErrHasPeers
	case whole:
		return nil, ErrNothingDamaged
	case g.index == 0 || g.fsm.state().ClusterID == "":
		return nil, fmt.Errorf("cannot recover from %s: there is no intact snapshot, and the start of the Raft log is missing or damaged", rec.OldDir)
	}
	rec.Index = g.index
	return g, nil
}

// replay applies the intact entries after the snapshot and adds the rest to rec.Lost.
func (g *goodState) replay(logs *logStore, rec *Recovery) error {
	good, cause := logs.verify(g.index)
	var l raft.Log
	for i := g.index + 1; i <= good; i++ {
		if err := logs.read(i, &l); err != nil {
			return err
		}
		switch l.Type {
		case raft.LogCommand:
			g.fsm.Apply(&l)
		case raft.LogConfiguration:
			g.voters = raft.DecodeConfiguration(l.Data)
		}
		g.index, g.term = l.Index, l.Term
	}
	if cause == nil {
		return nil
	}
	last, err := logs.LastIndex()
	if err != nil {
		return err
	}
	for i := good + 1; i <= max(last, logs.marked()); i++ {
		lost := LostEntry{Index: i}
		if logs.read(i, &l) == nil {
			if l.Type != raft.LogCommand {
				continue
			}
			lost.Command, lost.Time = describe(l.Data)
		}
		rec.Lost = append(rec.Lost, lost)
	}
	return cause
}

// describe returns the name and timestamp of a command.
func describe(raw []byte) (string, time.Time) {
	cmd := &pb.Command{}
	if proto.Unmarshal(raw, cmd) != nil {
		return "", time.Time{}
	}
	return cmdversion.Kind(cmd), time.UnixMicro(cmd.TimeMicros).UTC()
}

// save writes the state as the only snapshot of a new directory.
func (g *goodState) save(dir string, cipher *crypt.LogCipher, log *slog.Logger) error {
	st, err := openLog(dir, cipher, newLogger(log))
	if err != nil {
		return err
	}
	return errors.Join(g.write(st), st.close())
}

func (g *goodState) write(st *stores) error {
	if err := st.stable.SetUint64([]byte(keyTerm), g.term); err != nil {
		return err
	}
	_, trans := raft.NewInmemTransport("")
	defer trans.Close()
	sink, err := st.snaps.Create(1, g.index, g.term, g.voters, g.index, trans)
	if err != nil {
		return err
	}
	return snapshot{g.fsm.state(), g.fsm}.Persist(sink)
}
