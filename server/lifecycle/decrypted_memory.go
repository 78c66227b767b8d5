package lifecycle

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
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

// immutable.DecryptedMemory limits the memory of decrypted columns for all readers. The server adds three policies:
//
//   - A fragment whose columns, indexes and star-trees do not fit reads the file through the block cache, like a remote
//     segment. It can then still use the indexes, and a large scan evicts no decrypted columns.
//   - Warm-up stops at the limit.
//   - When memory runs low, idle segments are reopened, which frees their decrypted columns.

// decryptedMemory accounts for the memory of decrypted columns.
type decryptedMemory struct {
	*immutable.DecryptedMemory
	reserved atomic.Int64 // bytes that are set aside for running fragments
	misses   atomic.Int64 // segments that fragments have read through the block cache
}

func (d *decryptedMemory) register(r prometheus.Registerer) {
	r.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "alluvium_server_decrypted_bytes",
			Help: "Memory holding decrypted parts of encrypted segment files, in bytes.",
		},
			func() float64 { return float64(d.Held()) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "alluvium_server_decrypted_misses_total",
			Help: "Total number of times the cache of decrypted data was full, so that a query had to decrypt segment data as it read it.",
		},
			func() float64 { return float64(d.misses.Load()) }))
}

// ReserveDecrypted reserves memory for the columns, indexes and star-trees that a fragment will decrypt. It replaces the
// elements of segs that do not fit with block-cache views. Call done after releasing the segments.
func (s *Service) ReserveDecrypted(ctx context.Context, f *plan.Fragment, segs []segment.Segment) (done func()) {
	var reserved int64
	var columns map[uint32]bool
	var viewed []segment.Segment
	var session *blockcache.Session
	d, t := &s.decrypted, s.env.View.State().Tables[f.Leaf.Table.ID]
	for i, seg := range segs {
		file, ok := seg.(*immutable.Segment)
		if !ok || !file.Sparse() || t == nil || t.Def == nil {
			continue
		}
		if columns == nil {
			columns = columnsToRead(f, t.Def)
		}
		need := missingBytes(file, f, columns)
		if d.reserved.Add(need)+d.Held() <= d.Limit() || need == 0 {
			reserved += need
			continue
		}
		d.reserved.Add(-need)
		if session == nil {
			session = s.cache.Session(ctx)
		}
		segs[i], viewed = file.View(session), append(viewed, file)
		d.misses.Add(1)
	}
	return func() {
		segstore.ReleaseAll(viewed)
		d.reserved.Add(-reserved)
	}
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

// fitsDecrypted reports whether a column of seg and its indexes fit within the limit.
func (s *Service) fitsDecrypted(seg segment.Segment, id uint32) bool {
	file, ok := seg.(*immutable.Segment)
	d := &s.decrypted
	return !ok || !file.Sparse() || d.Held()+d.reserved.Load()+file.MissingBytes(id, true) <= d.Limit()
}

// EvictDecrypted frees the decrypted columns of the least recently used segments, by reopening their files, if the
// decrypted memory is near its limit. Only the reconcile loop calls it.
func (s *Service) EvictDecrypted(st *clusterview.State) {
	limit, idle := s.decrypted.Limit(), time.Now().Add(-segstore.IdleTime).Unix()
	if !s.DecryptionLimited() || s.decrypted.Held() <= limit/8*7 {
		return
	}
	type use struct {
		h          *segstore.Handle
		held, used int64
	}
	var uses []use
	var held int64 // without the files that only running queries still hold
	for _, h := range s.segments.Opened() {
		if n := h.DecryptedSize(); n > 0 {
			uses = append(uses, use{h, n, h.LastUsed()})
			held += n
		}
	}
	slices.SortFunc(uses, func(a, b use) int { return cmp.Compare(a.used, b.used) })
	for _, u := range uses {
		if held <= limit/4*3 || held <= limit && u.used > idle {
			return
		}
		t, seg := st.Tables[u.h.TableID], st.Segment(u.h.TableID, u.h.Name)
		if seg == nil || t.Def == nil {
			continue
		}
		held -= u.held
		s.env.StartTask(seg.Name, func(context.Context) error { return instance.StepFailed(metrics.StepLoad, s.reopen(t, seg, u.h)) })
	}
}

// SetDecryptedLimit sets the limit on the memory of decrypted columns, in bytes. The next call of EvictDecrypted applies it.
func (s *Service) SetDecryptedLimit(bytes int64) { s.decrypted.SetLimit(bytes) }

// DecryptionLimited reports whether fragments must call ReserveDecrypted.
func (s *Service) DecryptionLimited() bool {
	return s.cfg.Keys != nil && s.segments.FileBytes() > s.decrypted.Limit()
}
