package schema

import (
	"errors"
	"fmt"
	"strings"
)

// upsertColumns validates the columns of upsertConfig and dedupConfig.
func (v *validator) upsertColumns(cfg *TableConfig) {
	if u := cfg.Upsert; u != nil {
		v.primaryKey("upsertConfig")
		v.comparisonColumn("upsertConfig.comparisonColumns", u.Compare, u.TTL > 0 || u.DeletedTTL > 0)
		for _, c := range u.Comparisons {
			v.comparisonColumn("upsertConfig.comparisonColumns", c, false)
		}
		v.deleted(u.Deleted)
		for column, s := range u.Strategies {
			v.merged(column, s, u)
		}
		if u.Default != "" {
			for i := range v.schema.Fields {
				f := &v.schema.Fields[i]
				if _, own := u.Strategies[f.Name]; !own && !v.isKeyOrComparison(f.Name, u) && !strategyAccepts(u.Default, f.Type) {
					v.fail("upsertConfig.defaultPartialUpsertStrategy: %s cannot be applied to column %q of type %s; set a strategy for that column", u.Default, f.Name, dataTypeName(f.Type))
				}
			}
		}
	}
	for key, value := range cfg.Tasks[TaskMerge] {
		if cfg.Colocated() && strings.HasSuffix(key, "mergeType") && strings.EqualFold(value, "rollup") {
			v.fail("task.taskTypeConfigsMap.%s.%s: upsert and dedup tables cannot be rolled up", TaskMerge, key)
		}
	}
	if d := cfg.Dedup; d != nil {
		v.primaryKey("dedupConfig")
		v.comparisonColumn("dedupConfig.dedupTimeColumn", d.Time, d.TTL > 0)
	}
}

// comparisonColumn validates a column that orders the rows of a key.
func (v *validator) comparisonColumn(path, column string, needed bool) {
	if column == "" {
		if needed {
			v.fail("%s: a TTL requires exactly one comparison column", path)
		}
		return
	}
	i := v.schema.Index(column)
	if i < 0 {
		v.columns(path, []string{column})
		return
	}
	if t := v.schema.Fields[i].Type; !Comparable(t) {
		v.fail("%s: %q of type %s is not supported; use a number of up to 64 bits or a time type", path, column, dataTypeName(t))
	}
}

// Comparable reports whether t can be a comparison column: it must be stored as an integer or
// float.
func Comparable(t Type) bool {
	k := t.Kind()
	return !t.List && (k == KindInt32 || k == KindInt64 || k == KindFloat32 || k == KindFloat64)
}

func (v *validator) deleted(column string) {
	if column == "" {
		return
	}
	const path = "upsertConfig.deleteRecordColumn"
	v.columns(path, []string{column})
	if i := v.schema.Index(column); i >= 0 && (v.schema.Fields[i].Type.Kind() != KindBool || v.schema.Fields[i].Type.List) {
		v.fail("%s: column %q must have type BOOLEAN, not %s", path, column, dataTypeName(v.schema.Fields[i].Type))
	}
}

// isKeyOrComparison reports whether column is exempt from merging.
func (v *validator) isKeyOrComparison(column string, u *UpsertConfig) bool {
	for _, k := range v.schema.PrimaryKey {
		if k == column {
			return true
		}
	}
	return u.ComparedBy(column)
}

func (v *validator) merged(column string, s Strategy, u *UpsertConfig) {
	path := "upsertConfig.partialUpsertStrategies." + column
	v.columns(path, []string{column})
	i := v.schema.Index(column)
	switch {
	case i < 0:
	case v.isKeyOrComparison(column, u):
		v.fail("%s: primary key and comparison columns cannot have a merge strategy", path)
	case !strategyAccepts(s, v.schema.Fields[i].Type):
		v.fail("%s: %s cannot be applied to type %s", path, s, dataTypeName(v.schema.Fields[i].Type))
	}
}

// strategyAccepts reports whether the strategy applies to t.
func strategyAccepts(s Strategy, t Type) bool {
	switch s {
	case Append, Union:
		return t.List
	case Increment, Max, Min:
		return Comparable(t) || !t.List && t.Kind() == KindDecimal
	}
	return true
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
		return errors.New("the primary key and its types cannot change, because existing rows were deduplicated by it; create a new table")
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
