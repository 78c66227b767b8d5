package server

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// The columns of an encrypted file are decrypted into memory at their first use, and then read as those of any mapped
// file. The system cannot take that memory back, so the server bounds it:
//
//   - A fragment for whose columns there is no room reads the file as it would an object of the deep store, piece by
//     piece through the memory of the block cache. So a scan of more than there is room for puts nothing out.
//   - When room is short, segments that nobody has asked for lately are opened anew, which frees what they had.

// decryptedIdle is after how long without a query a segment gives up its memory to others.
const decryptedIdle = time.Minute

// decrypted counts that memory.
type decrypted struct {
	// tight tells that the files here are more than there is room for. Otherwise fragments need not ask.
	tight atomic.Bool
	// held is what was counted last, and what fragments have taken since; promised what running ones may take.
	held, promised atomic.Int64
	passed         atomic.Int64 // segments that were read through the block cache
}

func (d *decrypted) register(r prometheus.Registerer) {
	r.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "alluvium_server_decrypted_bytes", Help: "Memory holding decrypted parts of encrypted segment files, in bytes."},
			func() float64 { return float64(d.held.Load()) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "alluvium_server_decrypted_misses_total", Help: "Total number of times a query read an encrypted segment in parts because decryption memory was full."},
			func() float64 { return float64(d.passed.Load()) }))
}

// encryptedFile is what a holder knows of its file if that is encrypted.
type encryptedFile struct {
	key  atomic.Pointer[string] // that it was found to have
	used atomic.Int64           // by a query, s since 1970; noted only while room is tight
	// opened is what the file held when it was last opened anew: doing so again frees none of that.
	opened atomic.Int64

	mu     sync.Mutex // guards the fields below
	of     *immutable.Segment
	pieces *immutable.Remote // of that file
}

// fitDecrypted finds room for what a fragment reads of its segments, or puts views in their places. The result is
// called when the segments have been released.
func (s *Server) fitDecrypted(ctx context.Context, f *plan.Fragment, segs []segment.Segment) (done func()) {
	var promised int64
	var viewed []segment.Segment
	var session *blockcache.Session
	d, now, t := &s.decrypted, s.cfg.Now().Unix(), s.view.State().Tables[f.Leaf.Table.ID]
	for i, seg := range segs {
		file, ok := seg.(*immutable.Segment)
		h := s.set.get(seg.Metadata().Name)
		if !ok || !file.Sparse() || h == nil || t == nil || t.Def == nil {
			continue
		}
		h.encrypted.used.Store(now)
		var need int64
		for c := range f.Leaf.Cols {
			need += file.Lacking(f.Leaf.Cols[c].ID)
		}
		// Indexes of keys, and what was true when, are read from files alone.
		if d.promised.Add(need)+d.held.Load() <= s.cfg.DecryptedBytes || need == 0 || t.Def.Config.Together() {
			promised += need
			continue
		}
		d.promised.Add(-need)
		if session == nil {
			session = s.cache.Session(ctx)
		}
		if pieces := h.encrypted.inPieces(session, file); pieces != nil { // else the file tells what is wrong
			segs[i], viewed = pieces.View(session), append(viewed, file)
			d.passed.Add(1)
		}
	}
	return func() {
		releaseAll(viewed)
		d.held.Add(promised)
		d.promised.Add(-promised)
	}
}

// inPieces returns the form in which a file is read through the block cache, nil if it cannot be read.
func (e *encryptedFile) inPieces(session *blockcache.Session, file *immutable.Segment) *immutable.Remote {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.of == file {
		return e.pieces
	}
	read := func(_ context.Context, off int64, p []byte) error {
		_, err := file.ReadAt(p, off)
		return err
	}
	meta := file.Metadata()
	pieces, err := immutable.OpenRemote(session, &blockcache.Object{Name: meta.Name, Read: read, Local: true, Counters: new(blockcache.Counters)}, file.SizeBytes())
	if err != nil {
		return nil
	}
	*pieces.Metadata() = *meta // a shared file has got another name
	e.of, e.pieces = file, pieces
	return pieces
}

// is tells whether a segment is the form that inPieces returned last.
func (e *encryptedFile) is(seg segment.Segment) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return seg == segment.Segment(e.pieces)
}

// boundDecrypted counts the memory, and frees some when it runs short.
func (s *Server) boundDecrypted(st *clusterview.State) {
	if s.cfg.Keys == nil {
		return
	}
	type use struct {
		h          *holder
		held, used int64
	}
	var uses []use
	var held, size int64
	for _, h := range s.set.all() {
		h.mu.Lock()
		if h.file != nil && h.file.Sparse() {
			uses = append(uses, use{h, h.file.Held(), h.encrypted.used.Load()})
			held, size = held+h.file.Held(), size+int64(h.file.SizeBytes())
		}
		h.mu.Unlock()
	}
	limit, idle := s.cfg.DecryptedBytes, s.cfg.Now().Add(-decryptedIdle).Unix()
	s.decrypted.held.Store(held)
	s.decrypted.tight.Store(size > limit)
	if size <= limit || held <= limit/8*7 {
		return
	}
	slices.SortFunc(uses, func(a, b use) int { return cmp.Compare(a.used, b.used) })
	for _, u := range uses {
		if held <= limit/4*3 || held <= limit && u.used > idle {
			return
		}
		t, seg := st.Tables[u.h.tableID], st.Segment(u.h.tableID, u.h.name)
		if seg == nil || t.Def == nil || u.held <= u.h.encrypted.opened.Load() {
			continue
		}
		held -= u.held
		s.task(seg.Name, func(context.Context) error { return failed(stepLoad, s.reopen(t, seg, u.h)) })
	}
}
