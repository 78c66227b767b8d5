package transform

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/security/privacy"
)

// pipeline converts decoded record fields to table rows, one column at a time. It is not safe for
// concurrent use.
//
// An error in any row rejects the entire record, unless the filter drops that row.
type pipeline struct {
	// read lists the fields to decode from each input record, and readOptions configures that
	// decoder.
	read           *schema.Schema
	readOptions    decode.Options
	parts          []*recordPart
	levels         []*level
	filter         *value // nil for none
	markerFilter   *value // replaces filter for delete and TRUNCATE events; see compiler.markerFilter
	columns        []output
	checks         []*step // the CHECK constraints
	steps          []*step // those of all levels, and the checks
	privacyColumns []*privacy.Column
	changes        *changeRules // nil unless the records are change events
	// redactErrors is true if rejection reasons must not contain record data.
	redactErrors bool
	// ineffective lists config entries that have no effect. Check reports them.
	ineffective []error

	// ctx, if set, cancels the expressions. The output of a canceled run is invalid.
	ctx context.Context
	// keptBytes estimates the buffers that the steps keep between batches.
	keptBytes int

	// Per-batch state.
	computed      int               // bytes in the results of the steps, the record parts and the defaults
	refused       bool              // see reserve
	results       *resource.Account // the memory of these results
	origin, spare []uint32          // origin maps each row to its record; spare is its scratch buffer
	rowErrors     []rowError
	reasons       map[uint32]string // rejection reason by record
	times         []uint32
	rowsPer       []uint32
	cols          []*column.Vector
	filled        []bool
	dropMask      value // drop mask that combines the filter with erased data subjects
}

// value is an input, intermediate or output column. Its producer sets vec for each batch.
type value struct {
	name  string
	typ   schema.Type
	field *schema.Field // the table column that stores the value, or nil
	level int
	vec   *column.Vector
	// inputs are the arguments of the expression that computes this value, or the array if the
	// value is an unnested element. own, if set, is the record's own value, which overrides the
	// expression.
	inputs   []*value
	own      *value
	unnested bool
	metadata bool // the value is record or change-event metadata rather than row data
	unfilled bool // the decoder found only NULLs and defaults in this batch
	// copies double-buffers vec when rows are repeated or dropped. It may be nil.
	copies *[2]column.Vector
}

// output is a column of the table.
type output struct {
	*value
	required     string         // rejection reason for NULL, or "" if NULL is allowed
	defaultValue *column.Vector // single-row default value, or nil
}

// rowError is an error in one row.
type rowError struct {
	row    int
	reason string
}

// run transforms count decoded records in out to table rows. records is nil for files.
func (p *pipeline) run(records []ingest.Record, count int, out *ingest.Decoded) {
	p.openAccounts()
	defer p.closeAccounts()
	p.begin(count, out)
	if p.changes != nil {
		p.changes.begin(p, out.Changes)
	}
	for _, part := range p.parts {
		part.read(p, records)
	}
	for i, l := range p.levels {
		if i > 0 && !p.unnest(i, count > 1) || !p.reserve(len(p.origin)*(originBytes+resultBytes*len(l.steps))) {
			out.TooLarge = true
			return
		}
		for _, s := range l.steps {
			s.run(p)
		}
		if p.computed > maxComputedBytes && count > 1 || p.refused {
			out.TooLarge = true
			return
		}
	}
	p.filled = p.filled[:0]
	for _, c := range p.columns {
		p.filled = append(p.filled, !c.unfilled && c.vec.Nulls.Count() < c.vec.N)
	}
	if p.changes != nil {
		p.changes.exemptMarkers(p)
		p.changes.setCommitTimes(p)
	}
	unwanted := p.applyPrivacyRules()
	p.cols = p.cols[:0]
	switch {
	case p.countDefaults():
		for i := range p.columns {
			p.complete(i)
		}
	case count > 1 || p.refused:
		out.TooLarge = true
		return
	default:
		p.reject(0, errTooMuchComputed.Error())
	}
	if p.changes != nil {
		p.changes.finishMarkers(p)
	}
	p.checkConstraints()
	p.drop(unwanted)
	for _, c := range p.columns {
		p.cols = append(p.cols, c.stored())
	}
	p.report(count, out)
}

// checkConstraints fails the rows for which a CHECK constraint is false. The columns must have their defaults.
func (p *pipeline) checkConstraints() {
	for _, s := range p.checks {
		s.run(p)
		for row, holds := range s.to.vec.Bools[:len(p.origin)] {
			if !holds && !s.to.vec.IsNull(row) {
				p.fail(row, s.to, "the row violates the constraint")
			}
		}
	}
}

func (p *pipeline) begin(count int, out *ingest.Decoded) {
	for i, v := range p.levels[0].read {
		v.vec, v.unfilled = out.Rows.Cols[i], out.Filled != nil && !out.Filled[i]
	}
	p.origin, p.rowErrors = p.origin[:0], p.rowErrors[:0]
	clear(p.reasons)
	for i := range uint32(count) {
		p.origin = append(p.origin, i)
	}
	if out.RecordRows != nil {
		p.repeatRows(out.RecordRows)
	}
}

// repeatRows updates origin after row i was repeated times[i] times.
func (p *pipeline) repeatRows(times []uint32) {
	p.spare = p.spare[:0]
	for i, n := range times {
		for range n {
			p.spare = append(p.spare, p.origin[i])
		}
	}
	p.origin, p.spare = p.spare, p.origin
}

// next returns the buffer in v.copies that v.vec does not point to, emptied so that rows of v.vec
// can be copied into it.
func (v *value) next() *column.Vector {
	if v.copies == nil {
		v.copies = new([2]column.Vector)
	}
	to := &v.copies[0]
	if v.vec == to {
		to = &v.copies[1]
	}
	to.Reset(v.typ)
	return to
}

// stored returns the current vector with times rounded to the precision of the value's column.
func (v *value) stored() *column.Vector {
	if v.field != nil && v.field.RoundsTimes() {
		return pgtime.RoundTimes(v.vec, v.field.TimeDigits())
	}
	return v.vec
}

// take makes vec the value's current vector.
func (v *value) take(vec *column.Vector) {
	decode.NormalizeNulls(vec)
	v.vec = vec
}

// repeat repeats row i times[i] times.
func (v *value) repeat(times []uint32) {
	if v.vec != nil {
		to := v.next()
		to.ExtendEach(v.vec, times)
		v.take(to)
	}
}

// fail records that a value could not be computed for a row. The error is ignored if the row
// represents a delete or TRUNCATE event, which needs only its key.
func (p *pipeline) fail(row int, v *value, reason string) {
	if !p.changes.isMarker(p.origin[row]) {
		p.rowErrors = append(p.rowErrors, rowError{row, v.name + ": " + reason})
	}
}

// reject rejects a record. The first reason wins.
func (p *pipeline) reject(record uint32, reason string) {
	if p.reasons == nil {
		p.reasons = map[uint32]string{}
	}
	if p.reasons[record] == "" {
		p.reasons[record] = reason
	}
}

// rejectFailedRows rejects each record that has a row with an error, unless the filter drops that
// row anyway. filter may be nil.
func (p *pipeline) rejectFailedRows(filter *column.Vector) {
	for _, f := range p.rowErrors {
		if !isTrue(filter, f.row) {
			p.reject(p.origin[f.row], f.reason)
		}
	}
	p.rowErrors = p.rowErrors[:0]
}

func isTrue(v *column.Vector, i int) bool { return v != nil && v.Bools[i] && !v.Nulls.Get(i) }

// kept returns 0 if the record that produced the row was rejected, and 1 otherwise.
func (p *pipeline) kept(row int) uint32 {
	if len(p.reasons) > 0 && p.reasons[p.origin[row]] != "" {
		return 0
	}
	return 1
}

// complete applies a column's default and NOT NULL constraint.
func (p *pipeline) complete(col int) {
	c := &p.columns[col]
	from := c.vec
	if c.required == "" && c.defaultValue == nil || !from.HasNulls() {
		return
	}
	if c.defaultValue == nil {
		for i := range from.N {
			if from.Nulls.Get(i) && !p.changes.mayLack(p.origin[i], col) {
				p.rowErrors = append(p.rowErrors, rowError{i, c.name + ": " + c.required})
			}
		}
		return
	}
	replacement := c.defaultValue.Value(0)
	override(c.value, func(row int) (column.Value, bool) { return replacement, from.Nulls.Get(row) })
}

// drop removes the rows of rejected records and the rows for which the optional filter is true.
func (p *pipeline) drop(filter *column.Vector) {
	p.rejectFailedRows(filter)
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
	if out.Filled = p.filled; p.redactErrors { // even a field name can be personal data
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
	for i := 0; p.redactErrors && i < len(out.Rejected); i++ {
		out.Rejected[i].Reason = p.redactReason(out.Rejected[i].Reason)
	}
	slices.SortFunc(out.Rejected, func(a, b ingest.Rejected) int { return a.Record - b.Record })
}
