package feed

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/transform"
)

// eventRules defines how stream records become events of a temporal table, and which events are
// invalid. A record supplies the operation and the valid time. A retraction needs only its key and
// time. For other tables, only the decoder validates.
type eventRules struct {
	table  *schema.Table
	schema *schema.Schema // the table's schema, adjusted for decoding
	opt    decode.Options
	from   int   // column index of the valid-time start, or -1
	to, op int   // column indexes of the valid-time end and the operation, or -1
	needed []int // columns that a PUT must not leave NULL
}

// noField is the path of a column that must not take its value from the record.
const noField = "__no_field"

func newEventRules(t *schema.Table) *eventRules {
	x, full := t.Config.Temporal, t.Schema
	if x == nil {
		r := &eventRules{table: t, schema: full, opt: transform.Options(t), to: -1, op: -1}
		r.opt.Runs = true
		return r
	}
	own := *full
	own.Fields = slices.Clone(full.Fields)
	r := &eventRules{table: t, schema: &own, from: full.Index(x.ValidFrom), to: -1, op: len(full.Fields) - 1}
	if x.ValidTo != "" {
		r.to = full.Index(x.ValidTo)
	}
	for i := range own.Fields {
		f := &own.Fields[i]
		switch {
		case f.ID == schema.OpColumnID && t.Config.ReadsChanges():
			// Take the operation from the change event's envelope, not from a source column that
			// happens to be named "op".
			f.Path = noField
		case f.ID == schema.OpColumnID:
			f.Path = t.Config.Stream.Commits.Op
			if f.Path == "" {
				f.Path = "op"
			}
		case i == r.from || x.InKey(f.Name):
			f.NotNull = true
		case t.Config.ReadsChanges() && i == r.to:
			// Do not read the valid-time end from a change event. A row version stays valid until
			// the next event for its key.
			f.Path, f.NotNull = noField, false
		case t.Config.ReadsChanges():
			// NOT NULL can stay, because the transform pipeline does not enforce it for deletes or
			// omitted values.
			f.NotNull = f.NotNull || f.Name == t.Config.TimeColumn
		case f.NotNull || f.Name == t.Config.TimeColumn:
			f.NotNull = false
			if i != r.to {
				r.needed = append(r.needed, i)
			}
		}
	}
	r.opt = transform.Options(t)
	r.opt.Runs, r.opt.TimeColumn = true, ""
	r.opt.FillDefault = func(f *schema.Field) bool {
		// Never fill in a default for the valid-time end, because latestVersions finds only
		// open-ended row versions.
		if t.Config.ReadsChanges() && f.Name == x.ValidTo {
			return false
		}
		return t.FillsDefault(&full.Fields[full.Index(f.Name)])
	}
	return r
}

func (r *eventRules) decoder() (ingest.Decoder, error) {
	return transform.NewValidatingDecoder(r.table.Config, r.schema, r.opt, func(d ingest.Decoder) ingest.Decoder {
		return &eventValidator{rules: r, dec: d}
	})
}

// deletes reports whether a row deletes its key.
func (r *eventRules) deletes(rows *column.Batch, row int) bool {
	if r.op >= 0 {
		return rows.Cols[r.op].Int32s[row] == schema.OpDelete
	}
	col := r.schema.Index(r.table.Config.TombstoneColumn())
	return col >= 0 && !rows.Cols[col].IsNull(row) && rows.Cols[col].Bools[row]
}

// validate returns why rows are invalid, by row number. It checks one column at a time, so that valid
// rows cost little.
func (r *eventRules) validate(rows []column.Encoded, n int) map[int]string {
	if r.op < 0 {
		return nil
	}
	reasons, ops := map[int]string{}, rows[r.op].Values.Int32s[:n]
	reject := func(row int, reason string) { reasons[row] = cmp.Or(reasons[row], reason) }
	name := func(col int) string { return r.schema.Fields[col].Name }
	for i, op := range ops {
		switch {
		case op != schema.OpClose:
		case r.from < 0:
			reject(i, "CLOSE does not apply to tables without valid time: use DELETE instead")
		case r.to >= 0:
			reject(i, "CLOSE does not apply to tables with a valid-time end column: use DELETE with a period instead")
		}
	}
	for _, col := range r.needed {
		// Skip dictionary-encoded columns (IDs != nil), in which the decoder puts no NULLs.
		if rows[col].IDs != nil || !rows[col].Values.HasNulls() {
			continue
		}
		for i, op := range ops {
			if op == schema.OpPut && rows[col].Values.IsNull(i) {
				reject(i, name(col)+": missing value (the field is NOT NULL)")
			}
		}
	}
	if r.to >= 0 {
		from, to := rows[r.from].Values, rows[r.to].Values
		isDate := from.Kind() == schema.KindInt32
		for i := range n {
			if isDate && from.Int32s[i] >= to.Int32s[i] || !isDate && from.Int64s[i] >= to.Int64s[i] {
				reject(i, fmt.Sprintf("the end of valid time (%s) is not after its start (%s)", name(r.to), name(r.from)))
			}
		}
	} else if r.from >= 0 {
		from := rows[r.from].Values
		isDate := from.Kind() == schema.KindInt32
		for i := range n {
			if isDate && from.Int32s[i] == math.MaxInt32 || !isDate && from.Int64s[i] == math.MaxInt64 {
				reject(i, fmt.Sprintf("valid time (%s) cannot start at infinity", name(r.from)))
			}
		}
	}
	return reasons
}

// eventValidator rejects the records that have an invalid row.
type eventValidator struct {
	rules *eventRules
	dec   ingest.Decoder
}

// Decode implements ingest.Decoder.
func (ev *eventValidator) Decode(records []ingest.Record, out *ingest.Decoded) {
	if ev.read(records, out); out.TooLarge || out.Rows.N == 0 {
		return
	}
	reasons := ev.rules.validate(out.Runs, out.Rows.N)
	if len(reasons) == 0 {
		return
	}
	rejected, row := slices.Clone(out.Rejected), 0
	for i := range records {
		for end := row + out.RowsOf(i); row < end; row++ {
			if reason := reasons[row]; reason != "" {
				rejected = append(rejected, ingest.Rejected{Record: i, Reason: reason})
				row = end
				break
			}
		}
	}
	good := slices.Clone(records)
	for _, x := range rejected {
		good[x.Record] = ingest.Record{} // an empty record produces no row
	}
	ev.read(good, out)
	slices.SortFunc(rejected, func(a, b ingest.Rejected) int { return a.Record - b.Record })
	out.Rejected = rejected
}

// read decodes records into out.Runs, and replaces a NULL valid-time end with infinity.
func (ev *eventValidator) read(records []ingest.Record, out *ingest.Decoded) {
	if ev.dec.Decode(records, out); out.Runs == nil && !out.TooLarge {
		out.Runs = rowblock.RunsOf(&out.Rows)
	}
	if ev.rules.to < 0 || out.TooLarge {
		return
	}
	v := out.Runs[ev.rules.to].Values
	if !v.HasNulls() {
		return
	}
	for i := range v.N {
		switch {
		case !v.Nulls.Get(i):
		case v.Kind() == schema.KindInt32:
			v.Int32s[i] = math.MaxInt32
		default:
			v.Int64s[i] = math.MaxInt64
		}
	}
	v.Nulls = nil
}
