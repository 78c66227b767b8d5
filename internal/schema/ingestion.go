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
	// Aggregations say what each record contributes to the metrics.
	Aggregations []Aggregation `json:",omitempty"`
	// SumMetrics enables rollup: rows that differ only in metrics may be summed.
	SumMetrics bool `json:",omitempty"`
	// Lenient keeps a row with an invalid value and drops only that value.
	Lenient bool `json:",omitempty"`
	// Privacy rules are applied last, and also to rows written by SQL.
	Privacy []Protection `json:",omitempty"`
	// ExpressionNames is set in older rules whose columns were renamed since. It maps the names in
	// the expressions above to the current names of the columns.
	ExpressionNames map[string]string `json:",omitempty"`
}

// Transform computes a value of a row by an expression in Pinot's dialect.
type Transform struct {
	Column, Expression string
}

// ComplexTypes configures the flattening of nested records.
type ComplexTypes struct {
	// Delimiter joins nested keys in a column name.
	Delimiter string
	// Unnest are the arrays that give a row for each element, outer ones first.
	Unnest []string `json:",omitempty"`
	// Prefixes maps record field prefixes to the column name prefixes that replace them.
	Prefixes map[string]string `json:",omitempty"`
}

// Aggregation is a metric that is rolled up over records with equal dimensions.
type Aggregation struct {
	Column string
	// Combine is sum, min or max; Expression is what one record contributes.
	Combine, Expression string
}

// RollsUp reports whether rows that differ only in metrics may be merged.
func (n *Ingestion) RollsUp() bool { return n.SumMetrics || len(n.Aggregations) > 0 }

// Combines returns for each aggregated metric how its values are combined.
func (n *Ingestion) Combines() map[string]string {
	out := map[string]string{}
	for _, a := range n.Aggregations {
		out[a.Column] = a.Combine
	}
	return out
}

// Aggregation returns a metric's aggregation, or nil.
func (n *Ingestion) Aggregation(column string) *Aggregation {
	if i := slices.IndexFunc(n.Aggregations, func(a Aggregation) bool { return a.Column == column }); i >= 0 {
		return &n.Aggregations[i]
	}
	return nil
}

// Equal reports whether the rules are identical.
func (n *Ingestion) Equal(o *Ingestion) bool { return reflect.DeepEqual(n, o) }

// Renamed returns the rules under new column names. names maps new names to old ones. Expressions
// keep their text: see ExpressionNames.
func (n Ingestion) Renamed(names map[string]string) Ingestion {
	current := map[string]string{}
	for now, was := range names {
		current[was] = now
	}
	rename := func(name string) string { return cmp.Or(current[name], name) }
	n.Transforms, n.Aggregations, n.Privacy = slices.Clone(n.Transforms), slices.Clone(n.Aggregations), slices.Clone(n.Privacy)
	for i := range n.Transforms {
		n.Transforms[i].Column = rename(n.Transforms[i].Column)
	}
	for i := range n.Aggregations {
		n.Aggregations[i].Column = rename(n.Aggregations[i].Column)
	}
	for i := range n.Privacy {
		n.Privacy[i].Column = rename(n.Privacy[i].Column)
	}
	if len(names) > 0 && (len(n.Transforms)+len(n.Aggregations) > 0 || n.Filter != "") {
		composed := maps.Clone(current)
		for written, was := range n.ExpressionNames {
			composed[written] = rename(was)
		}
		n.ExpressionNames = composed
	}
	return n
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

// GeneratedStored is Field.Identity of a column that is GENERATED ALWAYS AS (Computed) STORED.
const GeneratedStored = "stored"

// ingestion validates the columns in ingestion rules. The query engine validates the expressions.
func (v *validator) ingestion(cfg *TableConfig) {
	const path = "ingestionConfig.aggregationConfigs"
	n := &cfg.Ingestion
	if n.RollsUp() && (cfg.Replaces() || cfg.Temporal != nil) {
		v.fail("%s: ingestion-time aggregation is not supported for upsert, dedup or temporal tables", path)
	}
	if n.RollsUp() && !cfg.Consumes() {
		v.fail("%s: ingestion-time aggregation requires a stream; use MergeRollupTask for other tables", path)
	}
	aggregated := map[string]bool{}
	for _, a := range n.Aggregations {
		aggregated[a.Column] = true
		v.columns(path, []string{a.Column})
	}
	for i := range v.schema.Fields {
		switch f := &v.schema.Fields[i]; {
		case aggregated[f.Name] && f.Role != Metric:
			v.fail("%s: %q is not one of metricFieldSpecs", path, f.Name)
		case len(aggregated) > 0 && f.Role == Metric && !aggregated[f.Name]:
			v.fail("%s: the metric %q has no aggregation", path, f.Name)
		case n.RollsUp() && f.Role == Metric && !f.Type.IsNumeric():
			v.fail("%s: metric %q has non-numeric type %s", path, f.Name, dataTypeName(f.Type))
		}
	}
	if cfg.Tasks[TaskLoadFiles] != nil && (cfg.Batch == nil || cfg.Stream != nil || cfg.UniqueKey) {
		v.fail("task.taskTypeConfigsMap.%s: requires an OFFLINE table that has batchIngestionConfig.batchConfigMaps and does not set uniqueKey, upsertConfig or dedupConfig", TaskLoadFiles)
	}
	if cfg.Dimension {
		v.primaryKey("isDimTable")
	}
	if s := cfg.Stream; s != nil && len(s.Others) > 0 && (cfg.Replaces() || !cfg.Consumes()) {
		v.fail("ingestionConfig.streamIngestionConfig.streamConfigMaps: an upsert or dedup table can consume only one stream, because records are not ordered across streams")
	}
}
