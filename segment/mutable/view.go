package mutable

import (
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/invariants"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/shred"
)

// state is the snapshot published by one commit and shared by its views. It is immutable except for
// lazily computed fields.
type state struct {
	seg               *Segment
	rows              uint32
	next, mark        string
	records, rejected uint64
	marks             []segment.SeqMark
	errors            []segment.RowError
	cols              []columnState

	views []atomic.Pointer[Column]
	once  sync.Once
	meta  *segment.Metadata
	// subColumns maps the ids that viewPaths.Lookup has returned to their *Column.
	subColumns sync.Map
}

// column returns the reader of column i.
func (st *state) column(i int) *Column {
	if c := st.views[i].Load(); c != nil {
		return c
	}
	c := newColumn(&st.cols[i], st.rows)
	c.vectors = st.seg.vectors[i]
	if shred.Supports(c.st.typ) {
		c.paths = viewPaths{st, i}
	}
	st.views[i].CompareAndSwap(nil, c)
	return st.views[i].Load()
}

// metadata describes the state's rows.
func (st *state) metadata() *segment.Metadata {
	st.once.Do(func() { st.meta = st.describe() })
	return st.meta
}

func (st *state) describe() *segment.Metadata {
	cfg := &st.seg.cfg
	m := &segment.Metadata{
		Name:          cfg.Name,
		Table:         cfg.Table.Name,
		TableID:       cfg.Table.ID,
		SchemaVersion: cfg.Table.Schema.Version,
		NumDocs:       st.rows,
		Streamed:      true,
		Partition:     cfg.Partition,
		FirstSeq:      cfg.FirstSeq,
		StartOffset:   cfg.StartOffset,
		EndOffset:     st.next,
		SeqMarks:      st.marks,
		Records:       st.records,
		Rejected:      st.rejected,
		Errors:        st.errors,
		TimeColumn:    cfg.TimeColumn,
		CreatedMicros: cfg.CreatedMicros,
		Consuming:     true,
		Columns:       make([]segment.ColumnMeta, len(st.cols)),
	}
	for i := range st.cols {
		c := st.column(i).Meta()
		m.Columns[i] = *c
		if c.ID == cfg.TimeColumn && cfg.TimeColumn != 0 {
			m.MinTime, m.MaxTime, m.HasTime = timesOf(c)
		}
	}
	return m
}

// timesOf returns a time column's range in the units of segment.Metadata.
func timesOf(c *segment.ColumnMeta) (oldest, newest int64, ok bool) {
	k := c.Type.Kind()
	if !c.HasRange || k != schema.KindInt32 && k != schema.KindInt64 {
		return 0, 0, false
	}
	if c.Type.ID == schema.TypeDate {
		return segment.DateMicros(c.Min.I), segment.DateMicros(c.Max.I), true
	}
	return c.Min.I, c.Max.I, true
}

// View is an immutable snapshot of a consuming segment. Its memory is garbage-collected, and the
// reference count only detects use after Release.
type View struct {
	st   *state
	refs atomic.Int32
}

var (
	_ segment.Segment = (*View)(nil)
	_ segment.Growing = (*View)(nil)
)

// Growth implements segment.Growing.
func (v *View) Growth() *segment.Identity { return v.st.seg.growth }

// SegmentBytes returns the memory that the view keeps alive, which includes the rows that were added after the snapshot.
func (v *View) SegmentBytes() int64 { return v.st.seg.Bytes() }

func newView(st *state) *View {
	v := &View{st: st}
	v.refs.Store(1)
	return v
}

// Metadata implements segment.Segment. RowSum is left 0: the sealed segment
// computes it.
func (v *View) Metadata() *segment.Metadata { return v.st.metadata() }

// NumDocs implements segment.Segment.
func (v *View) NumDocs() uint32 { return v.st.rows }

// Column implements segment.Segment. It returns segment.ErrClosed after the
// last Release.
func (v *View) Column(id uint32) (segment.Column, error) {
	if v.refs.Load() <= 0 {
		return nil, segment.ErrClosed
	}
	for i := range v.st.cols {
		if v.st.cols[i].id == id {
			return v.st.column(i), nil
		}
	}
	if c, ok := v.st.subColumns.Load(id); ok {
		return c.(*Column), nil
	}
	return nil, nil
}

// Retain implements segment.Segment.
func (v *View) Retain() bool {
	for {
		n := v.refs.Load()
		if n <= 0 {
			return false
		}
		if v.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// Release implements segment.Segment.
func (v *View) Release() {
	n := v.refs.Add(-1)
	if n < 0 {
		invariants.Violated("view of segment %s released more often than retained", v.st.seg.cfg.Name)
	}
}
