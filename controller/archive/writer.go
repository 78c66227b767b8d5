package archive

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/recordio"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// ErrCompacted is returned by a Log that no longer has the requested commands.
var ErrCompacted = errors.New("the requested entries are no longer in the Raft log")

// Log is the Writer's view of the Raft log. Commands visits the commands in (after, to] in order.
type Log interface {
	Commands(after, to uint64, f func(index uint64, command []byte) error) error
	// Term returns the Raft term of the entry at an index, or 0 if the log no longer has it.
	Term(index uint64) uint64
}

// The writer archives a new snapshot when the journals written since the previous snapshot are
// larger in total than both that snapshot and minJournalBytes, or when their number reaches
// maxJournals.
const (
	minJournalBytes = 1 << 20
	maxJournals     = 500
)

// retainedSnapshots is the number of snapshots to keep, along with the journals that follow them.
const retainedSnapshots = 2

// Writer keeps the archive of one cluster up to date. It runs on the leader and is not safe for
// concurrent use.
type Writer struct {
	store   objstore.Store
	cluster string
	seal    func(string) string
	open    func(string) string
	fs      vfs.FS
	dir     string // directory for temporary files

	loaded                      bool
	reached                     uint64    // last archived log index
	time                        time.Time // all commits acknowledged before this time are archived
	snapshotBytes, journalBytes int64     // size of the last snapshot, and of the journals since
	count                       int       // number of journal objects written since the last snapshot
	// uncheckedSnapshot is the key of the last snapshot if another writer may have written it with
	// a different cluster secret, and "" otherwise.
	uncheckedSnapshot string
}

// NewWriter returns the writer of a cluster's archive.
func NewWriter(store objstore.Store, cluster, clusterSecret string, fs vfs.FS, dir string) *Writer {
	seal, open := Seal(clusterSecret)
	return &Writer{store: store, cluster: cluster, seal: seal, open: open, fs: fs, dir: dir}
}

// Reached returns the last archived log index.
func (w *Writer) Reached() uint64 { return w.reached }

// Time returns the recovery point of the archive: all commits acknowledged before that time are
// archived. It returns zero if the time is unknown.
func (w *Writer) Time() time.Time { return w.time }

// Open determines the last archived log index, unless it is already known. It returns
// ErrArchiveAhead if the archive is newer than index.
func (w *Writer) Open(ctx context.Context, index uint64) error {
	if w.loaded {
		return nil
	}
	return w.loadPosition(ctx, index)
}

// Write updates the archive to the given state. The parameter at is the state's recovery point (see
// TimeOf), or zero if unknown. Write may be retried after an error.
func (w *Writer) Write(ctx context.Context, st *state.State, at time.Time, log Log) error {
	if err := w.Open(ctx, st.Index); err != nil {
		return err
	}
	if at.Before(w.time) {
		at = w.time
	}
	switch {
	case st.Index <= w.reached:
		return nil
	case w.snapshotBytes == 0, w.count >= maxJournals, w.journalBytes > max(w.snapshotBytes, minJournalBytes):
		return w.snapshot(ctx, st, at, log, retainedSnapshots)
	case w.uncheckedSnapshot != "" && !w.usesCurrentSecret(ctx, w.uncheckedSnapshot, st):
		return w.snapshot(ctx, st, at, log, retainedSnapshots)
	}
	w.uncheckedSnapshot = ""
	err := w.journal(ctx, st, at, log)
	if errors.Is(err, ErrCompacted) {
		return w.snapshot(ctx, st, at, log, retainedSnapshots)
	}
	return err
}

// Wipe writes a snapshot of st and deletes all earlier snapshots and journals.
func (w *Writer) Wipe(ctx context.Context, st *state.State, at time.Time, log Log) error {
	if err := w.loadPosition(ctx, st.Index); err != nil {
		return err
	}
	if at.Before(w.time) {
		at = w.time
	}
	return w.snapshot(ctx, st, at, log, 1)
}

// loadPosition lists the archive to find the last archived index.
func (w *Writer) loadPosition(ctx context.Context, index uint64) error {
	objects, err := list(ctx, w.store, w.cluster)
	if err != nil {
		return err
	}
	if n := len(objects); n > 0 && objects[n-1].to > index {
		return fmt.Errorf("%w (the deep store is at log index %d, this controller at %d): "+
			"this data directory is out of date, or another controller is running on a copy of it",
			ErrArchiveAhead, objects[n-1].to, index)
	}
	links, reached := chain(objects)
	w.reached, w.snapshotBytes, w.journalBytes, w.count = reached, 0, 0, 0
	w.time = timeAt(objects, reached)
	for _, o := range links {
		if o.snapshot {
			w.snapshotBytes, w.uncheckedSnapshot = max(o.bytes, 1), o.key
			continue
		}
		w.journalBytes += o.bytes
		w.count++
	}
	if key := w.store.ClusterKey(); key != "" && len(links) > 0 {
		if info, err := w.store.Head(ctx, links[0].key); err != nil || info.EncryptedBy != key {
			// The archived snapshot may be in plaintext or use an old encryption key. Setting its
			// size to 0 forces a new snapshot, so that a restore reads only objects encrypted with
			// the current cluster key.
			w.snapshotBytes = 0
		}
	}
	w.loaded = true
	return nil
}

// usesCurrentSecret reports whether a snapshot and its journals are known to need no cluster secret
// other than the writer's. A restore takes only one secret, so the writer must not add journals to
// them otherwise. current is the state that is about to be archived.
//
// Every writer makes this check, so journals have the same secret as their snapshot and need not be
// read. A snapshot without credentials does not reveal its secret, and passes only if current has
// no credentials either.
func (w *Writer) usesCurrentSecret(ctx context.Context, key string, current *state.State) bool {
	var sealed []string
	err := get(ctx, w.store, key, func(r io.Reader) error {
		st, err := state.Read(r)
		if err == nil {
			sealed = credentials(st)
		}
		return err
	})
	if err != nil {
		return false
	}
	if len(sealed) == 0 {
		return len(credentials(current)) == 0
	}
	return !slices.ContainsFunc(sealed, func(s string) bool { return Sealed(w.open(s)) })
}

// credentials returns the non-empty stream secrets and password verifiers of st.
func credentials(st *state.State) (out []string) {
	st.WithSecrets(func(s string) string {
		if s != "" {
			out = append(out, s)
		}
		return s
	})
	return out
}

func (w *Writer) journal(ctx context.Context, st *state.State, at time.Time, log Log) error {
	size, err := w.put(ctx, journalKey(w.cluster, w.reached, st.Index, log.Term(st.Index), at), func(out io.Writer) error {
		j := recordio.NewJournalWriter(out, w.cluster, w.reached, st.Index)
		err := log.Commands(w.reached, st.Index, func(index uint64, raw []byte) error {
			cmd := &pb.Command{}
			if err := proto.Unmarshal(raw, cmd); err != nil {
				// Skip an undecodable command. The state machine rejected it too, so it had no
				// effect.
				return nil
			}
			state.MapSecrets(cmd, w.seal)
			return j.Add(index, cmd)
		})
		return errors.Join(err, j.Close())
	})
	if err != nil {
		return err
	}
	w.reached, w.time = st.Index, at
	w.journalBytes += size
	w.count++
	return nil
}

func (w *Writer) snapshot(ctx context.Context, st *state.State, at time.Time, log Log, kept int) error {
	size, err := w.put(ctx, snapshotKey(w.cluster, st.Index, log.Term(st.Index), at), func(out io.Writer) error {
		_, err := st.WithSecrets(w.seal).WriteTo(out)
		return err
	})
	if err != nil {
		return err
	}
	w.reached, w.snapshotBytes, w.journalBytes, w.count = st.Index, size, 0, 0
	w.time, w.uncheckedSnapshot = at, ""
	return w.prune(ctx, kept)
}

// prune deletes the archive objects that are older than the oldest snapshot to be retained.
func (w *Writer) prune(ctx context.Context, kept int) error {
	objects, err := list(ctx, w.store, w.cluster)
	if err != nil {
		return err
	}
	if n := len(objects); n > 0 && objects[n-1].to > w.reached {
		// Another Writer has archived later log entries. Make the next write look up the last
		// archived index again.
		w.loaded = false
	}
	snapshots, keep := 0, uint64(0)
	for i := len(objects) - 1; i >= 0 && snapshots < kept; i-- {
		if objects[i].snapshot {
			snapshots++
			keep = objects[i].to
		}
	}
	for _, o := range objects {
		if o.to < keep || o.to == keep && !o.snapshot {
			err = errors.Join(err, w.store.Delete(ctx, o.key))
		}
	}
	return err
}

func (w *Writer) put(ctx context.Context, key string, write func(io.Writer) error) (int64, error) {
	path := filepath.Join(w.dir, "state-"+rand.Text())
	f, err := w.fs.Create(path)
	if err != nil {
		return 0, err
	}
	defer w.fs.Remove(path)
	defer f.Close()
	return put(ctx, w.store, key, f, write)
}
