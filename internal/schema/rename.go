package schema

import "slices"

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
// BucketKey, Temporal and Ingestion. names maps new names to old ones.
func (c *TableConfig) Renamed(names map[string]string) *TableConfig {
	if len(names) == 0 {
		return c
	}
	out := *c
	out.ArrivalColumns, out.Temporal = slices.Clone(c.ArrivalColumns), c.Temporal.Renamed(names)
	out.Ingestion, out.BucketKey = c.Ingestion.Renamed(names), slices.Clone(c.BucketKey)
	for now, was := range names {
		if i := slices.Index(c.BucketKey, was); i >= 0 {
			out.BucketKey[i] = now
		}
		if c.TimeColumn == was {
			out.TimeColumn = now
		}
		if i := slices.Index(c.ArrivalColumns, was); i >= 0 {
			out.ArrivalColumns[i] = now
		}
	}
	return &out
}
