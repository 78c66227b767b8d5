package raft

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/security/crypt"
)

// seedFile holds the state from which the next start bootstraps a new cluster.
const seedFile = "seed.state"

// Seed writes st to a directory. The next node opened on it becomes the only voter of a new cluster
// with that state. Seed moves an existing log and its snapshots to a new directory and returns its
// path as aside, or "" if there was nothing to move.
func Seed(dir string, st *state.State, cipher *crypt.LogCipher) (aside string, err error) {
	hadState := HasState(dir)
	// The new state is written first, so that a crash never leaves the directory without a state.
	if err := writeSeed(dir, st, cipher); err != nil || !hadState {
		return "", err
	}
	aside = asideDir(dir)
	return aside, moveAside(dir, aside)
}

func writeSeed(dir string, st *state.State, cipher *crypt.LogCipher) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	path := filepath.Join(dir, seedFile)
	f, err := os.OpenFile(path+".tmp", os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	w, err := cipher.Writer(f)
	if err == nil {
		_, err = st.WriteTo(w)
		err = errors.Join(err, w.Close())
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(path+".tmp", path); err != nil {
		return err
	}
	return syncDir(dir)
}

// bootstrapFromSeed converts the seed file, if any, into a Raft snapshot. It starts over after an
// interrupted attempt.
func bootstrapFromSeed(dir, id, advertise string, cipher *crypt.LogCipher, log *slog.Logger) error {
	path := filepath.Join(dir, seedFile)
	f, err := os.Open(path)
	if dir == "" || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	r, _, err := cipher.Reader(f, info.Size())
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if err := removeOldCluster(dir); err != nil {
		return err
	}
	g := &goodState{fsm: newFSM(log), term: 1}
	if err := g.fsm.Restore(r); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if err := g.fsm.halted(); err != nil {
		return err
	}
	g.index = max(g.fsm.state().Index, 1)
	if err := g.save(dir, voters(nil, id, advertise), cipher, log); err != nil {
		return err
	}
	if err := os.Remove(path); err != nil {
		return err
	}
	// Make the removal durable. If the seed file reappeared after a crash, it would reset the
	// cluster.
	return syncDir(dir)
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

// save writes the state as the only snapshot of a new directory.
func (g *goodState) save(dir string, voters raft.Configuration, cipher *crypt.LogCipher, log *slog.Logger) error {
	st, err := openLog(dir, cipher, newLogger(log))
	if err != nil {
		return err
	}
	return errors.Join(g.write(st, voters), st.close())
}

func (g *goodState) write(st *stores, voters raft.Configuration) error {
	if err := st.stable.SetUint64([]byte(keyTerm), g.term); err != nil {
		return err
	}
	_, trans := raft.NewInmemTransport("")
	defer trans.Close()
	sink, err := st.snaps.Create(1, g.index, g.term, voters, g.index, trans)
	if err != nil {
		return err
	}
	return snapshot{g.fsm.state(), g.fsm}.Persist(sink)
}

// IsCompacted reports whether Commands failed because entries are no longer in the log.
func IsCompacted(err error) bool { return errors.Is(err, raft.ErrLogNotFound) }
