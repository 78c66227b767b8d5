package schema

import (
	"fmt"
	"slices"
)

// Temporal is the temporalConfig of a bitemporal table, which tracks valid time and system time.
// See docs/querying/bitemporal.md.
type Temporal struct {
	// Key lists the columns that identify an entity.
	Key []string
	// If Forward is set, a row is valid from ValidFrom until the next row of its key. Otherwise it
	// is valid in [ValidFrom, ValidTo). Both names are empty if the table has only system time.
	Forward            bool
	ValidFrom, ValidTo string
	// PeriodName is the name in PERIOD FOR name, or "". VALID_TIME always refers to the period too.
	PeriodName string `json:",omitempty"`
	// RowStart and RowEnd name the columns GENERATED ALWAYS AS ROW START and ROW END, or are empty.
	// Their stored values are placeholders, which scans replace with commit timestamps.
	RowStart, RowEnd string `json:",omitempty"`
	// RetainSystem and RetainValid are the retention periods in system time and valid time.
	RetainSystem, RetainValid Period
	// PartitionBy clusters rows in sealed segments. It does not affect results.
	PartitionBy []PartitionTerm
}

// OpColumn is the hidden last column of a temporal table. It holds each row's Op.
const OpColumn = "_op"

// OpColumnID is the fixed column ID of OpColumn. It cannot collide with other IDs: the controller
// assigns smaller ones, and the hidden columns that segments add start at 1<<31.
const OpColumnID = 1 << 30

// Op is the kind of write that a stored row of a temporal table records: OpPut, OpDelete or
// OpClose.
type Op = int32

// The values of OpColumn.
const (
	// OpPut sets the values of a key for the row's valid-time period.
	OpPut Op = 0
	// OpDelete removes the values of a key for the row's valid-time period. If Temporal.Forward is
	// set, it removes the version that starts at the row's valid time.
	OpDelete Op = 1
	// OpClose leaves a key without a value from the row's valid time until the key's next version.
	// It occurs only if Temporal.Forward is set.
	OpClose Op = 2
)

// Visible returns the table without hidden columns. It always returns the same pointer.
func (t *Table) Visible() *Table {
	if t == nil || t.visible == nil {
		return t
	}
	return t.visible
}

// Temporal returns the temporal config, or nil if the table is not temporal.
func (t *Table) Temporal() *Temporal {
	if t == nil || t.Config == nil {
		return nil
	}
	return t.Config.Temporal
}

// InKey reports whether a column is part of the key.
func (t *Temporal) InKey(column string) bool { return slices.Contains(t.Key, column) }

// SystemOnly reports whether the table tracks only system time and has no valid-time columns. All
// of its rows are then treated as valid from -infinity to infinity. t may be nil.
func (t *Temporal) SystemOnly() bool { return t != nil && t.ValidFrom == "" }

// IsSystemTime reports whether a column is the ROW START or ROW END column.
func (t *Temporal) IsSystemTime(column string) bool {
	return column == t.RowStart || column == t.RowEnd
}

// withOp returns a copy of the temporal table with the hidden OpColumn appended to its schema.
func (t *Table) withOp() *Table {
	full, s := *t, *t.Schema
	s.Fields = append(slices.Clip(s.Fields), Field{ID: OpColumnID, Name: OpColumn, Type: Int32, NotNull: true})
	full.Schema, full.visible = &s, t
	return &full
}

// CheckHistory rejects schema changes that would alter a temporal table's history: dropping a key
// or valid-time column, or changing a key's encoding. Other columns may be dropped, and remain in
// history. t uses the column names of next.
func (t *Temporal) CheckHistory(old, next *Schema) error {
	for i := range old.Fields {
		f := &old.Fields[i]
		name, at := f.Name, next.IndexID(f.ID)
		if at >= 0 {
			name = next.Fields[at].Name
		}
		needed := t.InKey(name) || name == t.ValidFrom || name == t.ValidTo
		switch {
		case at < 0 && needed:
			return fmt.Errorf("cannot drop column %q: the rows of a temporal table are identified by their key and valid time", f.Name)
		case at >= 0 && t.InKey(name) && !sameKeys(f.Type, next.Fields[at].Type):
			return fmt.Errorf("column %q is part of the key of a temporal table and cannot change from %s to %s: new rows would not match existing keys",
				f.Name, f.Type, next.Fields[at].Type)
		}
	}
	return nil
}

// sameKeys reports whether the values of a temporal table's key column keep their encoding when the
// column's type is widened from a to b.
func sameKeys(a, b Type) bool {
	switch is := b.Kind(); a.Kind() {
	case KindInt32:
		return is == KindInt32 || is == KindInt64 && !b.IsScaled()
	case KindFloat32:
		return is == KindFloat32 || is == KindFloat64
	default:
		// Changing a char(n) column changes the blank padding of its values.
		return is == a.Kind() && (a == b || a.ID != TypeChar) && !Rescales(a, b)
	}
}

// Renamed returns the config with columns renamed. names maps new names to old ones.
func (t *Temporal) Renamed(names map[string]string) *Temporal {
	if t == nil || len(names) == 0 {
		return t
	}
	out := *t
	out.Key, out.PartitionBy = slices.Clone(t.Key), slices.Clone(t.PartitionBy)
	for now, was := range names {
		if t.ValidFrom == was {
			out.ValidFrom = now
		}
		if t.ValidTo == was {
			out.ValidTo = now
		}
		if t.RowStart == was {
			out.RowStart = now
		}
		if t.RowEnd == was {
			out.RowEnd = now
		}
		if i := slices.Index(t.Key, was); i >= 0 {
			out.Key[i] = now
		}
		for i, term := range t.PartitionBy {
			if term.Column == was {
				out.PartitionBy[i].Column = now
			}
		}
	}
	return &out
}

// ValidType returns the type of a temporal table's valid-time columns: date, timestamp or
// timestamptz. If the table has no such columns, it returns date, which converts implicitly to the
// other two types.
func (t *Table) ValidType() Type {
	if t.Config.Temporal.SystemOnly() {
		return Date
	}
	return t.Schema.Fields[t.Schema.Index(t.Config.Temporal.ValidFrom)].Type
}
