package pinotconf

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// upsertColumns validates the columns of upsertConfig and dedupConfig.
func (v *validator) upsertColumns(cfg *schema.TableConfig) {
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
					v.fail("upsertConfig.defaultPartialUpsertStrategy: %s cannot be applied to column %q of type %s; set a strategy for that column",
						u.Default, f.Name, schema.DataTypeName(f.Type))
				}
			}
		}
	}
	for key, value := range cfg.Tasks[schema.TaskMerge] {
		if cfg.Model().Versioned() && strings.HasSuffix(key, "mergeType") && strings.EqualFold(value, "rollup") {
			v.fail("task.taskTypeConfigsMap.%s.%s: upsert and dedup tables cannot be rolled up", schema.TaskMerge, key)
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
	if t := v.schema.Fields[i].Type; !schema.Comparable(t) {
		v.fail("%s: column %q of type %s cannot be a comparison column; use a numeric type of up to 64 bits or a time type",
			path, column, schema.DataTypeName(t))
	}
}

func (v *validator) deleted(column string) {
	if column == "" {
		return
	}
	const path = "upsertConfig.deleteRecordColumn"
	v.columns(path, []string{column})
	if i := v.schema.Index(column); i >= 0 && (v.schema.Fields[i].Type.Kind() != schema.KindBool || v.schema.Fields[i].Type.List) {
		v.fail("%s: column %q must have type BOOLEAN, not %s", path, column, schema.DataTypeName(v.schema.Fields[i].Type))
	}
}

// isKeyOrComparison reports whether column is a primary key or comparison column. Partial upsert
// strategies do not apply to such columns.
func (v *validator) isKeyOrComparison(column string, u *schema.UpsertConfig) bool {
	for _, k := range v.schema.PrimaryKey {
		if k == column {
			return true
		}
	}
	return u.ComparedBy(column)
}

func (v *validator) merged(column string, s schema.Strategy, u *schema.UpsertConfig) {
	path := "upsertConfig.partialUpsertStrategies." + column
	v.columns(path, []string{column})
	i := v.schema.Index(column)
	switch {
	case i < 0:
	case v.isKeyOrComparison(column, u):
		v.fail("%s: primary key and comparison columns cannot have a merge strategy", path)
	case !strategyAccepts(s, v.schema.Fields[i].Type):
		v.fail("%s: %s cannot be applied to type %s", path, s, schema.DataTypeName(v.schema.Fields[i].Type))
	}
}

// strategyAccepts reports whether the strategy applies to t.
func strategyAccepts(s schema.Strategy, t schema.Type) bool {
	switch s {
	case schema.Append, schema.Union:
		return t.List
	case schema.Increment:
		return t.IsNumeric() || !t.List && t.ID == schema.TypeMoney
	case schema.Max, schema.Min:
		return schema.Comparable(t) || !t.List && t.Kind() == schema.KindDecimal
	}
	return true
}
