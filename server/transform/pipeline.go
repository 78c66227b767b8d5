package transform

import (
	"slices"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/privacy"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// pipeline turns what was read of records into rows, a column at a time. It is used by one goroutine.
//
// A record gives all its rows or none. A fault of a row rejects its record unless the filter drops the row:
// what a table does not want need not make sense to it.
type pipeline struct {
	// read are the values that it wants of records, and how.
	read        *schema.Schema
	readOptions decode.Options
	parts       []*recordPart
	levels      []*level
	filter      *value // nil for none
	columns     []output
	private     []*privacy.Column
	changes     *changeRules // nil unless the records are change events
	// withholds tells that reasons must not quote records.
	withholds bool
	// pointless names what the config asks for in vain.
	pointless []error

	// These are of the batch at hand.
	origin, spare []uint32 // the record of each row
	faults        []fault
	reasons       map[uint32]string // of the records that are rejected
	times         []uint32
	rowsPer       []uint32
	cols          []*column.Vector
	filled        []bool
	unwanted      value // the rows that are dropped, where some are of erased people
}

// value is a column on its way. Whoever makes it sets vec for each batch.
type value struct {
	name  string
	typ   schema.Type
	level int
	vec   *column.Vector
	// inputs and own are the values that a step computes it from. For an element of an unnested
	// array, inputs is the array.
	inputs   []*value
	own      *value
	unnested bool
	metadata bool // it describes the record or change event and is not part of its row
	// copies take turns as vec when rows repeat or go.
	copies [2]column.Vector
}

// output is a column of the table.
type output struct {
	*value
	field    *schema.Field
	required string         // why a row needs a value, "" if it does not
	standIn  *column.Vector // one row: the value of rows without one; nil: NULL
}

// fault is what is wrong with a row.
type fault struct {
	row    int
	reason string
}

// run replaces what was read of so many records, which are nil for files, by the rows of the table.
func (p *pipeline) run(records []ingest.Record, count int, out *ingest.Decoded) {
	p.begin(count, out)
	if p.changes != nil {
		p.changes.begin(p, out.Changes)
	}
	for _, part := range p.parts {
		part.read(p, records)
	}
	for i, l := range p.levels {
		if i > 0 && !p.unnest(i, count > 1) {
			out.TooLarge = true
			return
		}
		for _, s := range l.steps {
			s.run(p)
		}
	}
	p.filled = p.filled[:0]
	for _, c := range p.columns {
		p.filled = append(p.filled, c.vec.Nulls.Count() < c.vec.N)
	}
	if p.changes != nil {
		p.changes.exemptMarkers(p)
		p.changes.setCommitTimes(p)
	}
	unwanted := p.protect()
	p.cols = p.cols[:0]
	for i := range p.columns {
		p.complete(i)
	}
	if p.changes != nil {
		p.changes.finishMarkers(p)
	}
	p.drop(unwanted)
	for _, c := range p.columns {
		vec := c.vec
		if c.field.RoundsTimes() {
			vec = pgtime.RoundTimes(vec, c.field.TimeDigits())
		}
		p.cols = append(p.cols, vec)
	}
	p.report(count, out)
}

func (p *pipeline) begin(count int, out *ingest.Decoded) {
	for i, v := range p.levels[0].read {
		v.vec = out.Rows.Cols[i]
	}
	p.origin, p.faults = p.origin[:0], p.faults[:0]
	clear(p.reasons)
	for i := range uint32(count) {
		p.origin = append(p.origin, i)
	}
	if out.RecordRows != nil {
		p.repeatRows(out.RecordRows)
	}
}

// repeatRows notes that each row is there so many times now.
func (p *pipeline) repeatRows(times []uint32) {
	p.spare = p.spare[:0]
	for i, n := range times {
		for range n {
			p.spare = append(p.spare, p.origin[i])
		}
	}
	p.origin, p.spare = p.spare, p.origin
}

// next returns an empty vector that is not the present one.
func (v *value) next() *column.Vector {
	to := &v.copies[0]
	if v.vec == to {
		to = &v.copies[1]
	}
	to.Reset(v.typ)
	return to
}

// take makes a vector the present one, in the form that segments expect: NULLs are told of all rows or of none.
func (v *value) take(vec *column.Vector) {
	for part := vec; part != nil && part.Kind() != schema.KindInvalid; part = part.Elems {
		if !part.HasNulls() {
			part.Nulls = part.Nulls[:0]
			continue
		}
		for len(part.Nulls) < column.Words(part.N) {
			part.Nulls = append(part.Nulls, 0)
		}
	}
	v.vec = vec
}

// repeat has each row so many times.
func (v *value) repeat(times []uint32) {
	if v.vec != nil {
		to := v.next()
		to.ExtendEach(v.vec, times)
		v.take(to)
	}
}

// fail records that a value could not be computed for a row. A marker does without the value.
func (p *pipeline) fail(row int, v *value, reason string) {
	if !p.changes.isMarker(p.origin[row]) {
		p.faults = append(p.faults, fault{row, v.name + ": " + reason})
	}
}

// reject refuses a record, for the first reason that is found.
func (p *pipeline) reject(record uint32, reason string) {
	if p.reasons == nil {
		p.reasons = map[uint32]string{}
	}
	if p.reasons[record] == "" {
		p.reasons[record] = reason
	}
}

// settleFaults rejects the records of the faulty rows that a filter, which may be nil, does not drop.
func (p *pipeline) settleFaults(filter *column.Vector) {
	for _, f := range p.faults {
		if !isTrue(filter, f.row) {
			p.reject(p.origin[f.row], f.reason)
		}
	}
	p.faults = p.faults[:0]
}

func isTrue(v *column.Vector, i int) bool { return v != nil && v.Bools[i] && !v.Nulls.Get(i) }

// kept is 1 for a row whose record is not rejected, else 0.
func (p *pipeline) kept(row int) uint32 {
	if len(p.reasons) > 0 && p.reasons[p.origin[row]] != "" {
		return 0
	}
	return 1
}

// complete sees to the rows that lack a value of a column.
func (p *pipeline) complete(col int) {
	c := &p.columns[col]
	from := c.vec
	if c.required == "" && c.standIn == nil || !from.HasNulls() {
		return
	}
	if c.standIn == nil {
		for i := range from.N {
			if from.Nulls.Get(i) && !p.changes.mayLack(p.origin[i], col) {
				p.faults = append(p.faults, fault{i, c.name + ": " + c.required})
			}
		}
		return
	}
	to := c.next()
	for i := range from.N {
		if from.Nulls.Get(i) {
			to.AppendFrom(c.standIn, 0)
		} else {
			to.AppendFrom(from, i)
		}
	}
	c.take(to)
}

// drop takes out the rows that a filter, which may be nil, names, and those of rejected records.
func (p *pipeline) drop(filter *column.Vector) {
	p.settleFaults(filter)
	if len(p.reasons) == 0 && (filter == nil || !slices.Contains(filter.Bools[:filter.N], true)) {
		return
	}
	p.times = p.times[:0]
	for i := range p.origin {
		keep := p.kept(i)
		if isTrue(filter, i) {
			keep = 0
		}
		p.times = append(p.times, keep)
	}
	for _, c := range p.columns {
		c.repeat(p.times)
	}
	p.repeatRows(p.times)
}

func (p *pipeline) report(count int, out *ingest.Decoded) {
	out.Rows, out.RecordRows = column.Batch{N: len(p.origin), Cols: p.cols}, nil
	if out.Filled = p.filled; p.withholds { // a key can be personal data
		out.Unmatched = nil
	}
	p.rowsPer = slices.Grow(p.rowsPer[:0], count)[:count]
	clear(p.rowsPer)
	for _, record := range p.origin {
		p.rowsPer[record]++
	}
	if len(p.origin) != count || slices.Contains(p.rowsPer, 0) {
		out.RecordRows = p.rowsPer
	}
	for record, reason := range p.reasons {
		out.Rejected = append(out.Rejected, ingest.Rejected{Record: int(record), Reason: reason})
	}
	for i := 0; p.withholds && i < len(out.Rejected); i++ {
		out.Rejected[i].Reason = p.withheld(out.Rejected[i].Reason)
	}
	slices.SortFunc(out.Rejected, func(a, b ingest.Rejected) int { return a.Record - b.Record })
}
