package temporal

import (
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// outputSegments converts a result to segments. Fully visible events are exposed by masking their
// segment, which keeps its indexes and statistics usable. Fragments become a view.
func (r *resolver) outputSegments(res *result) ([]segment.Segment, error) {
	var out []segment.Segment
	for i, s := range r.sources {
		x := &res.of[i]
		wholeID, cutsID := r.identities(s, x)
		if x.whole != nil {
			seg := s.seg
			if len(r.q.Extra) > 0 {
				v, err := r.extended(s)
				if err != nil {
					return nil, err
				}
				seg = v.asOutput()
			}
			if x.whole.GetCardinality() < uint64(seg.NumDocs()) {
				seg = segment.Mask(seg, x.whole, wholeID)
			}
			out = append(out, seg)
		}
		if len(x.cuts) > 0 {
			v, err := r.fragmentView(s, x.cuts)
			if err != nil {
				return nil, err
			}
			seg := segment.Segment(v)
			if x.whole == nil {
				seg = v.asOutput()
			}
			out = append(out, maskedView(seg, cutsID))
		}
	}
	return out, nil
}

// maskedView wraps v in a mask that selects all of its rows. The mask signals to the executor that
// v's dictionaries and min/max bounds may include values that no row of v has.
func maskedView(v segment.Segment, id *segment.Identity) segment.Segment {
	all := roaring.New()
	all.AddRange(0, uint64(v.NumDocs()))
	return segment.Mask(v, all, id)
}

// identities returns the cache identities of a source's two output segments: one for fully visible
// events and one for fragments of partly visible events. Both are nil if the segment is growing or
// has no identity, or if the query adds columns.
func (r *resolver) identities(s *source, x *sourceResult) (whole, cuts *segment.Identity) {
	if _, grows := s.seg.(segment.Growing); grows || s.id == nil || len(r.q.Extra) > 0 {
		return nil, nil
	}
	r.t.mu.Lock()
	defer r.t.mu.Unlock()
	if x.of != s.id {
		x.of, x.wholeID, x.cutsID = s.id, new(segment.Identity), new(segment.Identity)
	}
	return x.wholeID, x.cutsID
}

// extended returns a view of s's segment with the system columns in Query.Extra added. Their values
// are correct only for events whose whole valid-time interval is visible.
func (r *resolver) extended(s *source) (*view, error) {
	v := newView(s.seg, nil)
	for _, e := range r.q.Extra {
		switch e.Kind {
		case ValidFrom, ValidTo:
			col := s.from.col
			if e.Kind == ValidTo {
				if s.to == nil {
					return nil, fmt.Errorf("segment %s: the valid-time end column is not available", s.seg.Metadata().Name)
				}
				col = s.to.col
			}
			v.add(e.ID(), col)
		case SystemFrom, AssertedAt, Commit:
			v.add(e.ID(), r.commits(s, e, nil))
		case SystemTo:
			// No commit has superseded these rows, so SystemTo is NULL. Omit the column, because a
			// missing column reads as NULL.
		default:
			return nil, fmt.Errorf("unknown kind of temporal system column: %d", e.Kind)
		}
	}
	return v, nil
}

// commits returns a column with the commit that wrote each row, as a number or a timestamp
// depending on e.Type.
func (r *resolver) commits(s *source, e Extra, docs []uint32) segment.Column {
	of := r.q.Commits
	value := of.CommitOf
	if isTime(e.Type) {
		value = func(seq uint64) uint64 { return uint64(of.Micros(of.CommitOf(seq))) }
	}
	return &seqColumn{meta: metaOf(e.ID(), e.Type), s: s, docs: docs, value: value}
}

func isTime(t schema.Type) bool {
	return t.ID == schema.TypeTimestamp || t.ID == schema.TypeTimestampTZ
}

func metaOf(id uint32, t schema.Type) segment.ColumnMeta {
	return segment.ColumnMeta{ID: id, Type: t, Encoding: segment.EncodingRaw}
}

// viewBytes is the size of a fragment in a view: its document and interval.
const viewBytes = 20

// fragmentView returns a segment with one row per fragment, which is a visible subinterval of a
// partly superseded event.
func (r *resolver) fragmentView(s *source, cuts []fragment) (*view, error) {
	if err := r.reserve(int64(len(cuts)) * viewBytes); err != nil {
		return nil, err
	}
	docs, from, to := make([]uint32, len(cuts)), make([]int64, len(cuts)), make([]int64, len(cuts))
	for i, c := range cuts {
		docs[i], from[i], to[i] = c.doc, c.from, c.to
	}
	v := r.partsView(s, docs, from, to)
	for _, e := range r.q.Extra {
		id := e.ID()
		switch {
		case e.Kind == SystemFrom && r.q.System != nil:
			v.add(id, r.systemTimeColumn(e, cuts, func(c *fragment) uint64 { return c.since }))
		case e.Kind == SystemTo:
			v.add(id, r.systemTimeColumn(e, cuts, func(c *fragment) uint64 { return c.until }))
		case e.Kind > Commit:
			return nil, fmt.Errorf("unknown kind of temporal system column: %d", e.Kind)
		default:
			v.add(id, r.extra(s, e, docs, from, to))
		}
	}
	return v, nil
}

// partsView returns a segment with one row per entry of docs, whose valid-time columns are replaced
// by from and to. It does not add the Query.Extra columns.
func (r *resolver) partsView(s *source, docs []uint32, from, to []int64) *view {
	v := newView(s.seg, docs)
	v.add(r.t.cols.From, newIntColumn(s.from.meta, from))
	if s.to != nil {
		v.add(r.t.cols.To, newIntColumn(s.to.meta, to))
	}
	return v
}

// extra builds the system column e for an output whose row i is document docs[i] with the
// valid-time interval [from[i], to[i]).
func (r *resolver) extra(s *source, e Extra, docs []uint32, from, to []int64) segment.Column {
	meta := metaOf(e.ID(), e.Type)
	switch e.Kind {
	case ValidFrom:
		return newIntColumn(&meta, from)
	case ValidTo:
		return newIntColumn(&meta, to)
	}
	return r.commits(s, e, docs)
}

// systemTimeColumn returns a column of commit numbers or timestamps, with NULL for commit 0.
func (r *resolver) systemTimeColumn(e Extra, cuts []fragment, of func(*fragment) uint64) *intColumn {
	out, none := make([]int64, len(cuts)), (*roaring.Bitmap)(nil)
	for i := range cuts {
		switch c := of(&cuts[i]); {
		case c == 0:
			if none == nil {
				none = roaring.New()
			}
			none.Add(uint32(i))
		case isTime(e.Type):
			out[i] = r.q.Commits.Micros(c)
		default:
			out[i] = int64(c)
		}
	}
	meta := metaOf(e.ID(), e.Type)
	return newNullable(&meta, out, none)
}
