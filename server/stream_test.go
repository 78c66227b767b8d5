package server

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/instance"
)

// watched is a source that counts its open readers and detects being closed while it has any.
type watched struct {
	ingest.Source
	mu      sync.Mutex
	readers int
	closed  bool
	broken  string
}

func (w *watched) Open(ctx context.Context, part uint32, at ingest.Position) (ingest.Reader, error) {
	r, err := w.Source.Open(ctx, part, at)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		w.broken = "opened a reader of a closed source"
	}
	w.readers++
	return &watchedReader{r, w}, nil
}

func (w *watched) Close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.closed:
		w.broken = "closed twice"
	case w.readers > 0:
		w.broken = "closed under a reader"
	}
	w.closed = true
	return nil
}

func (w *watched) isClosed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.closed
}

type watchedReader struct {
	ingest.Reader
	w *watched
}

func (r *watchedReader) Close() error {
	r.w.mu.Lock()
	r.w.readers--
	r.w.mu.Unlock()
	return r.Reader.Close()
}

// A source is closed exactly once, after its last reader, when its config changes, its table is
// dropped or the server closes.
func TestStreamsAreClosed(t *testing.T) { testutil.VirtualTime(t, testStreamsAreClosed) }

func testStreamsAreClosed(t *testing.T) {
	c := newCluster(t, 2, 100, "")
	c.srv.Close()
	var mu sync.Mutex
	var all []*watched
	c.open = func() ingest.Source {
		mu.Lock()
		defer mu.Unlock()
		all = append(all, &watched{Source: c.stream})
		return all[len(all)-1]
	}
	get := func(i int) *watched {
		mu.Lock()
		defer mu.Unlock()
		if i < len(all) {
			return all[i]
		}
		return nil
	}
	c.start()
	c.add(0, 0, 150)
	c.add(1, 150, 50)
	c.awaitEvents(200)
	for i := range 3 {
		c.define(func(cfg *schema.TableConfig) { cfg.Stream.Topic = strings.Repeat("x", i+1) })
		c.add(0, 200+10*i, 10)
		c.awaitEvents(210 + 10*i)
		eventually(t, "the replaced stream is closed", get(i).isClosed)
		// The cluster state still has the original table definition. A reconcile pass must ignore
		// it, because its version is older.
		c.srv.env.RequestReconcile()
	}
	c.restart()
	c.awaitEvents(230)
	eventually(t, "all but one are closed", func() bool { return get(4) != nil && get(3).isClosed() })
	c.call("DELETE", "/tables/events", nil)
	eventually(t, "the stream of a deleted table is closed", get(4).isClosed)
	if h, _ := c.srv.Health(); h["stream events"] != "" {
		t.Errorf("health still has the stream: %q", h["stream events"])
	}
	for i := range 5 {
		if w := get(i); w.broken != "" {
			t.Errorf("stream %d: %s", i, w.broken)
		}
	}
	if get(5) != nil {
		t.Error("a stream too many was opened")
	}
}

// Dropping a table removes its stopped partition from the server's health.
func TestDeletedTableLeavesNoHealth(t *testing.T) {
	testutil.VirtualTime(t, testDeletedTableLeavesNoHealth)
}

func testDeletedTableLeavesNoHealth(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 100)
	c.awaitEvents(100)
	c.loseRecords()
	key := "table events partition 0"
	eventually(t, "the partition stops", func() bool { h, _ := c.srv.Health(); return h[key] != "" })
	if r := c.srv.consumers.All()[0].Describe(); r.LossHorizonMillis != 0 {
		t.Errorf("loss horizon %d ms after a loss", r.LossHorizonMillis)
	}
	c.call("DELETE", "/tables/events", nil)
	eventually(t, "the table is removed from the health report", func() bool {
		h, _ := c.srv.Health()
		for k := range h {
			if strings.Contains(k, "events") {
				return false
			}
		}
		return true
	})
}

func TestUnreadableTableIsInHealth(t *testing.T) {
	s := &Server{env: instance.NewEnv(t.Context(), instance.Config{View: clusterview.New("i", quiet())}, nil)}
	st := &clusterview.State{Tables: map[uint32]*clusterview.Table{1: {Name: "t", Err: errors.New("schema of version 9")}}}
	if h := s.components(st, 0); h["table t"] != "schema of version 9" {
		t.Errorf("health %v", h)
	}
}
