package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

const (
	// warmTime limits the warm-up of one segment, and warmStart the total warm-up at startup.
	warmTime  = 5 * time.Second
	warmStart = time.Minute
	// maxHot is the number of columns that are remembered for a table.
	maxHot = 32
	// hotFile persists the hot columns across restarts. It is written at most every hotInterval.
	hotFile     = "hot-columns.json"
	hotInterval = time.Minute
)

// hotColumns tracks the recently queried columns of each table. A loaded segment reads them before
// it is reported as serving, so its first queries do not hit a cold disk. It is safe for concurrent
// use.
type hotColumns struct {
	mu    sync.Mutex
	m     map[uint32]map[uint32]int64 // Unix time of the last use, by table and column
	dirty bool
	saved time.Time
	asked map[uint32]bool // tables whose hot columns were requested from other servers
}

// record marks the columns of a leaf as used.
func (c *hotColumns) record(leaf *plan.Leaf, now time.Time) {
	at := now.Unix()
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.m[leaf.Table.ID]
	for i := range leaf.Cols {
		id := leaf.Cols[i].ID
		if id == 0 || t[id] == at {
			continue
		}
		if t == nil {
			t = map[uint32]int64{}
			if c.m == nil {
				c.m = map[uint32]map[uint32]int64{}
			}
			c.m[leaf.Table.ID] = t
		}
		t[id], c.dirty = at, true
	}
	if len(t) > 2*maxHot {
		for _, id := range latestFirst(t)[maxHot:] {
			delete(t, id)
		}
	}
}

func latestFirst(t map[uint32]int64) []uint32 {
	return slices.SortedFunc(maps.Keys(t), func(a, b uint32) int { return cmp.Or(cmp.Compare(t[b], t[a]), cmp.Compare(a, b)) })
}

// of returns a table's hot column IDs, most recently used first.
func (c *hotColumns) of(tableID uint32) []uint32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	ids := latestFirst(c.m[tableID])
	return ids[:min(len(ids), maxHot)]
}

// shouldFetch returns true once for a table without hot columns.
func (c *hotColumns) shouldFetch(tableID uint32) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.m[tableID]) > 0 || c.asked[tableID] {
		return false
	}
	if c.asked == nil {
		c.asked = map[uint32]bool{}
	}
	c.asked[tableID] = true
	return true
}

// fetchHotColumns gets the hot columns from another replica if the table is new to this server.
func (s *sealedService) fetchHotColumns(ctx context.Context, seg *pb.Segment, now time.Time) {
	if !s.env.othersServe(seg) || !s.hot.shouldFetch(seg.TableId) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, warmTime)
	defer cancel()
	r := &pb.CopySegmentRequest{TableId: seg.TableId, Segment: seg.Name, Probe: true}
	err := s.peers.copyFromAny(ctx, r, s.peers.candidates(s.env.view.State(), seg), func(r *copyReader) error {
		if _, err := r.next(); err != nil {
			return err
		}
		raw, err := io.ReadAll(r)
		if err != nil {
			return err
		}
		leaf := &plan.Leaf{Table: &schema.Table{ID: seg.TableId}}
		var ids []uint32
		if err := json.Unmarshal(raw, &ids); err != nil {
			return err
		}
		for _, id := range ids[:min(len(ids), maxHot)] {
			leaf.Cols = append(leaf.Cols, plan.LeafCol{ID: id})
		}
		s.hot.record(leaf, now)
		return nil
	})
	if err != nil {
		s.env.log.Info("could not get column usage from other servers", "table", seg.TableId, "err", err)
	}
}

// load restores the persisted hot columns. It ignores errors, which only cost a cold start.
func (c *hotColumns) load(fsys vfs.FS, dir string) {
	raw, err := vfs.ReadFile(fsys, filepath.Join(dir, hotFile))
	if err != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if json.Unmarshal(raw, &c.m) != nil {
		c.m = nil
	}
}

// save persists changes, at most every hotInterval unless forced.
func (c *hotColumns) save(fsys vfs.FS, dir string, force bool) error {
	c.mu.Lock()
	if !c.dirty || !force && time.Since(c.saved) < hotInterval {
		c.mu.Unlock()
		return nil
	}
	c.dirty, c.saved = false, time.Now()
	raw, err := json.Marshal(c.m)
	c.mu.Unlock()
	if err != nil {
		return err
	}
	return vfs.WriteFile(fsys, filepath.Join(dir, hotFile), raw)
}

// saveHotColumns persists the hot columns if they changed, at most once a minute unless forced.
// Errors are only logged.
func (s *sealedService) saveHotColumns(force bool) {
	if err := s.hot.save(s.env.FS, s.env.DataDir, force); err != nil {
		s.env.log.Warn("could not save column usage", "err", err)
	}
}

// warm opens a segment's hot columns and then clears its cold flag. Opening a column reads all of
// it to verify the checksums.
func (s *sealedService) warm(ctx context.Context, seg *pb.Segment, h *handle) {
	defer s.env.requestReconcile()
	defer h.cold.Store(false)
	s.fetchHotColumns(ctx, seg, s.env.Now())
	release, err := acquireSlot(ctx, s.warmSlots)
	if err != nil {
		return
	}
	defer release()
	if s.env.starting.Load() && time.Since(s.started) > warmStart {
		return
	}
	held, ok := h.acquire()
	if !ok {
		return
	}
	defer held.Release()
	end := time.Now().Add(warmTime)
	for _, id := range s.hot.of(h.tableID) {
		if ctx.Err() != nil || time.Now().After(end) {
			return
		}
		if err := touch(held, id); errors.Is(err, segment.ErrCorrupt) {
			s.Quarantine(h.name, err)
			return
		}
	}
}

// touch opens a column with its indexes.
func touch(seg segment.Segment, id uint32) error {
	return segment.Guard(func() error {
		c, err := seg.Column(id)
		if err != nil || c == nil {
			return err
		}
		c.Inverted()
		c.Zones()
		return nil
	})
}
