package lifecycle

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/temporal"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// Columns of an encrypted file are decrypted into memory on first use. The operating system cannot
// reclaim that memory, so the server bounds it:
//
//   - A fragment whose columns do not fit reads the file through the block cache, like a remote
//     segment. A large scan therefore evicts no decrypted columns.
//   - Primary-key indexes cannot read through the block cache, so a fragment of their table is charged for such columns.
//   - When memory runs low, idle segments are reopened, which frees their decrypted columns.

// decryptedMemory accounts for the memory of decrypted columns.
type decryptedMemory struct {
	limit atomic.Int64 // in bytes
	// limited is true if the local files would exceed the memory limit if fully decrypted. Otherwise,
	// query fragments skip the accounting.
	limited atomic.Bool
	// held is the last measured usage plus what fragments have decrypted since. reserved is set
	// aside for running fragments. Both are in bytes.
	held, reserved atomic.Int64
	misses         atomic.Int64 // segments that were read through the block cache
}

func (d *decryptedMemory) register(r prometheus.Registerer) {
	r.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "alluvium_server_decrypted_bytes",
			Help: "Memory holding decrypted parts of encrypted segment files, in bytes.",
		},
			func() float64 { return float64(d.held.Load()) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "alluvium_server_decrypted_misses_total",
			Help: "Total number of times the cache of decrypted data was full, so that a query had to decrypt segment data as it read it.",
		},
			func() float64 { return float64(d.misses.Load()) }))
}

// ReserveDecrypted reserves memory for the columns that a fragment will decrypt. It replaces the
// elements of segs that do not fit with block-cache views. Call done after releasing the segments, even if
// there is an error.
func (s *Service) ReserveDecrypted(
	ctx context.Context, memory *resource.Account, f *plan.Fragment, segs []segment.Segment,
) (done func(), err error) {
	var reserved, charged int64
	var columns []uint32
	var viewed []segment.Segment
	var session *blockcache.Session
	d, t := &s.decrypted, s.env.View.State().Tables[f.Leaf.Table.ID]
	for i, seg := range segs {
		file, ok := seg.(*immutable.Segment)
		h := s.segments.Get(seg.Metadata().Name)
		if !ok || !file.Sparse() || h == nil || t == nil || t.Def == nil {
			continue
		}
		if columns == nil {
			columns = columnsToRead(f, t.Def)
		}
		var need int64
		for _, id := range columns {
			need += file.MissingBytes(id)
		}
		total := d.reserved.Add(need) + d.held.Load()
		if total <= d.limit.Load() || need == 0 {
			reserved += need
			continue
		}
		if t.Def.Model().HasKeyIndex() {
			if err = reserveBeyondLimit(memory, need, total); err != nil {
				d.reserved.Add(-need - reserved)
				reserved = 0
				break
			}
			reserved, charged = reserved+need, charged+need
			continue
		}
		d.reserved.Add(-need)
		if session == nil {
			session = s.cache.Session(ctx)
		}
		// If the file is unreadable, leave it in segs, so that the query reports the error.
		if pieces := h.Encrypted.ViaBlockCache(session, file); pieces != nil {
			segs[i], viewed = pieces.View(session), append(viewed, file)
			d.misses.Add(1)
		}
	}
	return func() {
		for _, file := range viewed {
			if h := s.segments.Get(file.Metadata().Name); h != nil && !h.KeepsOpen(file) {
				h.Encrypted.DropCachedReader()
			}
		}
		segstore.ReleaseAll(viewed)
		d.held.Add(reserved)
		d.reserved.Add(-reserved)
		memory.Release(charged)
	}, err
}

// columnsToRead returns the IDs of the columns that a fragment reads, including those of a temporal key index.
func columnsToRead(f *plan.Fragment, t *schema.Table) (ids []uint32) {
	if t.Model().KeepsHistory() {
		cols := temporal.ColumnsOf(t)
		ids = append(cols.Key, cols.From, cols.To, cols.Op)
	}
	for c := range f.Leaf.Cols {
		ids = append(ids, f.Leaf.Cols[c].ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// reserveBeyondLimit charges a fragment for n bytes that take the decrypted memory to total. They outlast the fragment
// until EvictDecrypted frees them, so total needs a bound too.
func reserveBeyondLimit(memory *resource.Account, n, total int64) error {
	if limit := resource.Process().Queries; total > limit {
		return sqlerr.New(sqlerr.OutOfMemory, "out of memory: the decrypted columns of upsert and dedup tables would take more than %s", resource.Bytes(limit)).
			WithHint("Read fewer columns or segments, or give the server more memory.")
	}
	return memory.Reserve(n)
}

// EvictDecrypted measures the decrypted memory and, near the limit, reopens the least recently used
// segments. Only the reconcile loop calls it.
func (s *Service) EvictDecrypted(st *clusterview.State) {
	if s.cfg.Keys == nil {
		return
	}
	type use struct {
		h          *segstore.Handle
		held, used int64
	}
	var uses []use
	var held int64
	for _, h := range s.segments.Opened() {
		if n, ok := h.DecryptedSize(); ok {
			uses = append(uses, use{h, n, h.LastUsed()})
			held += n
		}
	}
	size, limit, idle := s.segments.FileBytes(), s.decrypted.limit.Load(), time.Now().Add(-segstore.IdleTime).Unix()
	s.decrypted.held.Store(held)
	s.decrypted.limited.Store(size > limit)
	if size <= limit || held <= limit/8*7 {
		return
	}
	slices.SortFunc(uses, func(a, b use) int { return cmp.Compare(a.used, b.used) })
	for _, u := range uses {
		if held <= limit/4*3 || held <= limit && u.used > idle {
			return
		}
		t, seg := st.Tables[u.h.TableID], st.Segment(u.h.TableID, u.h.Name)
		if seg == nil || t.Def == nil || u.held <= u.h.Encrypted.Opened.Load() {
			continue
		}
		held -= u.held
		s.env.StartTask(seg.Name, func(context.Context) error { return instance.StepFailed(metrics.StepLoad, s.reopen(t, seg, u.h)) })
	}
}

// SetDecryptedLimit sets the limit on the memory of decrypted columns, in bytes. The next call of EvictDecrypted applies it.
func (s *Service) SetDecryptedLimit(bytes int64) { s.decrypted.limit.Store(bytes) }

// DecryptionLimited reports whether fragments must call ReserveDecrypted.
func (s *Service) DecryptionLimited() bool { return s.decrypted.limited.Load() }
