package schema

import (
	"errors"
	"fmt"
	"slices"
)

// Temporal is the temporalConfig of a bitemporal table, which tracks valid time and system time.
// See docs/querying/bitemporal.md.
type Temporal struct {
	// Key lists the columns that identify an entity.
	Key []string
	// If Forward is set, a row is valid from ValidFrom until the next row of its key. Otherwise it
	// is valid in [ValidFrom, ValidTo).
	Forward            bool
	ValidFrom, ValidTo string
	// RetainSystem and RetainValid are the retention periods in system time and valid time.
	RetainSystem, RetainValid Period
	// PartitionBy clusters rows in sealed segments. It does not affect results.
	PartitionBy []PartitionTerm
}

// OpColumn is the hidden last column of a temporal table. It holds each row's Op.
const OpColumn = "_op"

// OpColumnID is the ID of OpColumn. It exceeds all assigned IDs and has no derived columns.
const OpColumnID = 1 << 30

// Op is what a row of a temporal table does.
type Op = int32

// The values of OpColumn.
const (
	OpPut    Op = 0 // asserts the row for its valid time
	OpDelete Op = 1 // retracts the period or, in a Forward table, the row at this time
	OpClose  Op = 2 // Forward only: the key has no value from this time until the next row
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

// withOp returns a temporal table with its hidden column.
func (t *Table) withOp() *Table {
	full, s := *t, *t.Schema
	s.Fields = append(slices.Clip(s.Fields), Field{ID: OpColumnID, Name: OpColumn, Type: Int32, NotNull: true})
	full.Schema, full.visible = &s, t
	return &full
}

// readTemporal reads temporalConfig.
func (r *tableReader) readTemporal(o *object) {
	if o == nil {
		return
	}
	t := &Temporal{Key: o.names("keyColumns"), PartitionBy: readPartitionBy(o.children("partitionBy"))}
	switch mode, _ := o.str("mode"); mode {
	case "PERIOD":
	case "FORWARD":
		t.Forward = true
	default:
		o.fail("mode", "%q is neither PERIOD nor FORWARD", mode)
	}
	t.ValidFrom, _ = o.str("validFrom")
	t.ValidTo, _ = o.str("validTo")
	for name, dst := range map[string]*Period{"retainSystemTime": &t.RetainSystem, "retainValidTime": &t.RetainValid} {
		text, _ := o.str(name)
		p, err := ReadPeriod(text)
		if err != nil {
			o.fail(name, "%v", err)
		}
		*dst = p
	}
	o.done()
	if len(t.Key) == 0 {
		o.fail("keyColumns", "is missing")
	}
	if t.ValidFrom == "" {
		o.fail("validFrom", "is missing")
	}
	if t.Forward == (t.ValidTo != "") {
		o.fail("validTo", "is required for mode PERIOD and not allowed otherwise")
	}
	r.cfg.Temporal = t
}

// temporal validates a temporal table's columns and rejects settings that would drop or reorder
// rows.
func (v *validator) temporal(cfg *TableConfig) {
	t := cfg.Temporal
	if t == nil {
		switch s := cfg.Stream; {
		case s == nil:
		case s.Writable && cfg.Upsert == nil:
			v.fail("tableIndexConfig.streamConfigs: %s requires an upsertConfig, because a stream table without one cannot be written with SQL", keyWritable)
		case s.Commits != (StreamCommits{}) && (!s.Writable || s.Commits.Op != ""):
			v.fail("tableIndexConfig.streamConfigs: alluvium.commit.* and alluvium.op apply only to temporal tables (temporalConfig)")
		}
		return
	}
	valid := []string{t.ValidFrom}
	if !t.Forward {
		valid = append(valid, t.ValidTo)
	}
	if t.Forward && !t.RetainValid.Forever() {
		v.fail("temporalConfig.retainValidTime requires mode PERIOD: a FORWARD table must keep old rows, which become valid again when a newer row is deleted")
	}
	v.columns("temporalConfig.keyColumns", t.Key)
	v.columns("temporalConfig", valid)
	v.partitionBy(t)
	seen := map[string]bool{}
	for _, name := range append(slices.Clone(t.Key), valid...) {
		if seen[name] {
			v.fail("temporalConfig: column %q is specified more than once", name)
		}
		seen[name] = true
	}
	for _, name := range t.Key {
		if i := v.schema.Index(name); i >= 0 && !isTemporalKeyType(v.schema.Fields[i].Type) {
			v.fail("temporalConfig.keyColumns: column %q of type %s cannot be part of a key", name, v.schema.Fields[i].Type)
		}
	}
	var first Type
	for _, name := range valid {
		i := v.schema.Index(name)
		if i < 0 {
			continue
		}
		f := &v.schema.Fields[i]
		if !f.Type.IsTime() || f.Type.List || f.Type.ID == TypeTime {
			v.fail("temporalConfig: column %q of type %s is neither a date nor a timestamp", name, f.Type)
		} else if first != (Type{}) && first != f.Type {
			v.fail("temporalConfig: the valid-time columns must have the same type, not %s and %s", first, f.Type)
		}
		first = f.Type
	}
	for what, is := range map[string]bool{
		"uniqueKey": cfg.UniqueKey, "upsertConfig": cfg.Upsert != nil, "dedupConfig": cfg.Dedup != nil,
		"the debezium decoder": cfg.Stream != nil && cfg.Stream.Decoder == "debezium", "segmentsConfig.retentionTimeValue": cfg.Retention > 0, "task": len(cfg.Tasks) > 0,
		"tableIndexConfig.sortedColumn": cfg.Indexing.SortedColumn != "",
		"a UNIQUE constraint":           len(v.schema.Uniques)+len(v.schema.UniqueIndexes) > 0, "a FOREIGN KEY": len(v.schema.ForeignKeys) > 0,
	} {
		if is {
			v.fail("temporalConfig: %s is not supported yet for temporal tables", what)
		}
	}
}

// isTemporalKeyType reports whether equal values of t have equal bytes, as a key requires.
func isTemporalKeyType(t Type) bool {
	k := t.Kind()
	return k != KindInvalid && k != KindList && k != KindInterval && t.ID != TypeJSON && t.ID != TypeJSONB
}

// CheckHistory rejects schema changes that would alter a temporal table's history: dropping a key
// or valid-time column, or changing a key's encoding. Other columns may be dropped, and remain in
// history. renamed maps old names to new ones.
func (t *Temporal) CheckHistory(old, next *Schema, renamed map[string]string) error {
	was := map[string]string{}
	for from, to := range renamed {
		was[to] = from
	}
	for i := range old.Fields {
		f := &old.Fields[i]
		name := f.Name
		if now, ok := renamed[name]; ok {
			name = now
		}
		at := next.Index(name)
		if from, taken := was[name]; taken && from != f.Name {
			at = -1 // another column has its name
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

// sameKeys reports whether widening a to b preserves the key encoding.
func sameKeys(a, b Type) bool {
	switch is := b.Kind(); a.Kind() {
	case KindInt32:
		return is == KindInt32 || is == KindInt64 && !b.IsScaled()
	case KindFloat32:
		return is == KindFloat32 || is == KindFloat64
	default:
		return is == a.Kind() && (a == b || a.ID != TypeChar) // char(n) is blank-padded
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

// checkTemporal rejects changes to a live table's temporal mode, key or valid-time columns.
func checkTemporal(old, next *Temporal) error {
	switch {
	case old == nil && next == nil:
		return nil
	case old == nil || next == nil || old.Forward != next.Forward || old.ValidFrom != next.ValidFrom || old.ValidTo != next.ValidTo || !slices.Equal(old.Key, next.Key):
		return errors.New("temporalConfig cannot change, because existing rows depend on it; create a new table")
	}
	return nil
}

// ValidType returns the type of valid time: date, timestamp or timestamptz.
func (t *Table) ValidType() Type {
	return t.Schema.Fields[t.Schema.Index(t.Config.Temporal.ValidFrom)].Type
}
