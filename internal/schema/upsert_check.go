package schema

import (
	"errors"
	"fmt"
)

// Comparable reports whether t can be a comparison column: it must be stored as an integer or
// float.
func Comparable(t Type) bool {
	k := t.Kind()
	return !t.List && (k == KindInt32 || k == KindInt64 || k == KindFloat32 || k == KindFloat64)
}

// CheckKey rejects a change to the primary key of an upsert or dedup table. renamed maps old names
// to new ones.
func CheckKey(old, next *Schema, renamed map[string]string) error {
	changed := len(old.PrimaryKey) != len(next.PrimaryKey)
	for i := 0; !changed && i < len(old.PrimaryKey); i++ {
		name := old.PrimaryKey[i]
		if now, ok := renamed[name]; ok {
			name = now
		}
		was, is := old.Index(old.PrimaryKey[i]), next.Index(name)
		changed = next.PrimaryKey[i] != name || was < 0 || is < 0 || old.Fields[was].Type.Kind() != next.Fields[is].Type.Kind()
	}
	if changed {
		return errors.New("cannot change the primary key or the types of its columns, because existing rows were deduplicated by that key; create a new table")
	}
	return nil
}

// CheckComparisonType rejects a widening of an upsert comparison column or a dedup time column after
// which the primary-key index could not compare old rows with new ones. The index encodes integers
// and floats differently.
func (c *TableConfig) CheckComparisonType(column string, from, to Type) error {
	compared := c.Upsert != nil && c.Upsert.ComparedBy(column) || c.Dedup != nil && c.Dedup.Time == column
	if compared && from.IsInteger() && !to.IsInteger() {
		return fmt.Errorf("cannot change column %q from %s to %s because it determines the order of rows with the same key", column, from, to)
	}
	return nil
}
