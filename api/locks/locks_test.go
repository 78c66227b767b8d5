package locks

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// cluster runs the controllers' state machine for several brokers.
type cluster struct {
	t  *testing.T
	mu sync.Mutex
	st *state.State
	// logBytes is the size of all commands.
	logBytes int
}

type broker struct {
	*Manager
	partitioned atomic.Bool
	// dropResponse makes the next command succeed without the broker learning of it.
	dropResponse atomic.Bool
}

func (c *cluster) newBroker(instance string) *broker {
	b := &broker{}
	b.Manager = NewManager(Config{
		Instance:   instance,
		AwaitIndex: func(context.Context, uint64) error { return nil },
		Propose: func(_ context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
			if b.partitioned.Load() {
				return nil, api.ErrUnavailable
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			cmd.TimeMicros = time.Now().UnixMicro()
			c.logBytes += proto.Size(cmd)
			var res *state.Result
			c.st, res = c.st.Apply(c.st.Index+1, cmd)
			if b.dropResponse.Swap(false) {
				return nil, api.ErrUnavailable
			}
			return &pb.ApplyResponse{Index: res.Index, Result: res.Response}, res.Err()
		},
	})
	c.t.Cleanup(b.Close)
	return b
}

// reload serializes the state and reads it back, as when a new Raft leader starts from a snapshot.
func (c *cluster) reload() {
	c.mu.Lock()
	defer c.mu.Unlock()
	var buf bytes.Buffer
	_, err := c.st.WriteTo(&buf)
	if err == nil {
		c.st, err = state.Read(&buf)
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

func (b *broker) newSession() *Holder { return b.NewHolder("guest", func() {}) }

func tryLock(t *testing.T, h *Holder, key int64, want bool) {
	t.Helper()
	if got, err := h.LockAdvisory(t.Context(), Advisory{Key: key}, false, nil); got != want || err != nil {
		t.Fatalf("try lock %d: %v, %v; want %v", key, got, err, want)
	}
}

// advance moves the virtual clock.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestLocksSurviveFailover(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := &cluster{t: t, st: state.New()}
		one, two := c.newBroker("one"), c.newBroker("two")
		a, b := one.NewHolder("guest", func() { t.Error("the session was terminated") }), two.newSession()
		tryLock(t, a, 1, true)
		tryLock(t, b, 1, false)
		one.partitioned.Store(true)
		advance(8 * time.Second)
		c.reload()
		tryLock(t, b, 1, false)
		one.partitioned.Store(false)
		advance(2 * api.LockLeaseTime)
		tryLock(t, b, 1, false)
		a.Close()
		tryLock(t, b, 1, true)
	})
}

func TestHolderIsTerminatedBeforeItsLeaseExpires(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := &cluster{t: t, st: state.New()}
		one, two := c.newBroker("one"), c.newBroker("two")
		var terminated atomic.Bool
		a := one.NewHolder("guest", func() { terminated.Store(true) })
		tryLock(t, a, 1, true)
		one.partitioned.Store(true)
		if _, err := two.newSession().LockAdvisory(t.Context(), Advisory{Key: 1}, false, &Wait{}); err != nil {
			t.Fatal(err)
		}
		if !terminated.Load() || !errors.Is(a.Check(), ErrLost) {
			t.Errorf("old holder: terminated %v, check %v", terminated.Load(), a.Check())
		}
		one.partitioned.Store(false)
		tryLock(t, one.newSession(), 2, true)
	})
}

func TestRestartReleasesLocks(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := &cluster{t: t, st: state.New()}
		old := c.newBroker("one")
		tryLock(t, old.newSession(), 1, true)
		old.partitioned.Store(true)
		advance(time.Second)
		tryLock(t, c.newBroker("one").newSession(), 1, true)
	})
}

func TestFailedCommandsLeakNoLocks(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := &cluster{t: t, st: state.New()}
		one, two := c.newBroker("one"), c.newBroker("two")
		a, b := one.newSession(), two.newSession()
		one.dropResponse.Store(true)
		if _, err := a.LockAdvisory(t.Context(), Advisory{Key: 1}, false, nil); sqlerr.Code(err) != sqlerr.CannotConnectNow {
			t.Fatalf("lost response: %v", err)
		}
		tryLock(t, b, 1, true)

		tryLock(t, a, 2, true)
		tryLock(t, a, 3, true)
		// A release that fails during a network partition must still take effect later, whether the
		// session holds another lock (key 2) or not (key 3).
		for _, key := range []int64{2, 3} {
			one.partitioned.Store(true)
			a.Unlock(Advisory{Key: key})
			one.partitioned.Store(false)
			advance(2 * renewInterval)
			tryLock(t, b, key, true)
		}
	})
}

func TestWaiting(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := &cluster{t: t, st: state.New()}
		a, b := c.newBroker("one").newSession(), c.newBroker("two").newSession()
		lock := func(h *Holder, key int64, timeout time.Duration) error {
			_, err := h.LockAdvisory(t.Context(), Advisory{Key: key}, false, &Wait{Timeout: timeout})
			return err
		}
		tryLock(t, a, 1, true)
		tryLock(t, b, 2, true)
		if err := lock(b, 1, time.Second); sqlerr.Code(err) != NotAvailable {
			t.Fatalf("timeout: %v", err)
		}
		done := make(chan error)
		go func() { done <- lock(a, 2, 0) }() // no deadlock, because b has stopped waiting
		synctest.Wait()
		if err := lock(b, 1, 0); sqlerr.Code(err) != deadlockDetected {
			t.Errorf("deadlock: %v", err)
		}
		b.UnlockAll()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestCommandsCarryOnlyTheChange(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const n = 500
		c := &cluster{t: t, st: state.New()}
		one := c.newBroker("one")
		a, b := one.newSession(), one.newSession()
		for key := range int64(n) {
			tryLock(t, a, key, true)
		}
		for _, key := range []int64{1, n} { // the session also holds key 1
			if _, err := a.LockAdvisory(t.Context(), Advisory{Key: key}, true, nil); err != nil {
				t.Fatal(err)
			}
		}
		for key := range int64(n - 1) {
			a.Unlock(Advisory{Key: key})
		}
		if c.logBytes > 2*n*200 {
			t.Errorf("%d commands have %d bytes", 2*n, c.logBytes)
		}
		for key, free := range map[int64]bool{0: true, 1: false, n - 2: true, n - 1: false, n: false} {
			tryLock(t, b, key, free)
		}
		a.EndTransaction()
		for key, free := range map[int64]bool{1: true, n - 1: false, n: true} {
			tryLock(t, b, key, free)
		}
	})
}

func TestLimitsOfAUser(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		one := (&cluster{t: t, st: state.New()}).newBroker("one")
		a, other := one.newSession(), one.NewHolder("customer", func() {})
		one.limiter.Charge("guest", 9<<20)
		start := time.Now()
		if tryLock(t, other, 1, true); time.Since(start) > 0 {
			t.Error("another user has waited")
		}
		if tryLock(t, a, 2, true); time.Since(start) == 0 {
			t.Error("the user has not waited")
		}

		a.listed.Store(&lockList{held: make([]*pb.Lock, maxLocksPerUser)})
		if _, err := one.newSession().LockAdvisory(t.Context(), Advisory{Key: 3}, false, nil); sqlerr.Code(err) != sqlerr.ConfigLimitExceeded {
			t.Errorf("got %v, want SQLSTATE 53400", err)
		}
		tryLock(t, other, 3, true)
	})
}

func TestTableLocksOfAUserAreLimited(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		one := (&cluster{t: t, st: state.New()}).newBroker("one")
		tables := make([]Table, maxLocksPerUser/2)
		for i := range tables {
			tables[i] = Table{ID: uint32(i + 1), Mode: clusterstate.AccessShare}
		}
		lock := func(h *Holder, tables []Table, wait *Wait, want string) {
			t.Helper()
			if _, err := h.LockTables(t.Context(), tables, wait); (err != nil || want != "") && sqlerr.Code(err) != want {
				t.Errorf("got %v, want SQLSTATE %q", err, want)
			}
		}
		other, last := one.NewHolder("customer", func() {}), tables[len(tables)-1].ID
		lock(one.newSession(), tables, nil, "")
		lock(other, []Table{{ID: last + 1, Mode: clusterstate.AccessExclusive}}, nil, "")

		// A request counts while it waits, or many concurrent ones could all pass the check.
		var waiter sync.WaitGroup
		waiter.Go(func() {
			lock(one.newSession(), append(tables[1:], Table{ID: last + 1, Mode: clusterstate.AccessShare}), &Wait{Timeout: time.Second}, NotAvailable)
		})
		synctest.Wait()
		lock(one.newSession(), tables[:1], nil, sqlerr.ConfigLimitExceeded)
		lock(other, tables[:1], nil, "")
		waiter.Wait()
		lock(one.newSession(), tables, nil, "")
		lock(one.newSession(), tables[:1], nil, sqlerr.ConfigLimitExceeded)
	})
}

func TestRepeatedTableIsLockedOnce(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		h := (&cluster{t: t, st: state.New()}).newBroker("one").newSession()
		tables := slices.Repeat([]Table{{ID: 1, Mode: clusterstate.AccessShare}, {ID: 2, Mode: clusterstate.AccessShare}}, 100)
		if _, err := h.LockTables(t.Context(), tables, nil); err != nil || h.Count() != 2 {
			t.Errorf("the session holds %d locks, want 2: %v", h.Count(), err)
		}
	})
}

// grantAll makes the broker's requests succeed, for tests that lock rows without having segments.
func (b *broker) grantAll() {
	propose := b.cfg.Propose
	b.cfg.Propose = func(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
		if s := cmd.GetUpdateLocks().GetSession(); s != nil {
			s.Requested = nil
		}
		return propose(ctx, cmd)
	}
}

func TestOnlyOneSessionOfAUserLocksAnyNumberOfSegments(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		one := (&cluster{t: t, st: state.New()}).newBroker("one")
		one.grantAll()
		expect := func(h *Holder, segments int, fits bool) {
			t.Helper()
			rows := make([]Rows, segments)
			for i := range rows {
				rows[i] = Rows{Table: 1, Segment: strconv.Itoa(i), Numbers: roaring.BitmapOf(1)}
			}
			if granted, err := h.LockRows(t.Context(), rows, nil); granted != fits || !fits && sqlerr.Code(err) != sqlerr.ConfigLimitExceeded {
				t.Errorf("%d segments: got %v and the error %v, want %v", segments, granted, err, fits)
			}
		}
		expect(one.newSession(), maxLocksPerUser+1, true)
		expect(one.newSession(), maxLocksPerUser/2, true)
		expect(one.newSession(), maxLocksPerUser/2, true)
		expect(one.newSession(), 1, false)
		expect(one.NewHolder("customer", func() {}), 1, true)
	})
}

func TestRowLocksOfAUserAreLimited(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		one := (&cluster{t: t, st: state.New()}).newBroker("one")
		one.grantAll()
		rows := roaring.New()
		for i := range uint32(2_500_000) {
			rows.Add(16 * i) // 5 MB
		}
		expect := func(h *Holder, fits bool) {
			t.Helper()
			granted, err := h.LockRows(t.Context(), []Rows{{Table: 1, Segment: "s", Numbers: rows.Clone()}}, nil)
			if granted != fits || !fits && sqlerr.Code(err) != sqlerr.ConfigLimitExceeded {
				t.Errorf("got %v and the error %v, want %v", granted, err, fits)
			}
		}
		a, b, c, other := one.newSession(), one.newSession(), one.newSession(), one.NewHolder("customer", func() {})
		expect(a, true)
		expect(a, true) // the same rows count once
		expect(b, true)
		expect(c, false)
		expect(other, true)
		a.EndTransaction()
		b.Close()
		other.Close()
		if used := one.rowBytes.Used(); used != 0 {
			t.Errorf("%d bytes are still in use", used)
		}
	})
}

func TestLargeRowLocksAreThrottled(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := &cluster{t: t, st: state.New()}
		one := c.newBroker("one")
		var inFlight atomic.Int32
		propose := one.cfg.Propose
		one.cfg.Propose = func(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
			if proto.Size(cmd) > 100_000 {
				if n := inFlight.Add(1); n > 2 { // each takes half of the user's slots
					t.Errorf("%d large commands are in flight", n)
				}
				defer inFlight.Add(-1)
				time.Sleep(time.Millisecond)
			}
			return propose(ctx, cmd)
		}
		if _, err := one.newSession().LockTables(t.Context(), []Table{{ID: 1, Mode: clusterstate.Exclusive}}, nil); err != nil {
			t.Fatal(err)
		}
		rows := roaring.New()
		for i := range uint32(100_000) {
			rows.Add(16 * i)
		}
		var wg sync.WaitGroup
		start, sessions := time.Now(), 12
		for range sessions {
			wanted := []Rows{{Table: 1, Segment: "s", Numbers: rows.Clone()}}
			wg.Go(func() {
				if _, err := one.newSession().LockRows(t.Context(), wanted, &Wait{Timeout: 5 * time.Second}); sqlerr.Code(err) != NotAvailable {
					t.Errorf("got %v, want a lock timeout", err)
				}
			})
		}
		wg.Wait()
		c.mu.Lock()
		defer c.mu.Unlock()
		if allowed := 9<<20 + sessions<<18 + int(time.Since(start).Seconds())<<19; c.logBytes > allowed {
			t.Errorf("the commands have %d bytes, want at most %d", c.logBytes, allowed)
		}
	})
}

func TestLockTimeoutCoversThrottledRetries(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		one := (&cluster{t: t, st: state.New()}).newBroker("one")
		if _, err := one.newSession().LockTables(t.Context(), []Table{{ID: 1, Mode: clusterstate.Exclusive}}, nil); err != nil {
			t.Fatal(err)
		}
		rows := roaring.New()
		for i := range uint32(100_000) {
			rows.Add(16 * i)
		}
		one.limiter.Charge("guest", 32<<20)
		start := time.Now()
		_, err := one.newSession().LockRows(t.Context(), []Rows{{Table: 1, Segment: "s", Numbers: rows}}, &Wait{Timeout: time.Second})
		if took := time.Since(start); sqlerr.Code(err) != NotAvailable || took != time.Second {
			t.Errorf("got %v after %v, want a lock timeout after 1s", err, took)
		}
	})
}

func TestStatusIsComputedOnce(t *testing.T) {
	var h Holder
	h.listed.Store(&lockList{held: []*pb.Lock{{Key: 1}, {Key: 2}}})
	if first, second := h.Status(), h.Status(); len(first) != 2 || &first[0] != &second[0] {
		t.Errorf("got the separate lists %v and %v", first, second)
	}
}

func TestRequestsForAdvisoryLocksTakeTurns(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		one := (&cluster{t: t, st: state.New()}).newBroker("one")
		var inFlight atomic.Int32
		propose := one.cfg.Propose
		one.cfg.Propose = func(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
			if n := inFlight.Add(1); n == slotsPerUser+1 {
				t.Errorf("more than %d requests are in flight", slotsPerUser)
			}
			defer inFlight.Add(-1)
			time.Sleep(time.Millisecond)
			return propose(ctx, cmd)
		}
		var wg sync.WaitGroup
		for key := range int64(2 * slotsPerUser) {
			wg.Go(func() { tryLock(t, one.newSession(), key, true) })
		}
		wg.Wait()
	})
}
