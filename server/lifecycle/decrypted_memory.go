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
	"github.com/alluviumdb/alluvium/query/exec/scan"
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
//   - Warm-up stops at the limit.
//   - When memory runs low, idle segments are reopened, which frees their decrypted columns.

// decryptedMemory accounts for the memory of decrypted columns.
type decryptedMemory struct {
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

// ReserveDecrypted reserves memory for the columns, indexes and star-trees that a fragment will decrypt. It replaces the
// elements of segs that do not fit with block-cache views. Call done after releasing the segments, even if
// there is an error.
func (s *Service) ReserveDecrypted(
	ctx context.Context, memory *resource.Account, f *plan.Fragment, segs []segment.Segment,
) (done func(), err error) {
	var reserved, charged int64
	var columns map[uint32]bool
	var growths []growth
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
		need := missingBytes(file, f, columns)
		if need > 0 {
			growths = append(growths, growth{file, file.Held(), need})
		}
		total := d.reserved.Add(need) + d.held.Load()
		if total <= s.segments.DecryptedLimit.Load() || need == 0 {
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
		for _, g := range growths {
			d.held.Add(g.bytes())
		}
		d.reserved.Add(-reserved)
		memory.Release(charged)
	}, err
}

// missingBytes returns the most that a fragment may decrypt of file. columns is the result of columnsToRead.
func missingBytes(file *immutable.Segment, f *plan.Fragment, columns map[uint32]bool) (n int64) {
	if f.Settings[plan.SettingCheckStatistics] != "" { // VERIFY reads all columns
		for i := range file.Metadata().Columns {
			n += file.MissingBytes(file.Metadata().Columns[i].ID, false)
		}
	}
	for id, indexes := range columns {
		n += file.MissingBytes(id, indexes)
	}
	if f.Leaf.Aggregate {
		n += file.MissingTreeBytes()
	}
	return n
}

// growth tracks how much of a file a fragment decrypts. That is often far less than it has reserved, because
// it may skip the segment, or use only some of its indexes.
type growth struct {
	file         *immutable.Segment
	before, most int64
}

func (g growth) bytes() int64 { return min(max(g.file.Held()-g.before, 0), g.most) }

// columnsToRead returns the IDs of the columns that a fragment reads, including those of a temporal key index.
// The value is true if the fragment may search the column's indexes.
func columnsToRead(f *plan.Fragment, t *schema.Table) map[uint32]bool {
	l, ids := f.Leaf, map[uint32]bool{}
	for c := range l.Cols {
		ids[l.Cols[c].ID] = len(l.Joins) > 0 // the keys of a join filter the scan
	}
	search := func(e plan.Expr) {
		for _, c := range scan.ColumnsOf(e) {
			ids[l.Cols[c].ID] = true
		}
	}
	if l.Filter != nil {
		search(l.Filter)
	}
	if len(l.OrderBy) > 0 && !l.Aggregate { // a nearest-neighbor search
		search(l.OrderBy[0].Expr)
	}
	if t.Model().KeepsHistory() {
		cols := temporal.ColumnsOf(t)
		for _, id := range append(cols.Key, cols.From, cols.To, cols.Op) {
			if _, listed := ids[id]; !listed {
				ids[id] = false
			}
		}
	}
	return ids
}

// admitDecrypted reports whether a column of seg and its indexes fit within the limit, and if so, counts them as held.
func (s *Service) admitDecrypted(seg segment.Segment, id uint32) bool {
	file, ok := seg.(*immutable.Segment)
	if !ok || !file.Sparse() {
		return true
	}
	d, need := &s.decrypted, file.MissingBytes(id, true)
	if d.held.Add(need)+d.reserved.Load() > s.segments.DecryptedLimit.Load() {
		d.held.Add(-need)
		return false
	}
	return true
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
	size, limit, idle := s.segments.FileBytes(), s.segments.DecryptedLimit.Load(), time.Now().Add(-segstore.IdleTime).Unix()
	s.decrypted.held.Store(held)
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
func (s *Service) SetDecryptedLimit(bytes int64) { s.segments.DecryptedLimit.Store(bytes) }

// DecryptionLimited reports whether fragments must call ReserveDecrypted.
func (s *Service) DecryptionLimited() bool {
	return s.cfg.Keys != nil && s.segments.ExceedsDecryptedLimit()
}
