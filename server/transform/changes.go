package transform

import (
	"slices"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// changeRules adapts a pipeline to change data capture events, which are not always complete rows.
//
// In an upsert table with a delete column, a delete or TRUNCATE event becomes a marker: a tombstone
// row that no query sees. A marker needs only its key. Constraints, expression errors and filters
// on its other values must not drop it, or the deleted row would stay visible.
//
// An event can also omit unchanged values. The pipeline determines which table columns are
// affected, and package feed later restores their values.
//
// Temporal tables work the same way, except that package feed applies the markers.
type changeRules struct {
	key     []int // columns of the primary key, or of the key and the valid-time start
	deleted int   // the delete column, or -1
	compare []int // the comparison columns that come from the source row

	time       int            // index of the time column if it can hold the source's commit time, else -1
	commitTime *decode.Filler // converts the source database's commit time to the time column's type

	temporal  bool
	appended  []int // columns whose values a partial upsert appends to the stored ones
	merges    bool  // column values that an event omits are copied from the stored row
	truncates bool  // TRUNCATE empties the table
	// ignoresDeletes is true if an upsert table has no column in which to record that a row was
	// deleted.
	ignoresDeletes bool

	batch []ingest.Change // the change event of each record in the current batch
}

func (c *compiler) changeRules() *changeRules {
	cfg, s, p := c.cfg, c.schema, c.p
	r := &changeRules{deleted: -1, time: -1, merges: cfg.AppliesChanges(),
		truncates: (&schema.Table{Config: cfg, Schema: s}).AppliesTruncate()}
	for _, name := range s.PrimaryKey {
		r.key = append(r.key, s.Index(name))
	}
	if t := cfg.Temporal; t != nil {
		r.temporal, r.truncates, r.key = true, true, nil
		for col := range s.Fields {
			if name := s.Fields[col].Name; t.InKey(name) || name == t.ValidFrom {
				r.key = append(r.key, col)
			}
		}
	}
	fromRow := func(col int) bool {
		return col >= 0 && !slices.Contains(r.key, col) && !p.columns[col].usesMetadata()
	}
	if u := cfg.Upsert; u != nil {
		r.deleted = s.Index(u.Deleted)
		r.ignoresDeletes = r.deleted < 0 && !slices.ContainsFunc(p.read.Fields, func(f schema.Field) bool { return decode.DescribesOperation(&f) })
		for col, how := range (&schema.Table{Config: cfg, Schema: s}).MergedBy() {
			if u.ComparedBy(s.Fields[col].Name) && fromRow(col) {
				r.compare = append(r.compare, col)
			}
			if how == schema.Append {
				r.appended = append(r.appended, col)
			}
		}
	}
	if col := s.Index(cfg.TimeColumn); fromRow(col) && s.Fields[col].Format.Kind != schema.FormatSimpleDate {
		r.time, r.commitTime = col, c.filler(s.Fields[col])
	}
	return r
}

// markerFilter compiles the part of the table's filter that applies to delete and TRUNCATE events, whose row values
// are only placeholders. It keeps the terms that use nothing but event metadata, such as __op = 'd', and takes the
// other terms to be false.
func (c *compiler) markerFilter(filter *rule) *value {
	readsRow := func(e plan.Expr) bool {
		ref, ok := e.(*plan.ColRef)
		return ok && c.p.filter.inputs[ref.Index].usesRow()
	}
	var reduce func(e plan.Expr, unknown bool) plan.Expr
	reduceAll := func(args []plan.Expr, unknown bool) (out []plan.Expr) {
		for _, arg := range args {
			out = append(out, reduce(arg, unknown))
		}
		return out
	}
	reduce = func(e plan.Expr, unknown bool) plan.Expr {
		switch e := e.(type) {
		case *plan.And:
			return &plan.And{Args: reduceAll(e.Args, unknown)}
		case *plan.Or:
			return &plan.Or{Args: reduceAll(e.Args, unknown)}
		case *plan.Not:
			return &plan.Not{Arg: reduce(e.Arg, !unknown)}
		case *plan.Case:
			return reduceCase(e, readsRow, func(result plan.Expr) plan.Expr { return reduce(result, unknown) }, unknown)
		}
		if plan.Contains(e, readsRow) {
			return &plan.Const{Value: column.BoolValue(unknown)}
		}
		return e
	}
	s := &step{ctx: fn.Context{Dialect: filter.dialect, UncheckedJSONB: true}, inputs: c.p.filter.inputs}
	c.compileStep(s, filter, reduce(filter.bound, false), schema.Bool)
	return c.computed(schema.Field{Name: c.p.filter.name, Type: schema.Bool}, s)
}

// reduceCase applies reduce to the results of a boolean CASE. From the first condition that reads the row, the result
// is unknown.
func reduceCase(e *plan.Case, readsRow func(plan.Expr) bool, reduce func(plan.Expr) plan.Expr, unknown bool) plan.Expr {
	out := &plan.Case{Typ: e.Typ}
	if e.Else != nil {
		out.Else = reduce(e.Else)
	}
	for _, when := range e.Whens {
		if plan.Contains(when.Cond, readsRow) {
			out.Else = &plan.Const{Value: column.BoolValue(unknown)}
			break
		}
		out.Whens = append(out.Whens, plan.When{Cond: when.Cond, Then: reduce(when.Then)})
	}
	if len(out.Whens) == 0 {
		return out.Else
	}
	return out
}

// usesMetadata reports whether a value depends on anything but the source row.
func (v *value) usesMetadata() bool {
	return v.dependsOn(map[*value]bool{}, func(v *value) bool { return v.metadata })
}

// usesRow reports whether a value depends on the source row. A column that is computed from metadata does not, although
// a field of the row with the column's name would override it.
func (v *value) usesRow() bool {
	visited := map[*value]bool{}
	return v.dependsOn(visited, func(v *value) bool {
		if v.own != nil && v.usesMetadata() {
			visited[v.own] = true
		}
		return len(v.inputs) == 0 && !v.metadata
	})
}

// dependsOn reports whether matches is true for v or any value that v is computed from. It skips the values in
// visited, because values share inputs, so there can be exponentially many paths to one.
func (v *value) dependsOn(visited map[*value]bool, matches func(*value) bool) bool {
	if v == nil || visited[v] {
		return false
	}
	visited[v] = true
	return matches(v) || v.own.dependsOn(visited, matches) ||
		slices.ContainsFunc(v.inputs, func(in *value) bool { return in.dependsOn(visited, matches) })
}

// availability describes how the values that an event omits affect a pipeline value.
type availability uint8

const (
	available availability = iota
	unchanged              // all of its inputs are omitted, so it equals the stored value
	unknown                // it depends on both omitted and new values
)

// availability determines whether v can be computed for a change event that lacks some record fields.
// If not, the result says whether v keeps its stored value (unchanged) or cannot be determined
// (unknown). known must list the omitted fields as unchanged, and caches the other results.
func (v *value) availability(known map[*value]availability) (result availability) {
	if a, ok := known[v]; ok {
		return a
	}
	defer func() { known[v] = result }()
	if v.own != nil && v.own.availability(known) == unchanged {
		return unchanged
	}
	result = available
	for i, in := range v.inputs {
		a := in.availability(known)
		if i > 0 && a != result || a != available && v.unnested {
			return unknown
		}
		result = a
	}
	return result
}

// isMarker reports whether a row of the current batch becomes a delete or TRUNCATE marker. r may be
// nil.
func (r *changeRules) isMarker(record uint32) bool {
	if r == nil || r.deleted < 0 && !r.temporal {
		return false
	}
	op := r.batch[record].Op
	return op == ingest.ChangeDelete || op == ingest.ChangeTruncate
}

// mayLack reports whether the row of a record may have no value in a required column. r may be nil.
func (r *changeRules) mayLack(record uint32, col int) bool {
	switch {
	case r == nil:
		return false
	case r.isMarker(record):
		return r.batch[record].Op == ingest.ChangeTruncate || !slices.Contains(r.key, col)
	}
	return r.merges && slices.Contains(r.batch[record].Unchanged, col)
}

// begin prepares a batch of change events and rejects the events that the table cannot apply. For
// the remaining events, it translates the Unchanged list from record fields to table columns.
func (r *changeRules) begin(p *pipeline, changes []ingest.Change) {
	r.batch = changes
	for _, record := range p.origin {
		switch op := changes[record].Op; {
		case op == ingest.ChangeTruncate && !r.truncates:
			p.reject(record, "cannot apply a TRUNCATE event: this requires an upsert table with deleted_by, a NOT NULL key and at most one comparison column")
		case op == ingest.ChangeDelete && r.ignoresDeletes:
			p.reject(record, "delete events require the table option deleted_by, which names a boolean column")
		}
	}
	for i, record := range p.origin {
		c := &changes[record]
		switch {
		case i > 0 && p.origin[i-1] == record:
		case r.isMarker(record):
			c.Unchanged = nil
		case len(c.Unchanged) > 0 && r.merges:
			var reason string
			if c.Unchanged, reason = r.unchangedColumns(p, c.Unchanged); reason != "" {
				p.reject(record, reason)
			}
		}
	}
}

// unchangedColumns returns the columns that keep their stored values when an event omits some values.
func (r *changeRules) unchangedColumns(p *pipeline, read []int) (columns []int, reason string) {
	const hint = "; set REPLICA IDENTITY FULL on the source table"
	known := map[*value]availability{}
	for _, at := range read {
		known[p.levels[0].read[at]] = unchanged
	}
	if p.filter != nil && p.filter.availability(known) != available {
		return nil, "cannot evaluate the filter because the change event omits an unchanged value that the filter needs" + hint
	}
	for col, c := range p.columns {
		switch a := c.availability(known); {
		case a == available:
		case a == unknown:
			return nil, c.name + ": the column is computed from an unchanged value that is missing from the change event" + hint
		case slices.Contains(r.key, col):
			return nil, c.name + ": the event omits this unchanged value" + hint
		case !slices.Contains(r.appended, col): // appending the restored value would repeat it
			columns = append(columns, col)
		}
	}
	return columns, ""
}

// exemptMarkers keeps the table's filter from dropping delete and TRUNCATE markers because of their
// row values, which are only placeholders.
func (r *changeRules) exemptMarkers(p *pipeline) {
	if p.filter != nil {
		override(p.filter, func(row int) (column.Value, bool) {
			return column.BoolValue(isTrue(p.markerFilter.vec, row)), r.isMarker(p.origin[row])
		})
	}
}

// setCommitTimes sets the time column of delete events to the source's commit time. Debezium sends
// NULL or 1970 there, either of which would keep retention from expiring the segment.
func (r *changeRules) setCommitTimes(p *pipeline) {
	if r.time < 0 {
		return
	}
	times := p.columns[r.time].value
	override(times, func(row int) (column.Value, bool) {
		record := p.origin[row]
		if !r.isMarker(record) && (r.batch[record].Op != ingest.ChangeDelete || !times.vec.IsNull(row)) {
			return column.Value{}, false
		}
		r.commitTime.Reset()
		if r.commitTime.Instant(r.batch[record].Time) != "" {
			return column.Value{}, false
		}
		return r.commitTime.Finish().Value(0), true
	})
}

// finishMarkers sets the delete column to true in rows that represent delete or TRUNCATE events.
// For a TRUNCATE it also sets the key to NULL, which distinguishes it from a delete. The comparison value
// becomes NULL, which makes the delete unconditional, because the event has at best the old value.
func (r *changeRules) finishMarkers(p *pipeline) {
	if r.deleted < 0 {
		return
	}
	deleted := p.columns[r.deleted].value
	override(deleted, func(row int) (column.Value, bool) {
		return column.BoolValue(true), r.isMarker(p.origin[row]) && !isTrue(deleted.vec, row)
	})
	for _, col := range r.compare {
		v := p.columns[col].value
		override(v, func(row int) (column.Value, bool) { return column.NullValue(v.typ), r.isMarker(p.origin[row]) })
	}
	for _, col := range r.key {
		key := p.columns[col].value
		override(key, func(row int) (column.Value, bool) {
			return column.NullValue(key.typ), r.batch[p.origin[row]].Op == ingest.ChangeTruncate
		})
	}
}

// override replaces the value of each row for which f returns true. It copies v's vector only if at
// least one row changes.
func override(v *value, f func(row int) (column.Value, bool)) {
	var to *column.Vector
	for row := range v.vec.N {
		x, replace := f(row)
		if replace && to == nil {
			to = v.next()
			for before := range row {
				to.AppendFrom(v.vec, before)
			}
		}
		if replace {
			to.Append(x)
		} else if to != nil {
			to.AppendFrom(v.vec, row)
		}
	}
	if to != nil {
		v.take(to)
	}
}
