package schema

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Ingestion holds the rules that turn records into rows. With the zero value, each column takes the
// record field of the same name.
type Ingestion struct {
	// Transforms compute columns, or values that only other expressions use.
	Transforms []Transform `json:",omitempty"`
	// Filter is an expression that is true for the rows that are dropped; "" keeps all.
	Filter string `json:",omitempty"`
	// SourceTypes declares the types of record fields that only expressions use. Undeclared types
	// are inferred.
	SourceTypes map[string]Type `json:",omitempty"`
	// Complex, if set, flattens nested records.
	Complex *ComplexTypes `json:",omitempty"`
	// Aggregations define how metric columns are computed from records during ingestion rollup.
	Aggregations []Aggregation `json:",omitempty"`
	// SumMetrics enables rollup: rows that differ only in metrics may be summed.
	SumMetrics bool `json:",omitempty"`
	// Lenient keeps a row with an invalid value and drops only that value.
	Lenient bool `json:",omitempty"`
	// Avro configures how Avro fields are matched to columns.
	Avro AvroResolution `json:",omitzero"`
	// Privacy rules are applied last, and also to rows written by SQL.
	Privacy []Protection `json:",omitempty"`
	// ExpressionNames is set only in an old version of the rules, if columns have been renamed
	// since. It maps the names in the expressions above to the current column names.
	ExpressionNames map[string]string `json:",omitempty"`
}

// AvroResolution enables aliases and defaults ("Schema Resolution" in the Avro specification).
type AvroResolution struct {
	// WriterAliases lets a field match a column through the aliases in the record's own schema.
	WriterAliases bool
	// ReaderSchema supplies aliases and defaults for fields that a record's schema lacks.
	ReaderSchema string
}

// Transform computes a column or intermediate value from an expression in Pinot's SQL dialect.
type Transform struct {
	Column, Expression string
}

// ComplexTypes configures the flattening of nested records.
type ComplexTypes struct {
	// Delimiter joins nested keys in a column name.
	Delimiter string
	// Unnest lists the arrays that are expanded to one row per element, outermost first.
	Unnest []string `json:",omitempty"`
	// Prefixes maps record field prefixes to the column name prefixes that replace them.
	Prefixes map[string]string `json:",omitempty"`
}

// Aggregation is a metric that is rolled up over records with equal dimensions.
type Aggregation struct {
	Column string
	// Expression is evaluated for each input record. Combine is the function that aggregates the
	// results: sum, min or max.
	Combine, Expression string
}

// RollsUp reports whether rows that differ only in metrics may be merged.
func (ing *Ingestion) RollsUp() bool { return ing.SumMetrics || len(ing.Aggregations) > 0 }

// Combines returns the aggregate function (sum, min or max) of each aggregated metric.
func (ing *Ingestion) Combines() map[string]string {
	out := map[string]string{}
	for _, a := range ing.Aggregations {
		out[a.Column] = a.Combine
	}
	return out
}

// CombinesDifferently returns a metric that ing and other both aggregate, but with different functions, or "".
func (ing *Ingestion) CombinesDifferently(other *Ingestion) string {
	function := func(rules *Ingestion, column string) string {
		if a := rules.Aggregation(column); a != nil {
			return a.Combine
		} else if rules.SumMetrics {
			return "sum"
		}
		return ""
	}
	for _, a := range slices.Concat(ing.Aggregations, other.Aggregations) {
		if x, y := function(ing, a.Column), function(other, a.Column); x != "" && y != "" && x != y {
			return a.Column
		}
	}
	return ""
}

// Aggregation returns a metric's aggregation, or nil.
func (ing *Ingestion) Aggregation(column string) *Aggregation {
	if i := slices.IndexFunc(ing.Aggregations, func(a Aggregation) bool { return a.Column == column }); i >= 0 {
		return &ing.Aggregations[i]
	}
	return nil
}

// Equal reports whether the rules are identical.
func (ing *Ingestion) Equal(o *Ingestion) bool { return reflect.DeepEqual(ing, o) }

// Renamed returns a copy of the ingestion rules with columns renamed. names maps new names to old
// ones. The text of expressions keeps the old names, and ExpressionNames records their mapping to
// the new ones.
func (ing Ingestion) Renamed(names map[string]string) Ingestion {
	current := map[string]string{}
	for now, was := range names {
		current[was] = now
	}
	rename := func(name string) string { return cmp.Or(current[name], name) }
	ing.Transforms, ing.Aggregations, ing.Privacy = slices.Clone(ing.Transforms), slices.Clone(ing.Aggregations), slices.Clone(ing.Privacy)
	for i := range ing.Transforms {
		ing.Transforms[i].Column = rename(ing.Transforms[i].Column)
	}
	for i := range ing.Aggregations {
		ing.Aggregations[i].Column = rename(ing.Aggregations[i].Column)
	}
	for i := range ing.Privacy {
		ing.Privacy[i].Column = rename(ing.Privacy[i].Column)
	}
	if len(names) > 0 && (len(ing.Transforms)+len(ing.Aggregations) > 0 || ing.Filter != "") {
		composed := maps.Clone(current)
		for written, was := range ing.ExpressionNames {
			composed[written] = rename(was)
		}
		ing.ExpressionNames = composed
	}
	return ing
}

// Pinot's names for a stream record's key, headers and metadata.
const (
	RecordKey    = "__key"
	HeaderPrefix = "__header$"
	MetaPrefix   = "__metadata$"
)

// IsRecordPart reports whether name refers to a record's key, headers or metadata.
func IsRecordPart(name string) bool {
	return name == RecordKey || strings.HasPrefix(name, HeaderPrefix) || strings.HasPrefix(name, MetaPrefix)
}

// GeneratedStored is the value of Field.Identity for a column declared GENERATED ALWAYS AS (expr)
// STORED. Field.Computed holds the expression.
const GeneratedStored = "stored"

// BatchSource is a location from which the cluster loads files automatically.
type BatchSource struct {
	// URI is a prefix in S3 or a directory.
	URI string
	// Include and Exclude are globs on file paths. By default, all files are included and none
	// excluded.
	Include, Exclude string
	// Format is the file format; "" infers it from file names.
	Format string
	// Delimiter, Header and Null are CSV options; "" autodetects.
	Delimiter, Header, Null string
}

// BatchConfig specifies the files that SegmentGenerationAndPushTask loads.
type BatchConfig struct {
	Sources []BatchSource
	// Refresh makes each load replace all rows of the table.
	Refresh bool
}
