package scatter

import (
	"cmp"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/exchange"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// sides has the rows that a leaf is joined with as all servers get them, by join, once they are
// encoded.
type sides struct {
	mu  sync.Mutex
	raw [][]byte
}

// whole returns all rows of a build side.
func (s *sides) whole(l *plan.Leaf, i int) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.raw == nil {
		s.raw = make([][]byte, len(l.Joins))
	}
	var err error
	if s.raw[i] == nil {
		s.raw[i], err = batchcodec.Encode(l.Joins[i].Table.Rows())
	}
	return s.raw[i], err
}

// encoder returns what encodes the rows that a part of the leaf is joined with, as they travel to
// its server; nil for a leaf without joins.
func (l *leafRun) encoder(p *routing.Assignment) func(limit int) ([][]byte, error) {
	if len(l.leaf.Joins) == 0 {
		return nil
	}
	return func(limit int) ([][]byte, error) {
		var out [][]byte
		for i := range l.leaf.Joins {
			if l.leaf.Joins[i].From != nil {
				out = append(out, nil) // other servers send them
				continue
			}
			raw, err := l.side(p, i)
			if err != nil {
				return nil, err
			}
			if limit -= len(raw); limit < 0 {
				err := sqlerr.New(sqlerr.ConfigLimitExceeded, "the build side of the join with %q is too large to send to the servers", l.leaf.Table.Name).
					WithHint("Use SET leaf_joins = off to run the join on the broker.")
				err.Err = plan.ErrSideTooLarge
				return nil, err
			}
			out = append(out, raw)
		}
		return out, nil
	}
}

// side returns the rows of a build side that rows of a part may be joined with.
func (l *leafRun) side(p *routing.Assignment, i int) ([]byte, error) {
	t := l.leaf.Joins[i].Table
	rows := t.Rows()
	if keep, ok := near(t, l.spansOfKeys(p, &l.leaf.Joins[i])); ok {
		return batchcodec.Encode(reduce.Take(rows, keep))
	}
	return l.sides.whole(l.leaf, i)
}

// spansOfKeys returns, by column of a join's key, within which bounds the part's segments have
// it, apart and ascending; nil where that is not known. Rows of a temporal table have other times than
// its segments: one state ends where the next one begins.
func (l *leafRun) spansOfKeys(p *routing.Assignment, j *plan.LeafJoin) [][]plan.Interval {
	if j.NullAware || p.Private || len(p.Consuming) > 0 || l.leaf.Temporal != nil {
		return nil
	}
	out := make([][]plan.Interval, len(j.Keys))
	for k, e := range j.Keys {
		c, ok := e.(*plan.ColRef)
		if !ok || l.leaf.Cols[c.Index].ID == 0 || !wholeNumber(e) {
			continue
		}
		if l.within != nil && l.within.col == c.Index {
			out[k] = l.within.shared
			continue
		}
		if found := l.src.router.Spans(l.src.st, l.leaf, &l.leaf.Cols[c.Index], []routing.Assignment{*p}); len(found) == len(p.Segments) {
			out[k] = together(found)
		}
	}
	return out
}

// together makes one of spans that touch each other.
func together(spans []routing.Span) (out []plan.Interval) {
	slices.SortFunc(spans, func(a, b routing.Span) int { return cmp.Compare(a.Min, b.Min) })
	for _, s := range spans {
		if n := len(out); n > 0 && s.Min <= out[n-1].Max {
			out[n-1].Max = max(out[n-1].Max, s.Max)
		} else {
			out = append(out, plan.Interval{Min: s.Min, Max: s.Max})
		}
	}
	return out
}

// nearShare is the share of a build side's rows from which on all are sent: they are encoded for
// all servers then.
const nearShare = 0.8

// near returns the rows of a table whose keys lie within spans, by column of the key. It returns
// false if they are most.
func near(t *join.Table, spans [][]plan.Interval) ([]uint32, bool) {
	rows := t.Rows()
	var keep []uint32
	known := false
	for k, of := range spans {
		v := rows.Cols[t.Keys()[k]]
		if kind := v.Kind(); of == nil || kind != schema.KindInt32 && kind != schema.KindInt64 {
			continue
		}
		if !known {
			keep = make([]uint32, rows.N)
			for i := range keep {
				keep[i] = uint32(i)
			}
		}
		known = true
		keep = exchange.Near(v, keep, of)
	}
	return keep, known && float64(len(keep)) <= nearShare*float64(rows.N)
}
