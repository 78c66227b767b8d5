package raft

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/security/crypt"
)

// Survivor is the state read from the data directory of a stopped controller, for recovery from a
// loss of quorum.
type Survivor struct {
	// State is the cluster state read from the directory, or nil if it contains none.
	State *state.State
	// Term is the term of the last log entry.
	Term uint64
	// Time is the time of the last command, or zero if the log has none.
	Time time.Time
}

// ReadSurvivor reads the cluster state from the directory of a stopped node. Like RecoverCluster in
// hashicorp/raft, it applies every intact log entry, committed or not. A follower does not know
// which of its last entries were committed, and any of them may have been acknowledged to a client.
func ReadSurvivor(dir string, cipher *crypt.LogCipher, log *slog.Logger) (survivor Survivor, err error) {
	if !HasState(dir) {
		return Survivor{}, nil
	}
	if _, err := os.Stat(filepath.Join(dir, seedFile)); err == nil {
		return Survivor{}, fmt.Errorf("data directory %s has already been recovered or restored: start the controller to use it", dir)
	}
	s, err := openLog(dir, cipher, newLogger(log))
	if err != nil {
		return Survivor{}, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	g, _, err := s.loadSnapshot(asideDir(dir), log)
	if err != nil {
		return Survivor{}, err
	}
	if err := g.replay(s.logs.(*logStore), &Recovery{}); errors.Is(err, ErrDamaged) {
		newSlog(log).Warn("using only the intact part of the Raft log", "index", g.index, "err", err)
	} else if err != nil {
		return Survivor{}, err
	}
	if err := g.fsm.halted(); err != nil {
		return Survivor{}, err
	}
	survivor = Survivor{State: g.fsm.state(), Term: g.term}
	if survivor.State.ClusterID == "" {
		return Survivor{}, nil
	}
	var entry raft.Log
	if s.logs.GetLog(survivor.State.Index, &entry) == nil {
		_, survivor.Time = describe(entry.Data)
	}
	return survivor, nil
}

// Replace is like Seed, but dir may already contain a Raft log. It moves the existing log and
// snapshots to a new directory and returns its path as aside, or "" if there was nothing to move.
func Replace(dir string, st *state.State, cipher *crypt.LogCipher) (aside string, err error) {
	hadState := HasState(dir)
	// The new state is written first, so that a crash never leaves the directory without a state.
	if err := writeSeed(dir, st, cipher); err != nil || !hadState {
		return "", err
	}
	aside = asideDir(dir)
	return aside, moveAside(dir, aside)
}

// removeOldCluster deletes everything that ties a directory to its previous cluster.
func removeOldCluster(dir string) error {
	for _, name := range []string{logDir, markFile, snapshotDir, catchUpFile, clusterFile} {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}
