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
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/security/crypt"
)

// Survivor is what a restore can read from the data directory of a stopped controller.
type Survivor struct {
	// Cluster is the ID of the directory's cluster, or "" if it is unknown.
	Cluster string
	// State is the last intact cluster state, or nil if the directory contains none.
	State *state.State
	// Term is the term of the last intact log entry.
	Term uint64
	// Time is the time of the last intact command, or zero if the log has none.
	Time time.Time
	// Lost lists the entries from the first damaged one to the end of the log.
	Lost []LostEntry
}

// LostEntry is a log entry that is damaged or follows a damaged one.
type LostEntry struct {
	Index uint64
	// Command and Time are zero if the entry is unreadable.
	Command string
	Time    time.Time
}

// ReadSurvivor reads the cluster state from the directory of a stopped node. Like RecoverCluster in
// hashicorp/raft, it applies every intact log entry, committed or not. A follower does not know
// which of its last entries were committed, and any of them may have been acknowledged to a client.
func ReadSurvivor(dir string, cipher *crypt.LogCipher, log *slog.Logger) (survivor Survivor, err error) {
	if !HasState(dir) {
		return Survivor{}, nil
	}
	if _, err := os.Stat(filepath.Join(dir, seedFile)); err == nil {
		return Survivor{}, fmt.Errorf("data directory %s has already been restored: start the controller to use it", dir)
	}
	s, err := openLog(dir, cipher, newLogger(log))
	if errors.Is(err, ErrDamaged) { // the log as a whole cannot be opened
		s, err = openSnapshots(dir, cipher, log)
	}
	if err != nil {
		return Survivor{}, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	g, err := s.loadSnapshot(asideDir(dir), log)
	if err != nil {
		return Survivor{}, err
	}
	if s.logs == nil {
		for i, last := g.index+1, markedIn(dir); i <= last; i++ {
			survivor.Lost = append(survivor.Lost, LostEntry{Index: i})
		}
	} else if err := g.replay(s.logs.(*logStore), &survivor); err != nil && !errors.Is(err, ErrDamaged) {
		return Survivor{}, err
	}
	if err := g.fsm.halted(); err != nil {
		return Survivor{}, err
	}
	st := g.fsm.state()
	if st.ClusterID == "" {
		known, _ := loadMembership(dir) // the cluster stays unknown if this file is damaged too
		survivor.Cluster = known.Cluster
		return survivor, nil
	}
	survivor.Cluster, survivor.State, survivor.Term = st.ClusterID, st, g.term
	var entry raft.Log
	if s.logs != nil && s.logs.GetLog(st.Index, &entry) == nil {
		_, survivor.Time = describe(entry.Data)
	}
	return survivor, nil
}

// ReadEntry is like Node.Entry, but reads the directory of a stopped node. A damaged log has no entries.
func ReadEntry(dir string, cipher *crypt.LogCipher, log *slog.Logger, index uint64) (term uint64, stamped time.Time, err error) {
	s, err := openLog(dir, cipher, newLogger(log))
	if errors.Is(err, ErrDamaged) {
		return 0, time.Time{}, nil
	} else if err != nil {
		return 0, time.Time{}, err
	}
	var entry raft.Log
	if s.logs.GetLog(index, &entry) == nil {
		if term = entry.Term; entry.Type == raft.LogCommand {
			_, stamped = describe(entry.Data)
		}
	}
	return term, stamped, s.close()
}

// openSnapshots opens only the snapshot store in dir.
func openSnapshots(dir string, cipher *crypt.LogCipher, log *slog.Logger) (*stores, error) {
	snaps, err := raft.NewFileSnapshotStoreWithLogger(dir, retainSnapshots, newLogger(log))
	if err != nil {
		return nil, err
	}
	return &stores{snaps: &snapshotStore{SnapshotStore: snaps, dir: filepath.Join(dir, snapshotDir), cipher: cipher}}, nil
}

// goodState is a state that was read from intact snapshots and log entries.
type goodState struct {
	fsm         *fsm
	index, term uint64
}

// loadSnapshot returns the state of the newest intact snapshot, or an empty state if there is none.
// It moves damaged snapshots to the directory aside.
func (s *stores) loadSnapshot(aside string, log *slog.Logger) (*goodState, error) {
	g := &goodState{fsm: newFSM(log)}
	best, _, err := s.snaps.(*snapshotStore).newest(aside)
	if err != nil || best == nil {
		return g, err
	}
	_, r, err := s.snaps.Open(best.ID)
	if err != nil {
		return nil, err
	}
	g.index, g.term = best.Index, best.Term
	return g, g.fsm.Restore(r)
}

// replay applies the intact entries after the snapshot and adds the rest to survivor.Lost.
func (g *goodState) replay(logs *logStore, survivor *Survivor) error {
	good, cause := logs.verify(g.index)
	var l raft.Log
	for i := g.index + 1; i <= good; i++ {
		if err := logs.read(i, &l); err != nil {
			return err
		}
		if l.Type == raft.LogCommand {
			g.fsm.Apply(&l)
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
		survivor.Lost = append(survivor.Lost, lost)
	}
	return cause
}

// describe returns the name and timestamp of a command.
func describe(raw []byte) (string, time.Time) {
	cmd := &pb.Command{}
	if proto.Unmarshal(raw, cmd) != nil {
		return "", time.Time{}
	}
	if cmd.TimeMicros == 0 {
		return cmdversion.Kind(cmd), time.Time{}
	}
	return cmdversion.Kind(cmd), time.UnixMicro(cmd.TimeMicros).UTC()
}
