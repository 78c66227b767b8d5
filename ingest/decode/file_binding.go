package decode

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strconv"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/hive"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// fileBinding is an ingest.FileInfo resolved against the columns of a decoder.
type fileBinding struct {
	info       *ingest.FileInfo
	partitions []boundPartition
	own        []*target // the columns that read the file's column of their name instead of their path
	unreadable error     // if set, a column needs an unreadable value and every record is rejected
}

// boundPartition holds the columns that take their value from a Hive-style partition directory,
// such as year=2024, if a record lacks the key.
type boundPartition struct {
	targets []*target
	value   []byte
}

// bindFile prepares the decoder for the records of a file. info is nil for records that do not come
// from a file.
func (d *jsonDecoder) bindFile(info *ingest.FileInfo) {
	for _, t := range d.targets {
		t.scalar().source = ingest.PlainValue
	}
	if d.file = (fileBinding{info: info}); info == nil {
		return
	}
	for _, n := range d.root.children {
		if p, ok := hive.Lookup(info.Partitions, n.key); ok {
			d.file.partitions = append(d.file.partitions, boundPartition{n.targets, p.Value})
		}
	}
	if info.Row != nil {
		d.file.bind(&d.root, info.Row)
		d.bindOwnColumns(info.Row)
	}
}

// scalar returns the element target if t is a list column, and t otherwise.
func (t *target) scalar() *target {
	if t.elem != nil {
		return t.elem
	}
	return t
}

// bind records, for each column at and below n, the type that its values have in the file.
func (b *fileBinding) bind(n *node, typ *ingest.ValueType) {
	if typ.Unreadable != nil && (len(n.children) > 0 || n.items != nil) {
		b.unreadable = fmt.Errorf("%s: %w", n.key, typ.Unreadable)
	}
	elem := typ // A non-list value is treated as a one-element list.
	if typ.Elem != nil {
		elem = typ.Elem
	}
	for _, t := range n.targets {
		if err := firstUnreadable(typ); err != nil {
			b.unreadable = fmt.Errorf("%s: %w", t.name, err)
		}
		if t.source = typ.Kind; t.elem != nil {
			t.elem.source = elem.Kind
		} else if t.typ.ID == schema.TypeNested {
			t.source = innermost(typ).Kind
		}
	}
	if n.items != nil {
		b.bind(n.items, elem)
	}
	for i := 0; i < len(n.children) && typ.Values != nil; i++ {
		b.bind(n.children[i], typ.Values)
	}
	// A field whose name matches exactly wins over one that differs in case.
	fields, exact := map[*node]*ingest.ValueType{}, map[*node]bool{}
	for _, f := range typ.Fields {
		if kid := n.find([]byte(f.Name)); kid != nil && !exact[kid] {
			fields[kid], exact[kid] = f.Type, kid.key == f.Name
		}
	}
	for _, kid := range n.children {
		if fields[kid] != nil {
			b.bind(kid, fields[kid])
		}
	}
}

// innermost returns the type of the elements of nested lists, or typ if it is not a list. It stops after
// schema.MaxDimensions levels, because types can be recursive.
func innermost(typ *ingest.ValueType) *ingest.ValueType {
	for i := 0; typ.Elem != nil && i < schema.MaxDimensions; i++ {
		typ = typ.Elem
	}
	return typ
}

// firstUnreadable returns the error for the first part of a type that the file reader cannot read,
// or nil. Lists and maps are unreadable only as a whole.
func firstUnreadable(typ *ingest.ValueType) error {
	seen := map[*ingest.ValueType]bool{typ: true}
	for todo := []*ingest.ValueType{typ}; len(todo) > 0; todo = todo[1:] {
		if todo[0].Unreadable != nil {
			return todo[0].Unreadable
		}
		for _, f := range todo[0].Fields {
			if !seen[f.Type] {
				seen[f.Type], todo = true, append(todo, f.Type)
			}
		}
	}
	return nil
}

// fillPartitions fills the columns that the current row lacks with the values of the file's
// Hive-style partition directories. An explicit null in the row is not overridden.
func (d *jsonDecoder) fillPartitions() bool {
	for _, p := range d.file.partitions {
		for _, t := range p.targets {
			if t.vec.N > t.at.row {
				continue
			}
			if reason := t.filler.Tolerate(t.filler.Partition(p.value)); reason != "" {
				d.reject(t, "partition directory: "+reason)
				return false
			}
			t.at.filled++
		}
	}
	return true
}

// Partition appends the value of a Hive-style partition directory, which is nil for NULL.
func (f *Filler) Partition(value []byte) string {
	switch {
	case value == nil:
		return f.Null()
	case f.List() && !f.takesLiteral():
		return "an array cannot be a partition key"
	}
	return f.Cell(value)
}

// fromTyped appends a JSON string or number that represents a typed value from a file. It converts
// the value back to its original type, t.source, and appends it with the same Filler method that a
// batch load of the file would use.
func (d *jsonDecoder) fromTyped(t *target, s []byte) string {
	f := &d.typed
	f.t, f.e, f.ticks = t, t, t.owner.filler.ticks
	switch t.source {
	case ingest.CellValue, ingest.DocumentValue:
		return f.Untyped(s)
	case ingest.BinaryValue:
		if b, err := hex.AppendDecode(nil, bytes.TrimPrefix(s, []byte(`\x`))); err == nil {
			if !f.AcceptsBinary() && !utf8.Valid(b) {
				return "text is not valid UTF-8"
			}
			return f.Binary(b)
		}
	case ingest.UUIDValue:
		if v := d.parseTyped(s, schema.UUID); v != nil && f.AcceptsBinary() {
			return f.Binary(v.Bytes(0))
		}
	case ingest.DateValue:
		if v := d.parseTyped(s, schema.Date); v != nil {
			return f.Date(v.Int32s[0])
		}
	case ingest.TimeValue:
		if v := d.parseTyped(s, schema.Time); v != nil {
			return f.TimeOfDay(v.Int64s[0])
		}
	case ingest.TimestampValue:
		if v := d.parseTyped(s, schema.TimestampTZ); v != nil {
			return f.Instant(v.Int64s[0])
		}
	case ingest.Float32Value:
		if v, err := strconv.ParseFloat(string(s), 32); err == nil {
			return f.Float(v, 32)
		}
	case ingest.Float64Value:
		if v, err := strconv.ParseFloat(string(s), 64); err == nil {
			return f.Float(v, 64)
		}
	}
	return f.Text(s)
}

// parseTyped returns s as one value of type typ, which is valid until the next call, or nil if s is invalid.
func (d *jsonDecoder) parseTyped(s []byte, typ schema.Type) *column.Vector {
	d.typedValue.Reset(typ)
	if t := (target{typ: typ, vec: &d.typedValue}); t.parse(s) != "" {
		return nil
	}
	return &d.typedValue
}

// AppendExtremeTime appends a date, time or timestamp that ISO 8601 cannot express, such as infinity or
// 24:00:00, as a JSON string in PostgreSQL's format. x is in days for a date, and otherwise in µs. For
// any other value, it appends nothing and returns false.
func AppendExtremeTime(dst []byte, typ schema.Type, x int64) ([]byte, bool) {
	const firstDay, lastDay = -719_162, 2_932_896 // the years 1 to 9999
	day := x
	if typ != schema.Date {
		day = floorDiv(x, microsPerDay)
	}
	if typ == schema.Time && x != microsPerDay || typ != schema.Time && firstDay <= day && day <= lastDay {
		return dst, false
	}
	return AppendQuoted(dst, []byte(textio.FormatValue(nil, column.IntValue(typ, x)))), true
}
