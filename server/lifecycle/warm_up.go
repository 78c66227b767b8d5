package lifecycle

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
	"github.com/alluviumdb/alluvium/segment/shred"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/peer"
	"github.com/alluviumdb/alluvium/server/segstore"
)

const (
	// warmTime limits the warm-up of one segment, and warmStart the total warm-up at startup.
	warmTime  = 5 * time.Second
	warmStart = time.Minute
	// maxHot is the number of recently queried columns that are tracked per table.
	maxHot = 32
	// HotFile persists the hot columns across restarts. It is written at most every hotInterval.
	HotFile     = "hot-columns.json"
	hotInterval = time.Minute
)

// HotColumns tracks the recently queried columns of each table. A loaded segment reads them before
// it is reported as serving, so its first queries do not hit a cold disk. It is safe for concurrent
// use.
type HotColumns struct {
	mu        sync.Mutex
	m         map[uint32]map[uint32]int64 // Unix time of the last use, by table and column
	dirty     bool
	saved     time.Time
	requested map[uint32]bool // tables whose hot columns were requested from other servers
}

// Record marks the columns of a leaf as used.
func (c *HotColumns) Record(leaf *plan.Leaf, now time.Time) {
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

// Of returns a table's hot column IDs, most recently used first.
func (c *HotColumns) Of(tableID uint32) []uint32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	ids := latestFirst(c.m[tableID])
	return ids[:min(len(ids), maxHot)]
}

// deleteTables forgets the tables for which dropped returns true.
func (c *HotColumns) deleteTables(dropped func(tableID uint32) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := len(c.m)
	maps.DeleteFunc(c.m, func(id uint32, _ map[uint32]int64) bool { return dropped(id) })
	maps.DeleteFunc(c.requested, func(id uint32, _ bool) bool { return dropped(id) })
	c.dirty = c.dirty || len(c.m) < before
}

// shouldFetch reports whether to request a table's recently queried columns from another server. It
// returns true at most once per table, and only if none are known locally.
func (c *HotColumns) shouldFetch(tableID uint32) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.m[tableID]) > 0 || c.requested[tableID] {
		return false
	}
	if c.requested == nil {
		c.requested = map[uint32]bool{}
	}
	c.requested[tableID] = true
	return true
}

// fetchHotColumns gets the hot columns from another replica if the table is new to this server.
func (s *Service) fetchHotColumns(ctx context.Context, seg *pb.Segment, now time.Time) {
	if !s.env.ServedByPeer(seg) || !s.Hot.shouldFetch(seg.TableId) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, warmTime)
	defer cancel()
	r := &pb.CopySegmentRequest{TableId: seg.TableId, Segment: seg.Name, Probe: true}
	err := s.peers.CopyFromAny(ctx, r, s.peers.Candidates(s.env.View.State(), seg), func(r *peer.CopyReader) error {
		if _, err := r.Next(); err != nil {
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
		s.Hot.Record(leaf, now)
		return nil
	})
	if err != nil {
		s.env.Log.Info("could not get column usage from other servers", "table", seg.TableId, "err", err)
	}
}

// load restores the persisted hot columns. It ignores errors, which only cost a cold start.
func (c *HotColumns) load(fsys vfs.FS, dir string) {
	raw, err := vfs.ReadFile(fsys, filepath.Join(dir, HotFile))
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
func (c *HotColumns) save(fsys vfs.FS, dir string, force bool) error {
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
	return vfs.WriteFile(fsys, filepath.Join(dir, HotFile), raw)
}

// SaveHotColumns persists the hot columns if they changed, at most once a minute unless forced.
// Errors are only logged.
func (s *Service) SaveHotColumns(force bool) {
	if err := s.Hot.save(s.env.FS, s.env.DataDir, force); err != nil {
		s.env.Log.Warn("could not save column usage", "err", err)
	}
}

// warm opens a segment's hot columns and then clears its cold flag. Opening a column reads all of
// it to verify the checksums. The segment is closed instead if it has none, or if there is no room.
func (s *Service) warm(ctx context.Context, seg *pb.Segment, h *segstore.Handle) {
	defer s.env.RequestReconcile()
	defer h.Cold.Store(false)
	s.fetchHotColumns(ctx, seg, time.Now())
	hot := s.Hot.Of(h.TableID)
	if len(hot) == 0 {
		h.Close()
		return
	}
	release, err := instance.AcquireSlot(ctx, s.warmSlots)
	if err != nil {
		return
	}
	defer release()
	if !s.segments.HasSpareRoom() {
		h.Close() // a segment that is not durable stays open, and is still warmed up
	}
	if s.env.Starting.Load() && time.Since(s.started) > warmStart {
		return
	}
	held, ok := h.Acquire()
	if !ok {
		return
	}
	defer held.Release()
	end := time.Now().Add(warmTime)
	for _, id := range withSubColumns(held.Metadata(), hot) {
		if ctx.Err() != nil || time.Now().After(end) || !s.fitsDecrypted(held, id) {
			return
		}
		if err := touch(held, id); errors.Is(err, segment.ErrCorrupt) {
			s.quarantine(h.Name, err)
			return
		}
	}
}

// withSubColumns appends the sub-columns of the JSON columns among ids. Opening a JSON column does
// not read them.
func withSubColumns(m *segment.Metadata, ids []uint32) []uint32 {
	for _, id := range ids {
		if c := m.Column(id); c != nil {
			if dir, ok := c.JSON.(*shred.Directory); ok {
				ids = append(ids, dir.SubColumns()...)
			}
		}
	}
	return ids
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
