package blockstore

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/segment"
)

const (
	// minRangeBytes is the size from which a block is read by itself. A smaller block is read with
	// its whole object, because a request costs more than the bytes of its neighbors, and because
	// the same server often needs those too.
	minRangeBytes = 256 << 10
	// CacheBytes is the full capacity of a Reader's cache. Prefetched data that nobody has read yet may use half of it.
	CacheBytes = 64 << 20
	// readAhead is the number of blocks that Prefetch considers.
	readAhead = 16
	// cacheTime is how long a download stays cached.
	cacheTime = 30 * time.Second
	// failureTime is how long a failed download counts as a stall without a retry. It exceeds the
	// backoff of the callers.
	failureTime = time.Minute
)

// ErrDamaged is returned if the object of a block is missing from the deep store, or no longer
// holds the block intact.
var ErrDamaged = errors.New("the rows are missing from the deep store or damaged")

// Reader reads blocks from the deep store through a small cache in memory. It is safe for concurrent
// use. Downloads run in the background, so a caller that gives up can collect the result later.
type Reader struct {
	store  objstore.Store
	keys   *keyring.Ring
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu      sync.Mutex // guards the fields below, and the fields size, read and waiters of each fetch
	fetches map[extent]*fetch
	read    []*fetch // the fetches that have been read, which are evicted first, oldest first
	// cached is the total size of fetches, and unread is the part that has not been read.
	cached, unread uint64
	capacity       uint64    // the limit on cached
	running        int       // number of downloads in progress
	stalledSince   time.Time // see Stalled; zero unless a download is running or the last one failed
	failedAt       time.Time // when the last download failed; zero if it got an answer

	finished chan struct{} // closed and replaced whenever a download finishes
}

// extent is a range of an object, or the whole object if bytes is 0.
type extent struct {
	object        string
	offset, bytes uint64
}

func extentOf(at *pb.BlockLocation) extent {
	if at.GetBytes() < minRangeBytes {
		return extent{object: at.GetObject()}
	}
	return extent{at.Object, at.Offset, at.Bytes}
}

// fetch is a running or finished download.
type fetch struct {
	extent
	size    uint64 // a lower bound until the download has finished
	read    bool
	waiters int // the callers that are about to read the result

	done chan struct{} // closed when the fields below are set
	data []byte
	err  error
}

// NewReader returns a Reader, which the caller must close. keys is nil if the cluster does not
// encrypt.
func NewReader(store objstore.Store, keys *keyring.Ring) *Reader {
	r := &Reader{store: store, keys: keys, capacity: CacheBytes, fetches: map[extent]*fetch{}, finished: make(chan struct{})}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r
}

// Close cancels the running downloads and waits for them.
func (r *Reader) Close() {
	r.cancel()
	r.wg.Wait()
}

// Read returns the rows of a block, as rowblock encodes them. The caller must not modify them. After
// an error other than ErrDamaged, a retry may succeed.
func (r *Reader) Read(ctx context.Context, b *pb.WriteBlock) ([]byte, error) {
	if len(b.Data) > 0 {
		return b.Data, nil
	}
	stored, err := r.readStored(ctx, b.Location)
	// Only encryption changes the size of a block.
	if err != nil || uint64(len(stored)) == b.Bytes {
		return stored, err
	}
	return crypt.DecryptMessage(ctx, r.keys, stored, []byte(b.Id))
}

// Check is like Read but only verifies the block's checksum, for which it needs no table key.
func (r *Reader) Check(ctx context.Context, b *pb.WriteBlock) (err error) {
	if len(b.Data) == 0 {
		_, err = r.readStored(ctx, b.Location)
	}
	return err
}

// Prefetch starts to download the first few of the blocks that the caller is about to read, as far
// as the cache has room.
func (r *Reader) Prefetch(blocks iter.Seq[*pb.WriteBlock]) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := 0
	for b := range blocks {
		if n++; n > readAhead || r.unread >= r.capacity/2 {
			return
		}
		if isValid(b.Location) {
			r.start(b.Location)
		}
	}
}

// Stalled returns for how long the Reader has tried to download without getting an answer from the
// deep store. A request that hangs takes much longer to fail than a query wants to wait.
func (r *Reader) Stalled() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.forgetFailure(); r.stalledSince.IsZero() {
		return 0
	}
	return time.Since(r.stalledSince)
}

// Unavailable reports whether the last download failed, or the deep store has been silent for a second.
func (r *Reader) Unavailable() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forgetFailure()
	return !r.failedAt.IsZero() || !r.stalledSince.IsZero() && time.Since(r.stalledSince) >= time.Second
}

// forgetFailure ends a stall whose download nobody retries, such as one for a dropped table. The
// caller holds mu.
func (r *Reader) forgetFailure() {
	if r.running == 0 && time.Since(r.failedAt) > failureTime {
		r.stalledSince, r.failedAt = time.Time{}, time.Time{}
	}
}

// isValid rejects the locations that only a forged or damaged cluster state can have.
func isValid(at *pb.BlockLocation) bool { return at.GetBytes() > 0 && at.Bytes <= maxStoredBytes }

func (r *Reader) readStored(ctx context.Context, at *pb.BlockLocation) ([]byte, error) {
	if !isValid(at) {
		return nil, fmt.Errorf("%w: the block has no valid location", ErrDamaged)
	}
	f, err := r.join(ctx, at)
	if err != nil {
		return nil, err
	}
	defer r.leave(f)
	if err := await(ctx, f.done); err != nil {
		return nil, err
	}
	stored, err := f.block(at)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err != nil:
		r.evict(f)
	case !f.read && r.fetches[f.extent] == f:
		f.read, r.read = true, append(r.read, f)
		r.unread -= f.size
		r.shrink()
	}
	return stored, err
}

// join returns the download that includes a block. The caller must call leave.
//
// A caller accounts for the memory of a large block only until it gives up, but the download continues. Before join starts
// another large download, it therefore discards the unclaimed ones that exceed the cache, and waits if they are still running.
func (r *Reader) join(ctx context.Context, at *pb.BlockLocation) (*fetch, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for e := extentOf(at); e.bytes > 0 && r.fetches[e] == nil; {
		excess := r.excessFetch()
		if excess == nil {
			break
		}
		if excess.finished() {
			r.evict(excess)
			continue
		}
		finished := r.finished // any download can make room, and excess may hang
		r.mu.Unlock()
		err := await(ctx, finished)
		r.mu.Lock()
		if err != nil {
			return nil, err
		}
	}
	f := r.start(at)
	f.waiters++
	return f, nil
}

func (r *Reader) leave(f *fetch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f.waiters--
}

// excessFetch returns a download that nobody has read or waits for, preferably a finished one. It returns nil
// if all such downloads fit in the cache. The caller holds mu.
func (r *Reader) excessFetch() (excess *fetch) {
	if r.unread <= r.capacity {
		return nil
	}
	var unclaimed uint64
	for _, f := range r.fetches {
		if f.read || f.waiters > 0 {
			continue
		}
		if unclaimed += f.size; excess == nil || f.finished() {
			excess = f
		}
	}
	if unclaimed <= r.capacity {
		return nil
	}
	return excess
}

// SetCapacity changes the capacity of the cache, in bytes.
func (r *Reader) SetCapacity(bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.capacity = uint64(bytes)
	r.shrink()
}

// shrink evicts already read downloads, oldest first, until the cache fits. It keeps the newest one. The caller holds mu.
func (r *Reader) shrink() {
	for r.cached > r.capacity && len(r.read) > 1 {
		r.evict(r.read[0])
	}
}

// block returns the verified bytes of a block within a finished download.
func (f *fetch) block(at *pb.BlockLocation) ([]byte, error) {
	switch {
	case errors.Is(f.err, objstore.ErrNotFound), errors.Is(f.err, objstore.ErrRange), errors.Is(f.err, segment.ErrCorrupt):
		return nil, fmt.Errorf("%w: %w", ErrDamaged, f.err)
	case f.err != nil:
		return nil, f.err
	}
	stored := f.data[min(at.Offset-f.offset, uint64(len(f.data))):]
	if uint64(len(stored)) < at.Bytes || crc32c.Sum(stored[:at.Bytes]) != at.Crc {
		return nil, fmt.Errorf("%w: %s has no intact block at offset %d", ErrDamaged, at.Object, at.Offset)
	}
	return stored[:at.Bytes:at.Bytes], nil
}

// start returns the download that includes a block, and starts it if necessary. The caller holds mu.
func (r *Reader) start(at *pb.BlockLocation) *fetch {
	e := extentOf(at)
	if f := r.fetches[e]; f != nil {
		return f
	}
	f := &fetch{extent: e, done: make(chan struct{})}
	r.fetches[e] = f
	r.forgetFailure()
	if r.running++; r.stalledSince.IsZero() {
		r.stalledSince = time.Now()
	}
	r.resize(f, at.Offset+at.Bytes-e.offset)
	safego.Go(&r.wg, func() (err error) {
		if e.bytes == 0 {
			f.data, err = download(r.ctx, r.store, e.object)
			return err
		}
		f.data = make([]byte, e.bytes)
		return r.store.GetRange(r.ctx, e.object, int64(e.offset), f.data)
	}, func(err error) { r.finish(f, err) })
	return f
}

func (r *Reader) finish(f *fetch, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f.err = err
	close(f.done)
	close(r.finished)
	r.finished = make(chan struct{})
	r.failedAt = time.Now()
	if r.running--; err == nil || errors.Is(err, objstore.ErrNotFound) {
		r.failedAt = time.Time{}
		if r.stalledSince = (time.Time{}); r.running > 0 {
			r.stalledSince = time.Now()
		}
	}
	if r.resize(f, uint64(cap(f.data))); err != nil {
		r.evict(f)
		return
	}
	// The timer refers to the download by its extent, so that it does not keep evicted data alive.
	e := f.extent
	time.AfterFunc(cacheTime, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if f := r.fetches[e]; f != nil && f.finished() {
			r.evict(f)
		}
	})
}

func await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (f *fetch) finished() bool {
	select {
	case <-f.done:
		return true
	default:
		return false
	}
}

// resize changes the size of a download that has not been read yet. The caller holds mu.
func (r *Reader) resize(f *fetch, size uint64) {
	r.cached, r.unread, f.size = r.cached-f.size+size, r.unread-f.size+size, size
}

// evict removes a finished download from the cache, if it is still there. The caller holds mu.
func (r *Reader) evict(f *fetch) {
	if r.fetches[f.extent] != f {
		return
	}
	delete(r.fetches, f.extent)
	if r.cached -= f.size; f.read {
		i := slices.Index(r.read, f)
		r.read = slices.Delete(r.read, i, i+1)
	} else {
		r.unread -= f.size
	}
}
