package blockstore_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/security/keyring"
)

const (
	cluster  = "c1"
	patience = 5 * time.Second
)

// fixture is an Uploader and a Reader on a store that counts requests and can fail.
type fixture struct {
	*blockstore.Uploader
	t          *testing.T
	store      objstore.Store
	reader     *blockstore.Reader
	puts, gets atomic.Int32
	failure    atomic.Pointer[error]
	hangs      atomic.Bool
	cutOff     atomic.Bool // from the controllers
	blocks     atomic.Int32

	mu      sync.Mutex
	renewed []string
}

func newFixture(t *testing.T, interval time.Duration, keys *keyring.Ring) *fixture {
	dir, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err == nil {
		err = blockstore.Mark(t.Context(), dir, cluster)
	}
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{t: t}
	f.store = objstore.WithHooks(dir, objstore.Hooks{Before: func(ctx context.Context, op objstore.Op, _ string) error {
		if f.hangs.Load() {
			<-ctx.Done()
			return ctx.Err()
		}
		if err := f.failure.Load(); err != nil {
			return *err
		}
		if op == objstore.OpPut {
			f.puts.Add(1)
		} else if op == objstore.OpGet || op == objstore.OpGetRange {
			f.gets.Add(1)
		}
		return nil
	}})
	f.Uploader = blockstore.NewUploader(t.Context(), blockstore.UploaderConfig{
		Store: func(context.Context) (objstore.Store, error) { return f.store, nil }, Keys: keys,
		State: func() *clusterview.State { return &clusterview.State{ClusterID: cluster, Index: 7} },
		Propose: func(_ context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
			if f.cutOff.Load() {
				return nil, errors.New("no controller")
			}
			f.mu.Lock()
			defer f.mu.Unlock()
			f.renewed = append(f.renewed, cmd.GetRenewUploads().Objects...)
			return &pb.ApplyResponse{}, nil
		},
		Interval: interval, BufferBytes: 64 << 20, Patience: patience, Log: slog.New(slog.DiscardHandler),
	})
	f.reader = blockstore.NewReader(f.store, keys)
	t.Cleanup(f.Close)
	t.Cleanup(f.reader.Close)
	return f
}

func (f *fixture) tryAdd(table uint32, key, data string) (*pb.WriteBlock, error) {
	b := &pb.WriteBlock{Id: fmt.Sprint("block", f.blocks.Add(1)), TableId: table, Bytes: uint64(len(data))}
	return b, f.Add(f.t.Context(), key, b, []byte(data))
}

func (f *fixture) add(table uint32, data string) *pb.WriteBlock {
	b, err := f.tryAdd(table, "", data)
	if err != nil {
		f.t.Error(err)
	}
	return b
}

func (f *fixture) await(blocks ...*pb.WriteBlock) {
	if err := f.Await(f.t.Context(), blocks); err != nil {
		f.t.Error(err)
	}
}

func (f *fixture) checkRead(b *pb.WriteBlock, want string) {
	f.t.Helper()
	if got, err := f.reader.Read(f.t.Context(), b); err != nil || string(got) != want {
		f.t.Errorf("%s: read %d bytes, %v; want the %d bytes that were written", b.Id, len(got), err, len(want))
	}
}

func (f *fixture) stored(b *pb.WriteBlock) []byte {
	f.t.Helper()
	body, err := f.store.Get(f.t.Context(), b.Location.Object)
	if err != nil {
		f.t.Fatal(err)
	}
	defer body.Close()
	data, _ := io.ReadAll(body)
	return data
}

func TestTablesShareOneObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 0, nil)
		large := strings.Repeat("large", 100_000)
		a, b, c := f.add(1, "first"), f.add(2, large), f.add(3, "third")
		f.await(a, b, c)
		f.checkRead(a, "first")
		f.checkRead(b, large)
		f.checkRead(c, "third")
		if puts, gets := f.puts.Load(), f.gets.Load(); puts != 1 || gets != 2 {
			t.Errorf("%d uploads and %d downloads; want 1, and one download each for the large block and for all small blocks", puts, gets)
		}
	})
}

func TestIntervalLimitsUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 200*time.Millisecond, nil)
		var writers sync.WaitGroup
		end := time.Now().Add(2 * time.Second)
		for table := range uint32(20) {
			writers.Go(func() {
				for time.Now().Before(end) {
					b := f.add(table, "rows")
					f.await(b)
					f.Release([]*pb.WriteBlock{b})
					time.Sleep(time.Duration(table) * time.Millisecond)
				}
			})
		}
		writers.Wait()
		if puts := f.puts.Load(); puts < 10 || puts > 12 {
			t.Errorf("%d uploads in two seconds, want five per second", puts)
		}
	})
}

func TestWritersThatAreReadyTogetherShareAnUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 200*time.Millisecond, nil)
		var writers sync.WaitGroup
		for table := range uint32(5) {
			writers.Go(func() {
				time.Sleep(time.Duration(table) * time.Millisecond)
				f.await(f.add(table, "rows"))
			})
		}
		writers.Wait()
		if puts := f.puts.Load(); puts != 1 {
			t.Errorf("%d uploads, want 1", puts)
		}
	})
}

func TestOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 0, nil)
		outage := errors.New("outage")
		f.failure.Store(&outage)
		first, begun := f.add(1, "first"), time.Now()
		if err := f.Await(t.Context(), []*pb.WriteBlock{first}); !errors.Is(err, outage) || time.Since(begun) != patience {
			t.Errorf("Await returned %v after %v", err, time.Since(begun))
		}
		// The buffer is bounded, and released blocks leave it.
		large := strings.Repeat("x", 8<<20)
		var buffered []*pb.WriteBlock
		for range 8 {
			buffered = append(buffered, f.add(1, large))
		}
		if _, err := f.tryAdd(1, "", "more"); !errors.Is(err, outage) {
			t.Errorf("Add to a full buffer returned %v", err)
		}
		f.Release(buffered)
		second := f.add(1, "second")

		f.failure.Store(nil)
		f.await(first, second)
		f.checkRead(first, "first")
		if puts := f.puts.Load(); puts != 2 {
			t.Errorf("%d uploads, want only the 2 objects that are still held", puts)
		}

		denied := fmt.Errorf("%w: access denied", objstore.ErrRejected)
		f.failure.Store(&denied)
		begun = time.Now()
		if err := f.Await(t.Context(), []*pb.WriteBlock{f.add(1, "third")}); !errors.Is(err, denied) || time.Since(begun) > 0 {
			t.Errorf("Await returned %v after %v, want the permanent error at once", err, time.Since(begun))
		}
	})
}

// An upload is retried for as long as its lease is renewed, and no longer.
func TestUploadLapsesWithItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 0, nil)
		outage := errors.New("outage")
		f.failure.Store(&outage)
		block := f.add(1, "rows")
		time.Sleep(2 * clusterstate.UploadLeaseTime)
		if !f.Settled(7) || f.Settled(8) {
			t.Error("the upload from log index 7 is not pending")
		}
		f.cutOff.Store(true)
		time.Sleep(clusterstate.UploadLeaseTime + 5*time.Second)
		f.failure.Store(nil)
		if err := f.Await(t.Context(), []*pb.WriteBlock{block}); !errors.Is(err, blockstore.ErrLapsed) || !f.Settled(8) || f.puts.Load() > 0 {
			t.Errorf("Await returned %v after %d uploads", err, f.puts.Load())
		}
	})
}

// Writers that give up on a hanging store must not prolong the wait of the others.
func TestHangingStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 0, nil)
		f.hangs.Store(true)
		var writers sync.WaitGroup
		for range 3 {
			writers.Go(func() {
				blocks, begun := []*pb.WriteBlock{f.add(1, "rows")}, time.Now()
				defer f.Release(blocks)
				if err := f.Await(t.Context(), blocks); err == nil || time.Since(begun) != patience {
					t.Errorf("Await returned %v after %v", err, time.Since(begun))
				}
			})
			time.Sleep(time.Second)
		}
		writers.Wait()
	})
}

func TestReaderReportsAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 0, nil)
		first := f.add(1, "first")
		f.await(first)
		second := f.add(1, "second")
		f.await(second)
		f.hangs.Store(true)
		f.reader.Prefetch(slices.Values([]*pb.WriteBlock{first}))
		time.Sleep(time.Second)
		if got := f.reader.Stalled(); got != time.Second {
			t.Errorf("stalled for %v while a download hangs, want 1s", got)
		}
		f.hangs.Store(false)
		f.checkRead(second, "second")
		if got := f.reader.Stalled(); got != 0 {
			t.Errorf("stalled for %v after another download has succeeded", got)
		}
	})
}

func TestAbandonedDownloadsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count, size, cached = 10, 1 << 20, 2
		f, data := newFixture(t, 0, nil), strings.Repeat("x", size)
		var blocks []*pb.WriteBlock
		for range count {
			blocks = append(blocks, f.add(1, data))
		}
		f.await(blocks...)
		small := f.add(1, "small")
		f.await(small)
		var gets atomic.Int32
		r := blockstore.NewReader(objstore.WithHooks(f.store, objstore.Hooks{Before: func(_ context.Context, op objstore.Op, _ string) error {
			if op == objstore.OpGetRange {
				gets.Add(1)
				time.Sleep(time.Second)
			}
			return nil
		}}), nil)
		defer r.Close()
		r.SetCapacity(cached * size)
		read := func(b *pb.WriteBlock, patience time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			_, err := r.Read(ctx, b)
			return err
		}

		for _, b := range blocks {
			_ = read(b, time.Millisecond) // gives up
		}
		if n := gets.Load(); n != cached+1 {
			t.Errorf("%d downloads run for nobody, want %d", n, cached+1)
		}
		if err := read(small, time.Millisecond); err != nil {
			t.Errorf("a small block had to wait: %v", err)
		}
		// A caller that keeps trying gets its block with one download, and the abandoned ones make room for it.
		start := time.Now()
		for read(blocks[count-1], 300*time.Millisecond) != nil {
			if time.Since(start) > 5*time.Second {
				t.Fatal("the block never arrived")
			}
		}
		if n := gets.Load(); n != cached+2 {
			t.Errorf("got %d downloads, want %d", n, cached+2)
		}
	})
}

// A read that waits for room continues once any abandoned download has finished, although the others hang.
func TestHangingDownloadsDoNotHoldUpReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hanging, size = 30, 256 << 10
		f, data := newFixture(t, 0, nil), strings.Repeat("x", size)
		var blocks []*pb.WriteBlock
		for range hanging + 2 {
			blocks = append(blocks, f.add(1, data))
		}
		f.await(blocks...)
		var gets atomic.Int32
		r := blockstore.NewReader(objstore.WithHooks(f.store, objstore.Hooks{Before: func(ctx context.Context, _ objstore.Op, _ string) error {
			if gets.Add(1) <= hanging {
				<-ctx.Done()
				return ctx.Err()
			}
			time.Sleep(time.Second)
			return nil
		}}), nil)
		defer r.Close()
		r.SetCapacity(hanging * size)
		for _, b := range blocks[:hanging+1] {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			_, _ = r.Read(ctx, b) // gives up
			cancel()
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := r.Read(ctx, blocks[hanging+1]); err != nil {
			t.Error(err)
		}
	})
}

func TestNoUploadToAnotherStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 0, nil)
		if err := f.store.Delete(t.Context(), "clusters/"+cluster); err != nil {
			t.Fatal(err)
		}
		err := f.Await(t.Context(), []*pb.WriteBlock{f.add(1, "rows")})
		if !strings.Contains(fmt.Sprint(err), "same deep store as the controllers") || f.puts.Load() > 0 {
			t.Errorf("got %v after %d uploads", err, f.puts.Load())
		}
	})
}

func TestOnlyHeldObjectsAreRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 0, nil)
		renewedDuringLease := func() []string {
			time.Sleep(clusterstate.UploadLeaseTime)
			synctest.Wait() // for the renewal that is due at the same instant
			f.mu.Lock()
			defer f.mu.Unlock()
			renewed := f.renewed
			f.renewed = nil
			return slices.Compact(renewed)
		}
		committed := f.add(1, "committed")
		f.await(committed)
		f.Release([]*pb.WriteBlock{committed})
		open := f.add(1, "open")
		if got := renewedDuringLease(); !slices.Equal(got, []string{open.Location.Object}) {
			t.Errorf("renewed %v, want only %s", got, open.Location.Object)
		}
		f.ReleaseAll("block")
		if got := renewedDuringLease(); len(got) > 0 {
			t.Errorf("renewed %v after the release", got)
		}
	})
}

func TestReaderDetectsDamage(t *testing.T) {
	for _, size := range []int{100, 1 << 20} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t, 0, nil)
			rows := strings.Repeat("r", size)
			b := f.add(1, rows)
			f.await(b)
			intact := f.stored(b)
			replace := func(data []byte) error {
				return f.store.Put(t.Context(), b.Location.Object, bytes.NewReader(data), int64(len(data)))
			}
			for name, damage := range map[string]func() error{
				"missing":   func() error { return f.store.Delete(t.Context(), b.Location.Object) },
				"empty":     func() error { return replace(nil) },
				"truncated": func() error { return replace(intact[:len(intact)-1]) },
				"changed":   func() error { return replace(bytes.Replace(intact, []byte("r"), []byte("x"), 1)) },
			} {
				if err := damage(); err != nil {
					t.Fatal(err)
				}
				if _, err := f.reader.Read(t.Context(), b); !errors.Is(err, blockstore.ErrDamaged) {
					t.Errorf("%s object of %d bytes: got %v", name, size, err)
				}
			}
			outage := errors.New("outage")
			f.failure.Store(&outage)
			if _, err := f.reader.Read(t.Context(), b); !errors.Is(err, outage) || errors.Is(err, blockstore.ErrDamaged) {
				t.Errorf("during an outage: got %v", err)
			}
			f.failure.Store(nil)
			if err := replace(intact); err != nil {
				t.Fatal(err)
			}
			f.checkRead(b, rows)
		})
	}
}

func TestEraseKeepsOtherBlocksInPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 0, nil)
		erased, kept := f.add(1, "personal data"), f.add(2, "other rows")
		f.await(erased, kept)
		for range 2 {
			err := blockstore.Erase(t.Context(), f.store, kept.Location.Object, func(table uint32, offset uint64) bool {
				return table == 2 && offset == kept.Location.Offset
			})
			if data := f.stored(kept); err != nil || bytes.Contains(data, []byte("personal")) || f.puts.Load() != 2 {
				t.Errorf("got %q after %d uploads, %v", data, f.puts.Load(), err)
			}
		}
		f.checkRead(kept, "other rows")
		if err := blockstore.Erase(t.Context(), f.store, kept.Location.Object, func(uint32, uint64) bool { return false }); err != nil {
			t.Fatal(err)
		}
		if _, err := f.store.Head(t.Context(), kept.Location.Object); !errors.Is(err, objstore.ErrNotFound) {
			t.Errorf("an object without blocks remains: %v", err)
		}
	})
}

func TestBlocksAreEncryptedWithTheirTableKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		for i, name := range []string{"cluster", "a", "b"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.Repeat(fmt.Sprint(i), 64)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		newRing := func() *keyring.Ring {
			ring, err := keyring.New(keyring.Config{ClusterKey: "file:cluster", Dir: dir})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(ring.Close)
			return ring
		}
		f := newFixture(t, 0, newRing())
		a, errA := f.tryAdd(1, "file:a", "secret of a")
		b, errB := f.tryAdd(2, "file:b", "secret of b")
		if err := errors.Join(errA, errB, os.Remove(filepath.Join(dir, "a"))); err != nil {
			t.Fatal(err)
		}
		f.await(a, b)
		if a.Location.Object != b.Location.Object || bytes.Contains(f.stored(a), []byte("secret")) {
			t.Errorf("want one object without plaintext, got %q", f.stored(a))
		}
		f.reader = blockstore.NewReader(f.store, newRing())
		defer f.reader.Close()
		f.checkRead(b, "secret of b")
		if _, err := f.reader.Read(t.Context(), a); err == nil || errors.Is(err, blockstore.ErrDamaged) || f.reader.Check(t.Context(), a) != nil {
			t.Errorf("without its key, a block must be intact but unreadable; got %v", err)
		}
	})
}
