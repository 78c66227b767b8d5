package segstore

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/segment"
)

// An open segment holds its decoded footer and its large columns on the heap and, if it is a local file, a memory mapping.
// Both are limited, so a durable segment can be closed. Its handle then keeps only a Summary, and
// the next query that needs the segment opens it again.
//
// An opened segment stays open if there is room. Otherwise it belongs to the query alone. A scan of
// more segments than fit therefore displaces none, and keeps finding the same ones open.

// Opener opens a closed segment. If mapped is false, it must not use a memory mapping. The result is
// an *immutable.Segment or an *immutable.Remote, and the caller owns a reference to it.
type Opener func(ctx context.Context, h *Handle, mapped bool) (segment.Segment, error)

// OpenLimits bounds the open segments of a Set.
type OpenLimits struct {
	// Bytes limits their estimated heap memory.
	Bytes int64
	// Mappings returns the number of memory mappings of the process, and its limit.
	Mappings func() (used, limit int64)
}

// Thresholds of Set.pressure. At 1 there is no room, and segments use three quarters of the mappings.
const (
	// Above trimAbove, idle segments are closed until the pressure is trimTo.
	trimAbove, trimTo = 0.9, 0.8
	// Above mapBelow, a query reads further files without mapping them.
	mapBelow = 1.15
	// Above forceAbove, busy segments are closed too. Only new files and the first large columns of a file raise
	// the pressure that far.
	forceAbove = 1.2
)

// IdleTime is how long a segment must be unused to count as idle.
const IdleTime = time.Minute

// ConcurrentOpens limits the segments that one fragment opens at a time. Opening a remote segment
// can take a request to the deep store.
const ConcurrentOpens = 32

// RemoteTotals holds the number and the size of a table's remote segments, open or closed.
type RemoteTotals struct{ Segments, Bytes int64 }

// openSet tracks the handles whose file or object is open, and keeps totals over all stored forms.
type openSet struct {
	bytes     atomic.Int64 // estimated heap memory
	fileBytes atomic.Int64 // size of the local files, open or closed

	mu      sync.Mutex
	handles map[*Handle]struct{}
	remote  map[uint32]RemoteTotals // by table ID
}

// account records that h changes from one stored form to another. The caller holds h.mu.
func (o *openSet) account(h *Handle, was, is *storedForm) {
	o.fileBytes.Add(is.fileBytes() - was.fileBytes())
	o.bytes.Add(is.openBytes() - was.openBytes())
	o.mu.Lock()
	defer o.mu.Unlock()
	if is.isOpen() {
		o.handles[h] = struct{}{}
	} else {
		delete(o.handles, h)
	}
	o.addRemote(h.TableID, was, -1)
	o.addRemote(h.TableID, is, +1)
}

// addRemote adds a remote form to its table's totals if sign is +1, and removes it if sign is -1.
func (o *openSet) addRemote(table uint32, form *storedForm, sign int64) {
	if form.object == nil {
		return
	}
	sum := o.remote[table]
	sum.Segments += sign
	sum.Bytes += sign * int64(form.Bytes)
	if o.remote[table] = sum; sum.Segments == 0 {
		delete(o.remote, table)
	}
}

// RemoteTotals returns the totals of a table, without visiting its segments.
func (s *Set) RemoteTotals(table uint32) RemoteTotals {
	s.open.mu.Lock()
	defer s.open.mu.Unlock()
	return s.open.remote[table]
}

// FileBytes returns the total size of the segments' local files.
func (s *Set) FileBytes() int64 { return s.open.fileBytes.Load() }

// Opened returns the handles whose file or object is open, in no particular order.
func (s *Set) Opened() []*Handle {
	s.open.mu.Lock()
	defer s.open.mu.Unlock()
	return slices.Collect(maps.Keys(s.open.handles))
}

// pressure returns the use of the scarcer resource, as a fraction of what open segments may hold.
func (s *Set) pressure() float64 {
	return max(s.mappingPressure(), float64(s.open.bytes.Load())/float64(s.Limits.Bytes))
}

func (s *Set) mappingPressure() float64 {
	used, limit := s.Limits.Mappings()
	return float64(used) / (float64(limit) * 3 / 4)
}

// HasSpareRoom reports whether a segment that no query has asked for may stay open.
func (s *Set) HasSpareRoom() bool { return s.pressure() < trimTo }

// Trim closes the least recently used segments if the open ones are near their limits.
func (s *Set) Trim() {
	if s.pressure() <= trimAbove {
		return
	}
	type use struct {
		h    *Handle
		last int64
	}
	var uses []use
	idle, forced := time.Now().Add(-IdleTime).Unix(), s.pressure() > forceAbove
	for _, h := range s.Opened() {
		if last := h.LastUsed(); h.Durable.Load() && (last <= idle || forced) {
			uses = append(uses, use{h, last})
		}
	}
	slices.SortFunc(uses, func(a, b use) int { return cmp.Compare(a.last, b.last) })
	for _, u := range uses {
		if p := s.pressure(); p <= trimTo || p <= 1 && u.last > idle {
			return
		}
		u.h.Close()
	}
}

// closedSegment stands in for a closed segment in the result of Set.Acquire.
type closedSegment struct {
	h    *Handle
	meta segment.Metadata // only the name and the position of the rows
}

// Metadata implements segment.Segment.
func (c *closedSegment) Metadata() *segment.Metadata { return &c.meta }

// NumDocs implements segment.Segment.
func (c *closedSegment) NumDocs() uint32 { return c.meta.NumDocs }

// Column implements segment.Segment. It always fails.
func (c *closedSegment) Column(uint32) (segment.Column, error) { return nil, segment.ErrClosed }

// Retain implements segment.Segment.
func (c *closedSegment) Retain() bool { return true }

// Release implements segment.Segment.
func (c *closedSegment) Release() {}

// IsClosed reports whether a segment from Set.Acquire is a placeholder that OpenAcquired must replace.
func IsClosed(seg segment.Segment) bool {
	_, closed := seg.(*closedSegment)
	return closed
}

// OpenAcquired opens the closed segments in a result of Acquire, in place. Those that do not stay open
// afterwards are charged to memory, which may be nil. If one cannot be opened, the error is that of
// Open. In any case the caller must still release segs.
func (s *Set) OpenAcquired(ctx context.Context, segs []segment.Segment, memory *resource.Account) error {
	if !slices.ContainsFunc(segs, IsClosed) {
		return nil
	}
	group, gctx := safego.NewGroup(ctx)
	var next atomic.Int64
	for range min(ConcurrentOpens, len(segs)) {
		group.Start(func() error {
			for i := next.Add(1) - 1; i < int64(len(segs)) && gctx.Err() == nil; i = next.Add(1) - 1 {
				if c, closed := segs[i].(*closedSegment); closed {
					seg, err := s.Open(gctx, c.h, memory)
					if err != nil {
						return err
					}
					segs[i] = seg
				}
			}
			return nil
		})
	}
	return cmp.Or(group.Wait(), context.Cause(ctx))
}

// ErrNoRows is returned by an Opener for a segment that has been deleted or taken out of service.
var ErrNoRows = errors.New("the segment is not loaded on this server")

// Open returns the rows of a handle, opening its file or object if that is closed. The caller must
// release them. A segment that does not stay open afterwards is charged to memory, which may be nil.
// If the handle has no rows any more, the error is a *MissingError.
func (s *Set) Open(ctx context.Context, h *Handle, memory *resource.Account) (segment.Segment, error) {
	return s.openHandle(ctx, h, memory, false)
}

// OpenMapped is like Open, but always maps a local file, so that it can be read outside a query. The
// caller must hold only a few such segments at a time.
func (s *Set) OpenMapped(ctx context.Context, h *Handle) (segment.Segment, error) {
	return s.openHandle(ctx, h, nil, true)
}

func (s *Set) openHandle(ctx context.Context, h *Handle, memory *resource.Account, mustMap bool) (segment.Segment, error) {
	for {
		seg, form, ok := h.retainOrDescribe()
		if ok {
			return seg, nil
		}
		if !form.exists() {
			return nil, &MissingError{Segments: []string{h.Name}}
		}
		if err := memory.Reserve(form.heapBytes()); err != nil {
			return nil, err
		}
		keep := s.pressure() < 1
		seg, err := s.Opener(ctx, h, mustMap || s.mappingPressure() < mapBelow)
		if err == nil && (!keep || !h.adopt(form, seg)) {
			return seg, nil
		}
		memory.Release(form.heapBytes())
		switch {
		case err == nil:
			return seg, nil
		case h.hasChangedFrom(form): // for example, the file has just moved to the deep store
		case errors.Is(err, ErrNoRows):
			return nil, &MissingError{Segments: []string{h.Name}}
		default:
			return nil, err
		}
	}
}
