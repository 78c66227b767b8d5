package blockcache

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const kB = 1 << 10

// fakeObject is an object with equal-sized pieces and a source that supports fault injection.
type fakeObject struct {
	*Object
	data   []byte
	pieces []*Piece
	// before, unless nil, is called by each request and may fail it.
	before atomic.Pointer[func(context.Context) error]
	flips  atomic.Int32 // number of responses to corrupt
}

// newFakeObject returns an object with n pieces of size bytes, one every step bytes.
func newFakeObject(name string, n, size, step int) *fakeObject {
	f := &fakeObject{data: make([]byte, n*step)}
	rand.NewChaCha8([32]byte{name[0]}).Read(f.data)
	f.Object = &Object{Name: name, Counters: &Counters{}, Read: func(ctx context.Context, off int64, p []byte) error {
		if before := f.before.Load(); before != nil {
			if err := (*before)(ctx); err != nil {
				return err
			}
		}
		copy(p, f.data[off:])
		if f.flips.Load() > 0 && f.flips.Add(-1) >= 0 {
			p[0] ^= 1
		}
		return nil
	}}
	for i := range n {
		f.pieces = append(f.pieces, &Piece{Sum: Sum{int64(i * step), int64(size), crc32c.Sum(f.data[i*step:][:size])}})
	}
	return f
}

func (f *fakeObject) do(before func(context.Context) error) { f.before.Store(&before) }

func asIs(raw []byte) (any, error) { return raw, nil }

// get reads a piece through the cache and verifies its content.
func (f *fakeObject) get(s *Session, p *Piece) error {
	raw := s.Peek(p)
	if raw == nil {
		pin := s.Pin(f.Object, p)
		defer pin.Release()
		var err error
		if raw, err = pin.Open(0, asIs); err != nil {
			return err
		}
	}
	if !bytes.Equal(raw.([]byte), f.data[p.Offset:][:p.Length]) {
		return errors.New("other bytes")
	}
	return nil
}

// scan reads all pieces in order and returns the number of source requests that this caused.
func (f *fakeObject) scan(t *testing.T, c *Cache) int64 {
	t.Helper()
	s := c.Session(context.Background())
	for _, p := range f.pieces {
		if err := f.get(s, p); err != nil {
			t.Fatal(err)
		}
		if st := c.Stats(); st.MemoryBytes > st.MemoryLimit || st.DiskBytes > st.DiskLimit || st.PinnedBytes != 0 {
			t.Fatalf("cache exceeds its limits: %+v", st)
		}
	}
	return s.Requests.Load()
}

func open(t *testing.T, cfg Config) *Cache {
	c := New(cfg)
	t.Cleanup(c.Close)
	return c
}

func TestRequestsAreCoalesced(t *testing.T) {
	f := func(n, size, step int, want int64) {
		t.Helper()
		o, s := newFakeObject("a", n, size, step), open(t, Config{MemoryBytes: 64 << 20}).Session(context.Background())
		rand.Shuffle(n, func(i, j int) { o.pieces[i], o.pieces[j] = o.pieces[j], o.pieces[i] })
		pin := s.Pin(o.Object, append(o.pieces, o.pieces[0])...)
		defer pin.Release()
		for _, p := range o.pieces {
			if err := o.get(s, p); err != nil {
				t.Fatal(err)
			}
		}
		if got := s.Requests.Load(); got != want || o.Counters.Requests.Load() != want || !pin.Ready() {
			t.Errorf("%d pieces of %d bytes every %d: %d requests, want %d", n, size, step, got, want)
		}
	}
	f(10, kB, kB, 1)
	f(4, kB, maxGap+kB, 1)
	f(4, kB, maxGap+kB+1, 4)
	f(5, 1<<20, 1<<20, 2)
	f(1, 2*maxRequest+1, 2*maxRequest+1, 3)
}

// TestSessionsShareARequest checks that a shared request is canceled only when its last waiter
// leaves.
func TestSessionsShareARequest(t *testing.T) {
	c, o := open(t, Config{MemoryBytes: 1 << 20}), newFakeObject("a", 2, kB, 1<<20)
	gate, asked, ended := make(chan struct{}), make(chan struct{}, 2), make(chan error, 1)
	o.do(func(ctx context.Context) error {
		asked <- struct{}{}
		select {
		case <-gate:
		case <-ctx.Done():
			ended <- ctx.Err()
		}
		return ctx.Err()
	})
	ctx, cancel := context.WithCancelCause(context.Background())
	first, second := c.Session(ctx).Pin(o.Object, o.pieces[0]), c.Session(context.Background()).Pin(o.Object, o.pieces[0])
	left := errors.New("left")
	cancel(left)
	if err := first.Wait(); err != left {
		t.Fatalf("Wait of a canceled session returned %v", err)
	}
	first.Release()
	<-asked
	gate <- struct{}{}
	if err := second.Wait(); err != nil || o.Counters.Requests.Load() != 1 {
		t.Fatalf("%v after %d requests", err, o.Counters.Requests.Load())
	}
	second.Release()

	pin := c.Session(ctx).Pin(o.Object, o.pieces[1])
	<-asked
	pin.Release()
	<-ended
	c.Close()
	if st := c.Stats(); st.MemoryBytes != kB+entryOverhead || o.Counters.Failures.Load() != 0 {
		t.Errorf("%+v, %d failures", st, o.Counters.Failures.Load())
	}
}

func TestFailures(t *testing.T) {
	passing, lasting := errors.New("passing"), errors.New("lasting")
	c := open(t, Config{MemoryBytes: 1 << 20, Transient: func(err error) bool { return errors.Is(err, passing) }})
	o := newFakeObject("a", 5, kB, kB)
	f := func(piece int, flips int32, errs []error, want error, requests int64) {
		t.Helper()
		o.flips.Store(flips)
		o.do(func(context.Context) (err error) {
			if len(errs) > 0 {
				err, errs = errs[0], errs[1:]
			}
			return err
		})
		s := c.Session(context.Background())
		err := o.get(s, o.pieces[piece])
		var source *SourceError
		if !errors.Is(err, want) || errors.As(err, &source) != (want != nil) || s.Requests.Load() != requests {
			t.Errorf("%v after %d requests, want %v after %d", err, s.Requests.Load(), want, requests)
		}
	}
	f(0, 0, []error{passing}, nil, 2)
	f(1, 0, []error{passing, passing}, passing, 2)
	f(1, 0, []error{lasting}, lasting, 1)
	f(1, 0, nil, nil, 1) // errors are not cached
	f(2, 1, nil, nil, 2)
	f(3, 2, nil, segment.ErrCorrupt, 2)
	f(3, 0, nil, nil, 1)

	o.do(func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
	err := o.get(open(t, Config{Timeout: time.Millisecond}).Session(context.Background()), o.pieces[4])
	if err == nil || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("unresponsive source: %v", err)
	}
}

func TestAdmission(t *testing.T) {
	for name, cfg := range map[string]Config{
		"memory": {MemoryBytes: 40 * (8*kB + entryOverhead)},
		"disk":   {DiskBytes: 30 * 8 * kB, FS: vfs.NewMem(), Dir: "cache"},
	} {
		t.Run(name, func(t *testing.T) {
			c := open(t, cfg)
			hot, once, large := newFakeObject("h", 10, 8*kB, 8*kB), newFakeObject("o", 100, 8*kB, 8*kB), newFakeObject("l", 100, 8*kB, 8*kB)
			hot.scan(t, c)
			once.scan(t, c)
			if n := hot.scan(t, c); n != 0 {
				t.Errorf("a single scan evicted %d hot pieces", n)
			}
			large.scan(t, c)
			large.scan(t, c) // a second use gets these pieces admitted, evicting less recently used ones
			for range 3 {
				if n := large.scan(t, c); n > 70 {
					t.Errorf("a repeated scan hit %d pieces, although 30 fit", 100-n)
				}
			}
			hot.scan(t, c)
			hot.scan(t, c)
			hot.scan(t, c)
			if n := hot.scan(t, c); n != 0 {
				t.Errorf("%d frequently used pieces were not admitted", n)
			}
		})
	}
}

func TestDisk(t *testing.T) {
	fs := vfs.NewMem()
	cfg := Config{DiskBytes: 1 << 20, FS: fs, Dir: "cache"}
	f := func(c *Cache, name string, want int64) *fakeObject {
		t.Helper()
		o := newFakeObject(name, 10, 8*kB, 8*kB)
		if n := o.scan(t, c); n != want {
			t.Fatalf("%d requests, want %d", n, want)
		}
		return o
	}
	f(open(t, cfg), "a", 10)
	f(open(t, cfg), "b", 10)
	f(open(t, cfg), "a", 0)

	for name, data := range map[string][]byte{"0-8192": make([]byte, 8*kB), "8192-8192": {1}, "stray": nil} {
		if err := vfs.WriteFile(fs, "cache/a/"+name, data); err != nil {
			t.Fatal(err)
		}
	}
	c := open(t, cfg)
	f(c, "a", 2)
	o := f(c, "a", 0)
	if names, _ := fs.List("cache/a"); len(names) != 10 || c.Stats().DiskErrors != 2 {
		t.Errorf("files %v, %+v", names, c.Stats())
	}

	c.Evict(o.Object)
	o.scan(t, c)
	c.Retain(func(string) bool { return false })
	if names, _ := fs.List("cache"); len(names) != 0 || c.Stats().DiskBytes != 0 {
		t.Errorf("left are %v, %+v", names, c.Stats())
	}

	f(open(t, cfg), "a", 10)
	cfg.DiskBytes = 36 * kB
	if open(t, cfg); len(must(fs.List("cache/a"))) != 4 {
		t.Errorf("a smaller cache keeps %v", must(fs.List("cache/a")))
	}
}

// A cached tail (an object's footer) evicts data pieces but is never evicted by them. It survives a
// restart and is removed with its object.
func TestTail(t *testing.T) {
	cfg := Config{MemoryBytes: 64 * kB, DiskBytes: 64 * kB, FS: vfs.NewMem(), Dir: "cache"}
	c, a, b := open(t, cfg), newFakeObject("a", 16, 4*kB, 4*kB), newFakeObject("b", 32, 4*kB, 4*kB)
	a.scan(t, c)
	c.Close()
	c.StoreTail(a.Object, []byte("an earlier one"))
	c.StoreTail(a.Object, a.data[:20*kB])
	c.StoreTail(b.Object, b.data[:20*kB]) // both tails would exceed half of the disk
	for range 3 {
		b.scan(t, c)
	}
	c.Close()
	c = open(t, cfg)
	if st := c.Stats(); !bytes.Equal(c.Tail(a.Object), a.data[:20*kB]) || c.Tail(b.Object) != nil || st.DiskBytes > cfg.DiskBytes {
		t.Errorf("tails of %d and %d bytes; %+v", len(c.Tail(a.Object)), len(c.Tail(b.Object)), st)
	}
	c.Evict(a.Object)
	if c.StoreTail(b.Object, b.data[:20*kB]); c.Tail(a.Object) != nil || c.Tail(b.Object) == nil {
		t.Error("the tail of an evicted object still uses disk space")
	}
}

func must[T any](x T, err error) T {
	if err != nil {
		panic(err)
	}
	return x
}

// fullDisk fails every Create.
type fullDisk struct{ vfs.FS }

func (fullDisk) Create(string) (vfs.File, error) { return nil, errors.New("no space left") }

func TestFullDisk(t *testing.T) {
	c := open(t, Config{DiskBytes: 1 << 20, FS: fullDisk{vfs.NewMem()}, Dir: "cache"})
	newFakeObject("a", 3, kB, kB).scan(t, c)
	if st := c.Stats(); st.DiskBytes != 0 || st.DiskErrors != 3 {
		t.Errorf("%+v", st)
	}
}

// TestManySessions randomly reads, pins and releases pieces through a small cache with a flaky
// source.
func TestManySessions(t *testing.T) {
	c := open(t, Config{MemoryBytes: 40 * kB, DiskBytes: 80 * kB, FS: vfs.NewMem(), Dir: "cache", Requests: 3})
	o, away := newFakeObject("a", 60, 3*kB, 4*kB), errors.New("away")
	o.do(func(ctx context.Context) error {
		if rand.IntN(20) == 0 {
			return away
		}
		return ctx.Err()
	})
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 300 {
				s, at := c.Session(context.Background()), rand.IntN(55)
				pin := s.Pin(o.Object, o.pieces[at:at+rand.IntN(5)]...)
				if err := o.get(s, o.pieces[rand.IntN(at+1)]); err != nil && !errors.Is(err, away) {
					t.Error(err)
				}
				pin.Release()
			}
		})
	}
	wg.Wait()
	c.Close()
	memory, disk := c.CachedBytes(o.Object)
	if st := c.Stats(); st.PinnedBytes != 0 || st.MemoryBytes != memory || st.DiskBytes != disk || memory > 40*kB || disk > 80*kB {
		t.Errorf("%+v; the object has %d and %d", st, memory, disk)
	}
	if c.Evict(o.Object); c.Stats().MemoryBytes != 0 || c.admitted != 0 {
		t.Errorf("after Forget: %+v", c.Stats())
	}
}
