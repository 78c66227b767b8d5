package schema

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Ingestion says how records become rows, beyond that each column takes the value of its
// name. The zero value says nothing else.
type Ingestion struct {
	// Transforms compute columns, or values that only other expressions use.
	Transforms []Transform `json:",omitempty"`
	// Filter is an expression that is true for the rows that are dropped; "" keeps all.
	Filter string `json:",omitempty"`
	// SourceTypes are the types of values of records that expressions use and no column keeps.
	// Those that it lacks follow from their use.
	SourceTypes map[string]Type `json:",omitempty"`
	// Complex is not nil where names of columns reach into nested records.
	Complex *ComplexTypes `json:",omitempty"`
	// Aggregations say what each record contributes to the metrics.
	Aggregations []Aggregation `json:",omitempty"`
	// SumMetrics lets rows that differ in nothing but their metrics be added up.
	SumMetrics bool `json:",omitempty"`
	// Lenient keeps a row of which a value does not fit, without that value.
	Lenient bool `json:",omitempty"`
	// Privacy says what becomes of columns in the end. It also holds for rows that SQL writes.
	Privacy []Protection `json:",omitempty"`
	// ExpressionNames is set in older rules whose columns were renamed since. It maps the names in
	// the expressions above to the current names of the columns.
	ExpressionNames map[string]string `json:",omitempty"`
}

// Transform computes a value of a row by an expression in Pinot's dialect.
type Transform struct {
	Column, Expression string
}

// ComplexTypes says how nested records are made flat.
type ComplexTypes struct {
	// Delimiter stands between the keys in a name.
	Delimiter string
	// Unnest are the arrays that give a row for each element, outer ones first.
	Unnest []string `json:",omitempty"`
	// Prefixes maps beginnings of names in records to those that columns have in their place.
	Prefixes map[string]string `json:",omitempty"`
}

// Aggregation is a metric that sums up the records which are equal in all other columns.
type Aggregation struct {
	Column string
	// Combine is sum, min or max; Expression is what one record contributes.
	Combine, Expression string
}

// RollsUp tells whether rows that differ in nothing but their metrics may become one.
func (n *Ingestion) RollsUp() bool { return n.SumMetrics || len(n.Aggregations) > 0 }

// Combines returns for each aggregated metric how its values are combined.
func (n *Ingestion) Combines() map[string]string {
	out := map[string]string{}
	for _, a := range n.Aggregations {
		out[a.Column] = a.Combine
	}
	return out
}

// Aggregation returns that of a metric, nil if it has none.
func (n *Ingestion) Aggregation(column string) *Aggregation {
	if i := slices.IndexFunc(n.Aggregations, func(a Aggregation) bool { return a.Column == column }); i >= 0 {
		return &n.Aggregations[i]
	}
	return nil
}

// Equal tells whether both make the same rows of any records.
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

// Names of what a stream knows of a record beside its value, as Pinot spells them.
const (
	RecordKey    = "__key"
	HeaderPrefix = "__header$"
	MetaPrefix   = "__metadata$"
)

// IsRecordPart tells the names of a record's key, headers and metadata.
func IsRecordPart(name string) bool {
	return name == RecordKey || strings.HasPrefix(name, HeaderPrefix) || strings.HasPrefix(name, MetaPrefix)
}

// GeneratedStored is Field.Identity of a column that is GENERATED ALWAYS AS (Computed) STORED.
const GeneratedStored = "stored"

// ingestion checks what the rules say of columns. Their expressions are for the query engine.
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
