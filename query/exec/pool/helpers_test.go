package pool

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// TestBlockedHelperReleasesToken checks that a helper blocked on a client frees its token.
func TestBlockedHelperReleasesToken(t *testing.T) {
	h := NewHelpers(1)
	var both sync.WaitGroup
	both.Add(2)
	err := h.Parallel(2, 2, func(worker, _ int) error {
		both.Done()
		both.Wait() // the caller and the helper have a task each
		if worker == 0 {
			return nil
		}
		if h.acquire() {
			return errors.New("there is a second token")
		}
		return h.WithoutToken(func() error {
			if !h.acquire() {
				return errors.New("the helper that waits keeps its token")
			}
			h.release()
			return nil
		})
	})
	if err != nil {
		t.Error(err)
	}
	if n := h.tokens.Load(); n != 0 {
		t.Errorf("leaked %d tokens", n)
	}
}

// TestHelperDoesNotWaitForAnotherQuery checks that a helper continues after it has emitted, although a long
// query has taken its token.
func TestHelperDoesNotWaitForAnotherQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := NewHelpers(1)
		var long sync.WaitGroup
		start := time.Now()
		err := h.Parallel(2, 2, func(worker, _ int) error {
			if time.Sleep(time.Second); worker == 0 {
				return nil
			}
			return h.WithoutToken(func() error {
				long.Go(func() { _ = h.Parallel(2, 2, func(int, int) error { time.Sleep(time.Hour); return nil }) })
				synctest.Wait()
				return nil
			})
		})
		if took := time.Since(start); err != nil || took != time.Second {
			t.Errorf("the short query took %v: %v", took, err)
		}
		long.Wait()
	})
}

// TestMemoryBelongsToTheStatement checks that usage is charged to the statement's account and does
// not leak after failures.
func TestMemoryBelongsToTheStatement(t *testing.T) {
	m := Memory{Account: resource.NewAccount(1000)}
	a, b := m.Share(), m.Share()
	if err := errors.Join(a.Set(600), b.Set(300)); err != nil {
		t.Fatal(err)
	}
	if err := b.Set(500); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("above the account's limit: %v", err)
	}
	if err := m.Reserve(200); err == nil {
		t.Error("above the account's limit: no error")
	}
	if err := errors.Join(a.Set(0), b.Set(0)); err != nil || m.Account.Used() != 0 {
		t.Errorf("%v, %d bytes are left over", err, m.Account.Used())
	}
}
