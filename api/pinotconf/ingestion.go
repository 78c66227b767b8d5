package pinotconf

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// recordTimestamp is Pinot's transform function for filling a column with the timestamp of the
// stream record.
const recordTimestamp = schema.MetaPrefix + "recordTimestamp"

func (r *tableReader) readIngestion(o *object) {
	if o == nil {
		return
	}
	ing := &r.cfg.Ingestion
	for _, e := range o.children("enrichmentConfigs") {
		r.readEnrichment(e)
	}
	for _, t := range o.children("transformConfigs") {
		r.readTransform(t)
	}
	if f := o.child("filterConfig"); f != nil {
		ing.Filter = f.expression("filterFunction")
		f.done()
	}
	for _, s := range o.children("sourceFieldConfigs") {
		r.readSourceField(s)
	}
	for _, p := range o.children("privacyConfigs") {
		r.readProtection(p)
	}
	r.readComplexTypes(o.child("complexTypeConfig"))
	for _, a := range o.children("aggregationConfigs") {
		r.readAggregation(a)
	}
	if len(ing.Aggregations) > 0 {
		o.warn("aggregationConfigs", deferredRollupWarning)
	}
	if s := o.child("streamIngestionConfig"); s != nil {
		r.readStreamIngestion(s)
	}
	r.readBatchIngestion(o.child("batchIngestionConfig"))
	if a := o.child("avroConfig"); a != nil {
		ing.Avro.WriterAliases = a.boolean("writerAliases", false)
		ing.Avro.ReaderSchema, _ = a.str("readerSchema")
		a.done()
	}
	ing.Lenient = o.boolean("continueOnError", false)
	r.cfg.AutoColumns, _ = o.integer("autoColumnLimit", 0)
	o.reject("schemaConformingTransformerConfig", "schemaConformingTransformerV2Config")
	o.ignore("rowTimeValueCheck", "segmentTimeValueCheck", "retryOnSegmentBuildPrecheckFailure")
	o.done()
}

// deferredRollupWarning explains how ingestion aggregation differs from Pinot's.
const deferredRollupWarning = "rows are aggregated a few minutes after their segment is sealed, not during consumption. " +
	"Until then each record is a separate row, so count(*), row-level results and filters on metrics differ from Pinot; " +
	"querying a metric with its own aggregation, such as sum, gives the same result"

var groovy = regexp.MustCompile(`(?i)^groovy\s*\(`)

// expression returns the expression stored under key, or "" if the key is absent. It rejects Groovy
// scripts.
func (o *object) expression(key string) string {
	text, _ := o.str(key)
	if text = strings.TrimSpace(text); groovy.MatchString(text) {
		o.fail(key, "Groovy is not supported; use a SQL expression")
	}
	return text
}

func (r *tableReader) readTransform(o *object) {
	column, _ := o.str("columnName")
	switch function := o.expression("transformFunction"); {
	case column == "":
		o.fail("columnName", "is missing")
	case function == "":
		o.fail("transformFunction", "is missing")
	case r.computes(column):
		o.fail("columnName", "%q is specified more than once", column)
	case function == recordTimestamp:
		r.cfg.ArrivalColumns = append(r.cfg.ArrivalColumns, column)
	default:
		r.cfg.Ingestion.Transforms = append(r.cfg.Ingestion.Transforms, schema.Transform{Column: column, Expression: function})
	}
	o.done()
}

// computes reports whether a rule read so far already defines column.
func (r *tableReader) computes(column string) bool {
	ing := &r.cfg.Ingestion
	return slices.Contains(r.cfg.ArrivalColumns, column) ||
		slices.ContainsFunc(ing.Transforms, func(t schema.Transform) bool { return t.Column == column }) ||
		ing.Aggregation(column) != nil
}

// readEnrichment reads a Pinot enrichment config and converts it to transforms.
func (r *tableReader) readEnrichment(o *object) {
	if kind, _ := o.str("enricherType"); kind != "generateColumn" {
		o.fail("enricherType", "%q is not supported; use generateColumn", kind)
		return
	}
	o.silent("preComplexTypeTransform") // irrelevant, because values are computed in dependency order
	properties := o.child("properties")
	o.done()
	var functions *object
	if properties != nil {
		functions = properties.child("fieldToFunctionMap")
		properties.done()
	}
	if functions == nil {
		o.fail("properties", "has no fieldToFunctionMap")
		return
	}
	for _, column := range functions.unreadKeys() {
		if r.computes(column) {
			functions.fail(column, "is specified more than once")
		}
		r.cfg.Ingestion.Transforms = append(r.cfg.Ingestion.Transforms, schema.Transform{Column: column, Expression: functions.expression(column)})
	}
}

func (r *tableReader) readSourceField(o *object) {
	name, _ := o.str("name")
	if name == "" {
		o.fail("name", "is missing")
	}
	text, _ := o.str("dataType")
	elem, list := strings.CutSuffix(strings.ToUpper(text), "_ARRAY")
	t, err := parseDataType(strings.Replace(elem, "INTEGER", "INT", 1))
	if err != nil {
		o.fail("dataType", "%v", err)
	}
	if list {
		t = t.AsList()
	}
	if r.cfg.Ingestion.SourceTypes == nil {
		r.cfg.Ingestion.SourceTypes = map[string]schema.Type{}
	}
	r.cfg.Ingestion.SourceTypes[name] = t
	o.silent("preComplexTypeTransform") // irrelevant, because values are converted when they are read
	o.done()
}

func (r *tableReader) readComplexTypes(o *object) {
	if o == nil {
		return
	}
	delimiter, _ := o.str("delimiter")
	c := &schema.ComplexTypes{Delimiter: cmp.Or(delimiter, "."), Unnest: o.names("fieldsToUnnest")}
	slices.Sort(c.Unnest)
	if p := o.child("prefixesToRename"); p != nil && len(p.keys) > 0 {
		c.Prefixes = map[string]string{}
		for _, from := range p.unreadKeys() {
			c.Prefixes[from], _ = p.str(from)
		}
		if to := slices.Sorted(maps.Values(c.Prefixes)); len(slices.Compact(to)) < len(c.Prefixes) {
			o.fail("prefixesToRename", "two prefixes are renamed to the same name, which would make columns ambiguous")
		}
	}
	switch mode, _ := o.str("collectionNotUnnestedToJson"); strings.ToUpper(mode) {
	case "", "NON_PRIMITIVE":
	case "ALL", "NONE":
		o.warn("collectionNotUnnestedToJson", "has no effect: a multi-value column stores the array's elements, and any other column stores the array as JSON")
	default:
		o.fail("collectionNotUnnestedToJson", "%q is not one of NON_PRIMITIVE, ALL or NONE", mode)
	}
	r.cfg.Ingestion.Complex = c
	o.done()
}

var aggregationCall = regexp.MustCompile(`(?s)^(\w+)\s*\((.*)\)$`)

// precisionArgument matches the second argument of SUM_PRECISION. Pinot uses it to size buffers;
// Alluvium drops it.
var precisionArgument = regexp.MustCompile(`,\s*\d+\s*$`)

func (r *tableReader) readAggregation(o *object) {
	const key = "aggregationFunction"
	a := schema.Aggregation{}
	if a.Column, _ = o.str("columnName"); a.Column == "" || r.computes(a.Column) {
		o.fail("columnName", "column name %q is empty or specified more than once", a.Column)
	}
	text := o.expression(key)
	o.done()
	m := aggregationCall.FindStringSubmatch(text)
	if m == nil {
		o.fail(key, "%q is not an aggregation such as SUM(price)", text)
		return
	}
	a.Combine, a.Expression = strings.ToLower(strings.ReplaceAll(m[1], "_", "")), strings.TrimSpace(m[2])
	switch {
	case a.Combine == "sum", a.Combine == "min", a.Combine == "max":
	case a.Combine == "sumprecision":
		a.Combine, a.Expression = "sum", precisionArgument.ReplaceAllString(a.Expression, "")
	case a.Combine == "count" && a.Expression == "*":
		a.Combine, a.Expression = "sum", "1"
	case a.Combine == "count":
		a.Combine, a.Expression = "sum", "CASE WHEN ("+a.Expression+") IS NULL THEN 0 ELSE 1 END"
	default:
		o.fail(key, "%s is not supported; use SUM, SUM_PRECISION, COUNT, MIN or MAX", m[1])
	}
	r.cfg.Ingestion.Aggregations = append(r.cfg.Ingestion.Aggregations, a)
}

func (r *tableReader) readStreamIngestion(o *object) {
	for i, m := range o.children("streamConfigMaps") {
		if i == 0 {
			r.setStream(m)
		} else {
			r.others = append(r.others, m)
		}
	}
	o.reject("throttlingConfig", "topicIngestionPaused")
	o.ignore("columnMajorSegmentBuilderEnabled", "trackFilteredMessageOffsets", "parallelSegmentConsumptionPolicy",
		"enforceConsumptionInOrder", "pauselessConsumptionEnabled", "useEarliestOffset")
	o.done()
}

// readDimension reads the settings of a dimension table for LOOKUP.
func (r *tableReader) readDimension(o *object) {
	if r.cfg.Dimension = o.boolean("isDimTable", false); r.cfg.Dimension && r.typ != schema.Offline {
		o.fail("isDimTable", "a dimension table must be OFFLINE; to look up stream data, use LOOKUP on an upsert table without isDimTable")
	}
	if d := o.child("dimensionTableConfig"); d != nil {
		d.ignore("disablePreload")
		d.reject("errorOnDuplicatePrimaryKey")
		d.done()
	}
}

// ingestion validates the columns in ingestion rules. The query engine validates the expressions.
func (v *validator) ingestion(cfg *schema.TableConfig) {
	const path = "ingestionConfig.aggregationConfigs"
	ing := &cfg.Ingestion
	if ing.RollsUp() && cfg.Model().Versioned() {
		v.fail("%s: ingestion-time aggregation is not supported for upsert, dedup or temporal tables", path)
	}
	if ing.RollsUp() && cfg.Source() != schema.SourceStream {
		v.fail("%s: ingestion-time aggregation requires a stream; use MergeRollupTask for other tables", path)
	}
	aggregated := map[string]bool{}
	for _, a := range ing.Aggregations {
		aggregated[a.Column] = true
		v.columns(path, []string{a.Column})
	}
	for i := range v.schema.Fields {
		switch f := &v.schema.Fields[i]; {
		case aggregated[f.Name] && f.Role != schema.Metric:
			v.fail("%s: cannot aggregate column %q because it is not listed in metricFieldSpecs", path, f.Name)
		case len(aggregated) > 0 && f.Role == schema.Metric && !aggregated[f.Name]:
			v.fail("%s: the metric %q has no aggregation; every metric requires one", path, f.Name)
		case ing.RollsUp() && f.Role == schema.Metric && !f.Type.IsNumeric():
			v.fail("%s: metric %q has non-numeric type %s", path, f.Name, schema.DataTypeName(f.Type))
		}
	}
	if cfg.Tasks[schema.TaskLoadFiles] != nil && (cfg.Batch == nil || cfg.Stream != nil) {
		v.fail("task.taskTypeConfigsMap.%s: requires an OFFLINE table with batchIngestionConfig.batchConfigMaps", schema.TaskLoadFiles)
	} else if cfg.Tasks[schema.TaskLoadFiles] != nil && cfg.UniqueKey {
		v.fail("task.taskTypeConfigsMap.%s: cannot be combined with uniqueKey, upsertConfig or dedupConfig", schema.TaskLoadFiles)
	}
	v.unknownFields(cfg)
	if cfg.Dimension {
		v.primaryKey("isDimTable")
	}
	v.commitBoundaries(cfg)
	if s := cfg.Stream; s != nil && len(s.Others) > 0 && (cfg.Model() == schema.ModelUpsert || cfg.Source() != schema.SourceStream) {
		v.fail("ingestionConfig.streamIngestionConfig.streamConfigMaps: an upsert or dedup table can consume only one stream, " +
			"because records are not ordered across streams")
	}
}
