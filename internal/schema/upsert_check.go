package schema

import (
	"errors"
	"fmt"
	"slices"
)

// Comparable reports whether t can be a comparison column: it must be stored as an integer or
// float.
func Comparable(t Type) bool {
	k := t.Kind()
	return !t.List && (k == KindInt32 || k == KindInt64 || k == KindFloat32 || k == KindFloat64)
}

// CheckKey rejects a change to the primary key of an upsert or dedup table.
func CheckKey(old, next *Schema) error {
	same := func(oldName, nextName string) bool {
		was, is := &old.Fields[old.Index(oldName)], &next.Fields[next.Index(nextName)]
		return was.ID == is.ID && (was.Type.IsInteger() && is.Type.IsInteger() || was.Type.Kind() == is.Type.Kind() && !Rescales(was.Type, is.Type))
	}
	if !slices.EqualFunc(old.PrimaryKey, next.PrimaryKey, same) {
		return errors.New("cannot change the primary key or the types of its columns, because existing rows were deduplicated by that key; create a new table")
	}
	return nil
}

// CheckComparisonType rejects a widening of an upsert comparison column or a dedup time column after
// which the primary-key index could not compare old rows with new ones. The index encodes integers
// and floats differently.
func (c *TableConfig) CheckComparisonType(column string, from, to Type) error {
	compared := c.Upsert != nil && c.Upsert.ComparedBy(column) || c.Dedup != nil && c.Dedup.Time == column
	if compared && (from.IsInteger() && !to.IsInteger() || Rescales(from, to)) {
		return fmt.Errorf("cannot change column %q from %s to %s because it determines the order of rows with the same key", column, from, to)
	}
	return nil
}
