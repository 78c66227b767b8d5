package blockstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/security/keyring"
)

const (
	// linger is how long an object that nobody waits for accepts more blocks. It lets the statements
	// of a transaction share one object.
	linger = time.Second
	// renewInterval is how often leases are renewed. Most objects are committed before that and never
	// need a lease in the cluster state.
	renewInterval = clusterstate.UploadLeaseTime / 6
)

// ErrLapsed is the permanent failure of an object that was not uploaded while it had a lease. An
// Uploader that is cut off from the controllers gives up, so that a wipe need not wait for it forever.
var ErrLapsed = errors.New("the upload was abandoned because its lease could not be renewed")

// UploaderConfig configures an Uploader.
type UploaderConfig struct {
	// Store returns the deep store. It is called for each request, and errors are retried.
	Store func(context.Context) (objstore.Store, error)
	// Keys is nil if the cluster does not encrypt.
	Keys *keyring.Ring
	// State returns the process's latest cluster state.
	State func() *clusterview.State
	// Propose sends a lease renewal to the controllers.
	Propose func(context.Context, *pb.Command) (*pb.ApplyResponse, error)
	// Interval is the least time between two objects that are not full. It trades latency for fewer
	// requests.
	Interval time.Duration
	// BufferBytes is the size of the objects not uploaded yet at which Add waits. One full object always fits.
	BufferBytes int64
	// Patience is how long Add and Await wait while no upload succeeds.
	Patience time.Duration
	Log      *slog.Logger
}

// Uploader gathers the blocks of all writers in a process into objects, uploads the objects in the
// background, and renews their leases. It is safe for concurrent use.
//
// A writer holds a block from Add until Release. While any block of an object is held, the Uploader
// retries the object's upload and then keeps its lease alive.
type Uploader struct {
	cfg    UploaderConfig
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu       sync.Mutex         // guards the fields below and those of each upload
	open     *upload            // the object that accepts blocks, or nil
	closedAt time.Time          // when the previous object stopped accepting blocks
	held     map[string]*upload // by block ID
	pending  map[*upload]bool   // the objects whose upload has neither succeeded nor been abandoned
	buffered int                // total size of the objects that are not uploaded yet
	lastErr  error              // outcome of the latest upload attempt; nil while nothing is pending
	uploaded int                // number of objects that have been stored
	progress chan struct{}      // closed and replaced whenever an attempt ends
	renewing bool               // runRenewals is running
	verified string             // the marker that was last found; see CheckMarked
}

// upload is an object and the progress of its upload.
type upload struct {
	object  *Object
	cluster string
	index   uint64 // log index in the key
	created time.Time
	renewed time.Time          // when the lease was last granted or renewed
	held    int                // number of held blocks
	wanted  chan struct{}      // receives a value when somebody waits for the object
	full    chan struct{}      // closed when the object is full
	cancel  context.CancelFunc // abandons the upload
	stored  bool
	err     error // outcome of the latest attempt
}

// NewUploader returns an Uploader that runs until ctx is done or Close is called.
func NewUploader(ctx context.Context, cfg UploaderConfig) *Uploader {
	u := &Uploader{cfg: cfg, held: map[string]*upload{}, pending: map[*upload]bool{}, progress: make(chan struct{})}
	u.ctx, u.cancel = context.WithCancel(ctx)
	return u
}

// Close abandons all uploads and leases.
func (u *Uploader) Close() {
	u.cancel()
	u.wg.Wait()
}

// Add schedules the upload of a block, sets b.Location and holds the block. It does not retain data.
// tableKey is the name of the table's own encryption key, or "". Add waits while too much is
// buffered. After an error, the block is not held.
func (u *Uploader) Add(ctx context.Context, tableKey string, b *pb.WriteBlock, data []byte) error {
	stored, err := Encrypt(ctx, u.cfg.Keys, tableKey, b, data)
	if err != nil {
		return err
	}
	return u.wait(ctx, func() (bool, error) {
		if u.buffered >= max(int(u.cfg.BufferBytes), fullBytes) {
			return false, u.lastErr
		}
		if u.open == nil {
			u.openObject()
		}
		up := u.open
		up.object.Add(b, stored)
		up.held++
		u.held[b.Id] = up
		if u.buffered += HeaderBytes + len(stored); up.object.Full() {
			u.open, u.closedAt = nil, time.Now()
			close(up.full)
		}
		return true, nil
	})
}

// Await returns nil once the given blocks are in the deep store. It ignores inline blocks. All other
// blocks must be held. After an error the uploads continue, so Await may be repeated.
func (u *Uploader) Await(ctx context.Context, blocks []*pb.WriteBlock) error {
	if !slices.ContainsFunc(blocks, isUploaded) {
		return nil
	}
	return u.wait(ctx, func() (done bool, failure error) {
		done = true
		for _, b := range blocks {
			switch up := u.held[b.Id]; {
			case !isUploaded(b):
			case up == nil:
				return true, fmt.Errorf("block %s was released before its commit", b.Id)
			case !up.stored:
				done, failure = false, cmp.Or(failure, up.err)
				select {
				case up.wanted <- struct{}{}:
				default:
				}
			}
		}
		return done, failure
	})
}

func isUploaded(b *pb.WriteBlock) bool { return b.Location != nil }

// wait calls try with mu held, and again after each upload attempt, until try is done. While try is
// not done, it returns the failure that delays it, if any. wait gives up at once if that failure is
// permanent or the deep store is full, and otherwise after Patience.
func (u *Uploader) wait(ctx context.Context, try func() (done bool, failure error)) error {
	patience := time.NewTimer(u.cfg.Patience)
	defer patience.Stop()
	for seen := 0; ; {
		u.mu.Lock()
		done, failure := try()
		progress, uploaded := u.progress, u.uploaded
		u.mu.Unlock()
		switch {
		case done || errors.Is(failure, objstore.ErrRejected) || errors.Is(failure, objstore.ErrFull) || errors.Is(failure, ErrLapsed):
			return failure
		case uploaded > seen && failure == nil:
			patience.Reset(u.cfg.Patience)
		}
		seen = uploaded
		select {
		case <-progress:
		case <-patience.C:
			return cmp.Or(failure, fmt.Errorf("the deep store has not completed an upload for %v", u.cfg.Patience))
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Settled reports whether no object from before a log index can still appear in the deep store.
// index must not be ahead of the process's cluster state.
func (u *Uploader) Settled(index uint64) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	for up := range u.pending {
		if up.index < index {
			return false
		}
	}
	return true
}

// Release ends the hold on blocks that have been committed or will not be. It ignores blocks that
// are not held.
func (u *Uploader) Release(blocks []*pb.WriteBlock) {
	if !slices.ContainsFunc(blocks, isUploaded) {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, b := range blocks {
		u.release(b.Id)
	}
}

// ReleaseAll releases all blocks whose IDs start with prefix.
func (u *Uploader) ReleaseAll(prefix string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for id := range u.held {
		if strings.HasPrefix(id, prefix) {
			u.release(id)
		}
	}
}

func (u *Uploader) release(id string) {
	up := u.held[id]
	if up == nil {
		return
	}
	delete(u.held, id)
	if up.held--; up.held == 0 {
		up.cancel()
		if u.open == up {
			u.open = nil
		}
	}
}

// openObject starts a new object. The caller holds mu.
func (u *Uploader) openObject() {
	st := u.cfg.State()
	ctx, cancel := context.WithCancel(u.ctx)
	up := &upload{
		object: NewObject(st.ClusterID, st.Index), cluster: st.ClusterID, index: st.Index, created: time.Now(), renewed: time.Now(),
		wanted: make(chan struct{}, 1), full: make(chan struct{}), cancel: cancel,
	}
	u.open, u.pending[up] = up, true
	if !u.renewing {
		u.renewing = true
		safego.Daemon(&u.wg, u.runRenewals)
	}
	notBefore := u.closedAt.Add(u.cfg.Interval)
	safego.Daemon(&u.wg, func() {
		u.gather(ctx, up, notBefore)
		u.send(ctx, up)
	})
}

// gather lets an object accept blocks until it is due for upload.
func (u *Uploader) gather(ctx context.Context, up *upload, notBefore time.Time) {
	due := time.NewTimer(linger)
	defer due.Stop()
	for waiting, wanted := true, up.wanted; waiting; {
		select {
		case <-wanted:
			// Writers often become ready together. One that just missed this object would have to wait
			// for a whole interval, so give the others a moment.
			due.Reset(max(time.Until(notBefore), u.cfg.Interval/10))
			wanted = nil
			continue
		case <-due.C:
		case <-up.full:
		case <-ctx.Done():
		}
		waiting = false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.open == up {
		u.open, u.closedAt = nil, time.Now()
	}
}

// send uploads an object, retrying until it succeeds, lapses or ctx is done, and then frees its memory.
func (u *Uploader) send(ctx context.Context, up *upload) {
	backoff := retry.Backoff{Max: time.Second}
	for {
		err := ctx.Err()
		if err == nil {
			err = u.put(ctx, up)
		}
		abandoned := err != nil && ctx.Err() != nil || errors.Is(err, ErrLapsed)
		u.mu.Lock()
		if up.stored, up.err = err == nil, err; !abandoned {
			u.lastErr = err
		}
		if up.stored {
			u.uploaded++
		}
		if up.stored || abandoned {
			u.buffered -= len(up.object.data)
			up.object.data = nil
			if delete(u.pending, up); len(u.pending) == 0 {
				u.lastErr = nil // its cause may be gone by the next upload
			}
		}
		close(u.progress)
		u.progress = make(chan struct{})
		u.mu.Unlock()
		if err == nil || abandoned {
			return
		}
		retry.Sleep(ctx, backoff.Next())
	}
}

func (u *Uploader) put(ctx context.Context, up *upload) error {
	u.mu.Lock()
	lapsed := time.Since(up.renewed) > clusterstate.UploadLeaseTime
	u.mu.Unlock()
	if lapsed {
		return ErrLapsed
	}
	store, err := u.cfg.Store(ctx)
	if err != nil {
		return err
	}
	marker := store.URI(markerKey(up.cluster))
	u.mu.Lock()
	verified := u.verified == marker
	u.mu.Unlock()
	// A bucket stays the same, but a directory can be unmounted at any time.
	if !verified || strings.HasPrefix(marker, "file:") {
		if err := CheckMarked(ctx, store, up.cluster); err != nil {
			return err
		}
		u.mu.Lock()
		u.verified = marker
		u.mu.Unlock()
	}
	return up.object.Put(ctx, store)
}

// runRenewals renews the leases of the objects that have been held for a while. It returns once
// no block is held.
func (u *Uploader) runRenewals() {
	for retry.Sleep(u.ctx, renewInterval) {
		objects := map[string]*upload{}
		u.mu.Lock()
		for _, up := range u.held {
			if time.Since(up.created) >= renewInterval {
				objects[up.object.Key] = up
			}
		}
		idle := len(u.held) == 0
		u.renewing = !idle
		u.mu.Unlock()
		if idle {
			return
		}
		if len(objects) == 0 {
			continue
		}
		ctx, cancel := context.WithTimeout(u.ctx, renewInterval)
		_, err := u.cfg.Propose(ctx, &pb.Command{Body: &pb.Command_RenewUploads{RenewUploads: &pb.RenewUploads{Objects: slices.Sorted(maps.Keys(objects))}}})
		cancel()
		if err == nil {
			u.mu.Lock()
			for _, up := range objects {
				up.renewed = time.Now()
			}
			u.mu.Unlock()
		} else if u.ctx.Err() == nil {
			u.cfg.Log.Warn("could not renew the leases on the rows of open transactions; retrying", "objects", len(objects), "err", err)
		}
	}
}
