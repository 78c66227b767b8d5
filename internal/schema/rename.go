package schema

import (
	"cmp"
	"slices"
)

// ExpressionKind says which dialect a stored expression is written in and how its names resolve.
type ExpressionKind uint8

// The kinds of stored expressions.
const (
	// ColumnExpression is the expression of a CHECK constraint, a generated column or an index. It
	// is in PostgreSQL's dialect, and its identifiers refer to table columns.
	ColumnExpression ExpressionKind = iota
	// RecordExpression is an ingestion transform, filter or aggregation. It is in Pinot's dialect.
	// Its names are case-sensitive, and a dotted name is one name.
	RecordExpression
	// MetricExpression is a dimension or the argument of an aggregation in a star-tree index. It is in
	// PostgreSQL's or Pinot's dialect, and its identifiers refer to table columns.
	MetricExpression
)

// ExpressionRenamer returns an expression with its column references renamed. names maps old names
// to new ones, and all of them apply at once. This package does not parse SQL, so callers supply
// the implementation (storedexpr.RenameColumns).
type ExpressionRenamer func(text string, kind ExpressionKind, names map[string]string) (string, error)

// Renamed returns a copy of the config with new column names in TimeColumn, ArrivalColumns,
// BucketKey, Temporal, Upsert, Dedup and Ingestion. names maps new names to old ones.
func (c *TableConfig) Renamed(names map[string]string) *TableConfig {
	if len(names) == 0 {
		return c
	}
	current := map[string]string{}
	for now, was := range names {
		current[was] = now
	}
	rename := func(name string) string { return cmp.Or(current[name], name) }
	renameAll := func(columns []string) []string {
		columns = slices.Clone(columns)
		for i, name := range columns {
			columns[i] = rename(name)
		}
		return columns
	}
	out := *c
	out.TimeColumn, out.ArrivalColumns, out.BucketKey = rename(c.TimeColumn), renameAll(c.ArrivalColumns), renameAll(c.BucketKey)
	out.Temporal, out.Ingestion = c.Temporal.Renamed(names), c.Ingestion.Renamed(names)
	if c.Upsert != nil {
		u := *c.Upsert
		u.Compare, u.Comparisons, u.Deleted = rename(u.Compare), renameAll(u.Comparisons), rename(u.Deleted)
		if len(u.Strategies) > 0 {
			u.Strategies = map[string]Strategy{}
			for column, s := range c.Upsert.Strategies {
				u.Strategies[rename(column)] = s
			}
		}
		out.Upsert = &u
	}
	if c.Dedup != nil {
		d := *c.Dedup
		d.Time = rename(d.Time)
		out.Dedup = &d
	}
	return &out
}
