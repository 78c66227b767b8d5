package server

import (
	"fmt"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/transform"
)

// eventRules say how records of a stream become events of a temporal table, and which of them make no
// sense. What a row does comes from the record, and so does its valid time. A row that takes something
// back needs no more than its key and time. Of other tables the decoder alone decides.
type eventRules struct {
	table  *schema.Table
	schema *schema.Schema // as the decoder sees it
	opt    decode.Options
	from   int   // of the columns; to is -1 where rows have no end
	to, op int   // op is -1 for tables that are not temporal
	needed []int // columns that a row must have which is put
}

func newEventRules(t *schema.Table) (*eventRules, error) {
	x, full := t.Config.Temporal, t.Schema
	if x == nil {
		r := &eventRules{table: t, schema: full, to: -1, op: -1}
		r.opt = decode.Options{Runs: true, TimeColumn: t.Config.TimeColumn, MaxRecordBytes: t.Config.MaxRecordSize, FillDefault: t.FillsDefault}
		_, err := r.decoder()
		return r, err
	}
	own := *full
	own.Fields = slices.Clone(full.Fields)
	r := &eventRules{table: t, schema: &own, from: full.Index(x.ValidFrom), to: -1, op: len(full.Fields) - 1}
	if !x.Forward {
		r.to = full.Index(x.ValidTo)
	}
	for i := range own.Fields {
		f := &own.Fields[i]
		switch {
		case f.ID == schema.OpColumnID:
			f.Path = t.Config.Stream.Commits.Op
			if f.Path == "" {
				f.Path = "op"
			}
		case i == r.from || x.InKey(f.Name):
			f.NotNull = true
		case f.NotNull || f.Name == t.Config.TimeColumn:
			f.NotNull = false
			if i != r.to {
				r.needed = append(r.needed, i)
			}
		}
	}
	r.opt = decode.Options{Runs: true, MaxRecordBytes: t.Config.MaxRecordSize, FillDefault: func(f *schema.Field) bool {
		return t.FillsDefault(&full.Fields[full.Index(f.Name)])
	}}
	_, err := r.decoder()
	return r, err
}

func (r *eventRules) decoder() (*eventDecoder, error) {
	dec, err := transform.NewDecoder(r.table.Config, r.schema, r.opt)
	return &eventDecoder{rules: r, dec: dec}, err
}

// fault says what is wrong with a row, "" for nothing.
func (r *eventRules) fault(rows []column.Encoded, i int) string {
	name := func(col int) string { return r.schema.Fields[col].Name }
	switch op := rows[r.op].Values.Int32s[i]; {
	case op == schema.OpClose && r.to >= 0:
		return "CLOSE applies only to tables without a valid-time end column: use DELETE with a period instead"
	case op == schema.OpPut:
		for _, col := range r.needed {
			if rows[col].IDs == nil && rows[col].Values.IsNull(i) {
				return name(col) + ": missing value (the field is NOT NULL)"
			}
		}
	}
	if r.to >= 0 && rows[r.from].Values.Value(i).I >= rows[r.to].Values.Value(i).I {
		return fmt.Sprintf("the end of valid time (%s) is not after its start (%s)", name(r.to), name(r.from))
	}
	return ""
}

// sound tells whether nothing is wrong with any of n rows. It is what is asked of all rows.
func (r *eventRules) sound(rows []column.Encoded, n int) bool {
	if r.op < 0 {
		return true
	}
	ops := rows[r.op].Values.Int32s[:n]
	if r.to >= 0 && slices.Contains(ops, schema.OpClose) {
		return false
	}
	for _, col := range r.needed {
		if rows[col].IDs == nil && rows[col].Values.HasNulls() { // else it has none
			return false
		}
	}
	if r.to < 0 {
		return true
	}
	from, to := rows[r.from].Values, rows[r.to].Values
	if from.Kind() == schema.KindInt32 {
		return allBefore(from.Int32s[:n], to.Int32s)
	}
	return allBefore(from.Int64s[:n], to.Int64s)
}

func allBefore[T int32 | int64](a, b []T) bool {
	for i, x := range a {
		if x >= b[i] {
			return false
		}
	}
	return true
}

// eventDecoder makes events of records.
type eventDecoder struct {
	rules *eventRules
	dec   ingest.Decoder
	out   ingest.Decoded
}

// decode returns the rows of records, valid until the next call, and the records that were refused. Of a
// record all rows are taken or none. Records that are too many give nothing, and d.out says so.
func (d *eventDecoder) decode(records []ingest.Record) (rows []column.Encoded, n int, refused []ingest.Rejected) {
	if d.read(records); d.out.TooLarge {
		return nil, 0, nil
	}
	rows, n = d.out.Runs, d.out.Rows.N
	if n == 0 || d.rules.sound(rows, n) {
		return rows, n, d.out.Rejected
	}
	refused = slices.Clone(d.out.Rejected)
	row := 0
	for i := range records {
		n := 1
		if d.out.RecordRows != nil {
			n = int(d.out.RecordRows[i])
		}
		for end := row + n; row < end; row++ {
			if reason := d.rules.fault(rows, row); reason != "" {
				refused = append(refused, ingest.Rejected{Record: i, Reason: reason})
				row = end
				break
			}
		}
	}
	if len(refused) == len(d.out.Rejected) { // a row that takes something back may lack values
		return rows, n, refused
	}
	good := slices.Clone(records)
	for _, x := range refused {
		good[x.Record] = ingest.Record{} // as if it were empty, which gives no row
	}
	d.read(good)
	slices.SortFunc(refused, func(a, b ingest.Rejected) int { return a.Record - b.Record })
	return d.out.Runs, d.out.Rows.N, refused
}

// read decodes records. Rows without an end have infinity as theirs.
func (d *eventDecoder) read(records []ingest.Record) {
	d.dec.Decode(records, &d.out)
	if d.rules.to < 0 || d.out.TooLarge {
		return
	}
	v := d.out.Runs[d.rules.to].Values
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
