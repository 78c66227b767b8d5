package archive

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/recordio"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// ErrCompacted is returned by a Log that no longer has the requested commands.
var ErrCompacted = errors.New("the requested entries are no longer in the Raft log")

// Log is the Writer's view of the Raft log.
type Log interface {
	// Commands visits the commands in (after, to] in order.
	Commands(after, to uint64, f func(index uint64, command []byte) error) error
	// Position describes the entry at an index. It returns the zero Position if the log ends before
	// the index, and only the index if the entry has been compacted.
	Position(index uint64) Position
}

// The writer archives a new snapshot when the journals written since the previous snapshot are
// larger in total than both that snapshot and minJournalBytes, when their number reaches maxJournals,
// or when they span more than maxChainSpan. Prune deletes only whole chains, so without the last rule a
// quiet cluster would keep its journals, and the rows in them, for months after the restore window.
const (
	minJournalBytes = 1 << 20
	maxJournals     = 500
	maxChainSpan    = 24 * time.Hour
)

// maxIdleEntries is the number of log entries that may wait for the next write (see IsIdle), which is
// about three days' worth. Raft keeps more entries than that when it compacts its log.
const maxIdleEntries = 4096

// maxPruned limits the objects that one call of Prune deletes, so that it delays the next write little.
const maxPruned = 1000

// maxRequests limits the concurrent requests for many objects.
const maxRequests = 32

// Writer keeps the archive of one cluster up to date, and repairs it. It runs on the leader and is
// not safe for concurrent use.
//
// INVARIANT: the Writer adds a journal only to an intact chain that ends in an entry of its own log.
type Writer struct {
	store   objstore.Store
	cluster string
	log     Log
	seal    func(string) string
	open    func(string) string
	fs      vfs.FS
	dir     string // directory for temporary files

	objects timeline // as of the last scrub, with the Writer's own changes since
	head    *object  // the latest archived state; nil if there is none
	// chain restores head. It is empty if the next object must be a snapshot.
	chain []*object
	// secretChecked is false if another writer may have used a different cluster secret for chain.
	secretChecked bool
	// idleUntil is the log index up to which IsIdle has found nothing that must be archived.
	idleUntil uint64

	scrubbed time.Time // when the last successful scrub began
	listed   time.Time // when a scrub last listed all objects
	damage   error     // why head cannot be restored; nil if it can
	foreign  *object   // an object of another history that the last scrub found
	// verified holds the objstore.Info.Version of the objects that were read since verifiedSince, by
	// hash.
	verified      map[string]string
	verifiedSince time.Time
}

// NewWriter returns the writer that archives a cluster's log.
func NewWriter(store objstore.Store, cluster string, log Log, clusterSecret string, fs vfs.FS, dir string) *Writer {
	seal, open := Seal(clusterSecret)
	return &Writer{store: store, cluster: cluster, log: log, seal: seal, open: open, fs: fs, dir: dir}
}

// Reached returns the last archived log index, or 0 if it is unknown or cannot be restored.
func (w *Writer) Reached() uint64 { return w.restorable().Index }

// Time returns the recovery point of the archive: all commits acknowledged before that time are
// archived. It returns zero if the time is unknown.
func (w *Writer) Time() time.Time { return w.restorable().Time }

func (w *Writer) restorable() Position {
	if w.head == nil || w.damage != nil {
		return Position{}
	}
	return w.head.Position
}

// Write updates the archive to the given state, after a Scrub. It makes no other request if the
// archive is intact and up to date. Write may be retried after an error.
func (w *Writer) Write(ctx context.Context, st *state.State) error {
	if err := w.Scrub(ctx); err != nil {
		return err
	}
	switch {
	case w.head != nil && st.Index < w.head.Index: // another controller has archived a later state
		return w.damage
	case w.head != nil && st.Index == w.head.Index && len(w.chain) > 0:
		return nil
	case len(w.chain) == 0:
		return w.snapshot(ctx, st)
	}
	// A journal precedes even a snapshot, so that a restore can reach the states in between.
	w.secretChecked = w.secretChecked || w.usesCurrentSecret(ctx, w.chain[0], st)
	due, err := w.snapshotDue(), w.journal(ctx, st)
	switch {
	case err != nil && !errors.Is(err, ErrCompacted):
		return err
	case err != nil || !w.secretChecked:
		w.chain = nil
	case !due:
		return nil
	}
	return w.snapshot(ctx, st)
}

// IsIdle reports whether the archive is intact and lacks nothing of st but reports of storage usage.
// The leader appends those every minute, even to the log of an idle cluster. They can wait for the
// next Write, because no row and no file depends on them.
func (w *Writer) IsIdle(st *state.State) bool {
	if len(w.chain) == 0 || st.Index < w.head.Index || st.Index-w.head.Index > maxIdleEntries {
		return false
	}
	err := w.log.Commands(max(w.head.Index, w.idleUntil), st.Index, func(_ uint64, raw []byte) error {
		if cmd := (&pb.Command{}); proto.Unmarshal(raw, cmd) != nil || cmd.GetRecordUsage().GetSource() != state.StorageUsageSource {
			return errNotIdle
		}
		return nil
	})
	if err == nil {
		w.idleUntil = st.Index
	}
	return err == nil
}

var errNotIdle = errors.New("the log has commands that must be archived")

func (w *Writer) snapshotDue() bool {
	if len(w.chain) > maxJournals || w.head.Time.Sub(w.chain[0].Time) > maxChainSpan {
		return true
	}
	var journalBytes int64
	for _, o := range w.chain[1:] {
		journalBytes += o.bytes
	}
	return journalBytes > max(w.chain[0].bytes, minJournalBytes)
}

// usesCurrentSecret reports whether a snapshot and its journals are known to need no cluster secret
// other than the writer's. A restore takes only one secret, so the writer must not leave them as
// the latest state otherwise. current is the state that is about to be archived.
//
// Every writer makes this check, so journals have the same secret as their snapshot and need not be
// read. A snapshot without credentials does not reveal its secret, and passes only if current has
// no credentials either.
func (w *Writer) usesCurrentSecret(ctx context.Context, snapshot *object, current *state.State) bool {
	var sealed []string
	err := snapshot.get(ctx, w.store, func(r io.Reader) error {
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

func (w *Writer) journal(ctx context.Context, st *state.State) error {
	after := w.head.Index
	err := w.add(ctx, st.Index, false, func(out io.Writer) error {
		j := recordio.NewJournalWriter(out, w.cluster, after, st.Index)
		err := w.log.Commands(after, st.Index, func(index uint64, raw []byte) error {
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
	w.chain = append(w.chain, w.head)
	return nil
}

func (w *Writer) snapshot(ctx context.Context, st *state.State) error {
	err := w.add(ctx, st.Index, true, func(out io.Writer) error {
		_, err := st.WithSecrets(w.seal).WriteTo(out)
		return err
	})
	if err != nil {
		return err
	}
	w.chain, w.secretChecked, w.damage = []*object{w.head}, true, nil
	return nil
}

// add uploads a child of the head, and makes it the head.
func (w *Writer) add(ctx context.Context, index uint64, snapshot bool, write func(io.Writer) error) error {
	o := &object{Position: w.log.Position(index), cluster: w.cluster, snapshot: snapshot, parent: noParent}
	if w.head != nil {
		o.parent = w.head.hash
		if o.Time.IsZero() {
			o.Term, o.Time = 0, w.head.Time
		}
	}
	if err := w.upload(ctx, o, write); err != nil {
		return err
	}
	w.head, w.objects[o.hash] = o, o
	return nil
}

// upload stores an object, and sets its size and hash. It is safe for concurrent use.
func (w *Writer) upload(ctx context.Context, o *object, write func(io.Writer) error) error {
	path := filepath.Join(w.dir, "state-"+rand.Text())
	f, err := w.fs.Create(path)
	if err != nil {
		return err
	}
	defer w.fs.Remove(path)
	defer f.Close()
	return o.put(ctx, w.store, f, write)
}

// Prune deletes objects that a restore needs neither for the states since start nor as a fallback
// for the newest snapshot. It makes no request if there are none. After a failure, the remaining objects
// wait for the next full listing, so that a store that refuses deletions does not delay every write.
func (w *Writer) Prune(ctx context.Context, start time.Time) error {
	base := w.objects.newestSnapshot(func(o *object) bool { return o.exact() && !o.Time.After(start) })
	if base == nil || len(w.chain) == 0 || w.foreign != nil {
		return nil
	}
	oldest := min(base.Index, w.objects.fallbackIndex(), w.chain[0].Index)
	var unneeded []*object
	for _, o := range w.objects {
		// Keep every snapshot at the oldest index, because any of them may be the parent of a journal.
		if len(unneeded) < maxPruned && (o.Index < oldest || o.Index == oldest && !o.snapshot) {
			unneeded = append(unneeded, o)
			delete(w.objects, o.hash)
		}
	}
	return w.delete(ctx, unneeded)
}

// delete deletes objects from the store. It is safe for concurrent use.
func (w *Writer) delete(ctx context.Context, objects []*object) error {
	g, ctx := safego.NewGroup(ctx)
	g.SetLimit(maxRequests)
	for _, o := range objects {
		g.Start(func() error { return w.store.Delete(ctx, o.key()) })
	}
	return g.Wait()
}
