package pinotconf

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/indextype"
)

// Validate checks a table config against the schema: every named column exists, once, and has a
// type that suits its use. It reports the errors together.
func Validate(cfg *schema.TableConfig, s *schema.Schema) error {
	v := validator{schema: s}
	ix := &cfg.Indexing
	for _, t := range indextype.All {
		v.indexedColumns(t, ix)
	}
	v.columns("tableIndexConfig.noDictionaryColumns", ix.NoDictionary)
	if ix.SortedColumn != "" {
		v.columns("tableIndexConfig.sortedColumn", []string{ix.SortedColumn})
	}
	for column := range ix.Compression {
		v.columns("fieldConfigList", []string{column})
	}
	v.indexes(ix)
	v.jsonIndexes(ix)
	v.fstIndexes(ix)
	v.starTrees(ix)
	v.timestamps(ix)
	v.partitions(ix)
	v.timeColumn(cfg)
	v.arrivals(cfg.ArrivalColumns)
	v.ingestion(cfg)
	v.privacy(cfg)
	v.tasks(cfg.Tasks)
	v.uniqueKey(cfg)
	v.buckets(cfg, s)
	v.upsertColumns(cfg)
	v.temporal(cfg)
	slices.Sort(v.errs.messages)
	return v.errs.err()
}

type validator struct {
	schema *schema.Schema
	errs   messageList
}

func (v *validator) fail(format string, args ...any) {
	v.errs.add("", format, args...)
}

func (v *validator) buckets(cfg *schema.TableConfig, s *schema.Schema) {
	key := (&schema.Table{Schema: s, Config: cfg}).VersionKey()
	for i, name := range cfg.BucketKey {
		if !slices.Contains(key, name) {
			v.fail("bucketKey: column %q is not part of the key of a temporal or upsert table", name)
		} else if slices.Contains(cfg.BucketKey[:i], name) {
			v.fail("bucketKey: column %q appears twice", name)
		}
	}
	switch {
	case cfg.Buckets > schema.MaxBuckets:
		v.fail("buckets: must be at most %d", schema.MaxBuckets)
	case (cfg.Buckets > 1 || len(cfg.BucketKey) > 0) && cfg.Source() == schema.SourceStream:
		v.fail("buckets: applies only to tables that accept SQL writes; this table uses the partitions of its stream instead")
	}
}

// uniqueKey rejects unique constraints and foreign keys on a table with a stream, and validates the
// primary key if it is enforced.
func (v *validator) uniqueKey(cfg *schema.TableConfig) {
	if cfg.Stream != nil && len(v.schema.Uniques)+len(v.schema.ForeignKeys)+len(v.schema.UniqueIndexes) > 0 {
		v.fail("unique constraints and foreign keys are not supported on tables that ingest from a stream")
	}
	if !cfg.UniqueKey {
		return
	}
	v.primaryKey("uniqueKey")
}

// primaryKey checks that the schema has a primary key with supported column types. path is the
// setting that requires the key, for error messages.
func (v *validator) primaryKey(path string) {
	if len(v.schema.PrimaryKey) == 0 {
		v.fail("%s: the schema has no primaryKeyColumns", path)
	}
	for _, name := range v.schema.PrimaryKey {
		i := v.schema.Index(name)
		if i < 0 {
			continue // reported by Schema.Validate
		}
		if t := v.schema.Fields[i].Type; !t.Keyable() {
			v.fail("%s: column %q of type %s cannot be part of a key", path, name, t)
		}
	}
}

func (v *validator) columns(path string, names []string) {
	for _, n := range names {
		if v.schema.Index(n) < 0 {
			v.fail("%s: column %q does not exist in the schema%s", path, n, v.hint(n))
		}
	}
}

// hint returns a "did you mean" suffix, or "".
func (v *validator) hint(name string) string {
	const maxHints = 10 // each one compares name with every column
	if v.errs.full() || len(v.errs.messages) >= maxHints {
		return ""
	}
	var names []string
	for i := range v.schema.Fields {
		names = append(names, v.schema.Fields[i].Name)
	}
	if near, ok := nearest(name, names); ok {
		return fmt.Sprintf(", did you mean %s?", near)
	}
	return ""
}

// indexedColumns checks that the columns with an index of type t exist and support it.
func (v *validator) indexedColumns(t *segment.IndexType, ix *schema.IndexingConfig) {
	path := "tableIndexConfig." + t.ColumnsKey
	if t.FieldConfigLabel != "" {
		path = "fieldConfigList: " + t.FieldConfigLabel
	}
	names := t.Columns(ix)
	v.columns(path, names)
	for _, n := range names {
		if i := v.schema.Index(n); i >= 0 {
			if err := t.CheckColumn(&v.schema.Fields[i], ix); err != nil {
				v.fail("%s: %q: %v", path, n, err)
			}
		}
	}
}

func (v *validator) indexes(ix *schema.IndexingConfig) {
	for _, n := range ix.Inverted {
		if slices.Contains(ix.NoDictionary, n) {
			v.fail("tableIndexConfig.invertedIndexColumns: %q has no dictionary (noDictionaryColumns), but an inverted index requires one", n)
		}
	}
	for _, n := range slices.Concat(ix.Inverted, ix.Dictionary) {
		if i := v.schema.Index(n); i >= 0 && !v.schema.Fields[i].Type.AllowsDictionary() {
			v.fail("tableIndexConfig: %q of type %s cannot have a dictionary or an inverted index", n, schema.DataTypeName(v.schema.Fields[i].Type))
		}
	}
	for _, n := range ix.NoDictionary {
		if i := v.schema.Index(n); i >= 0 && needsDictionary(v.schema.Fields[i].Type) {
			v.fail("tableIndexConfig.noDictionaryColumns: cannot include %q, because type %s always has a dictionary",
				n, schema.DataTypeName(v.schema.Fields[i].Type))
		}
	}
	if i := v.schema.Index(ix.SortedColumn); i >= 0 && v.schema.Fields[i].Type.List {
		v.fail("tableIndexConfig.sortedColumn: %q is a multi-value column, which cannot be used for sorting", ix.SortedColumn)
	}
}

func needsDictionary(t schema.Type) bool { return !t.List && t.ID == schema.TypeSymbol }

func (v *validator) timeColumn(cfg *schema.TableConfig) {
	if cfg.TimeColumn == "" {
		return
	}
	const path = "segmentsConfig.timeColumnName"
	i := v.schema.Index(cfg.TimeColumn)
	if i < 0 {
		v.fail("%s: column %q does not exist in the schema%s", path, cfg.TimeColumn, v.hint(cfg.TimeColumn))
		return
	}
	f := &v.schema.Fields[i]
	if f.Role != schema.DateTime {
		v.fail("%s: column %q must be listed in dateTimeFieldSpecs", path, f.Name)
	}
}

// tasks validates the metric names in aggregationType settings. With a typo, the metric would
// silently be summed.
func (v *validator) tasks(all map[string]schema.TaskConfig) {
	for kind, c := range all {
		for key := range c {
			column, ok := strings.CutSuffix(key, ".aggregationType")
			if !ok {
				continue
			}
			path := fmt.Sprintf("task.taskTypeConfigsMap.%s.%s", kind, key)
			v.columns(path, []string{column})
			if i := v.schema.Index(column); i >= 0 && v.schema.Fields[i].Role != schema.Metric {
				v.fail("%s: column %q must be listed in metricFieldSpecs", path, column)
			}
		}
	}
}

func (v *validator) arrivals(names []string) {
	const path = "ingestionConfig.transformConfigs"
	v.columns(path, names)
	for _, n := range names {
		i := v.schema.Index(n)
		if i < 0 {
			continue
		}
		f := &v.schema.Fields[i]
		fits := f.Type.IsTime() || f.Type.IsInteger() && f.Type.ID != schema.TypeInt16 && f.Format.Kind != schema.FormatSimpleDate
		if !fits || f.Type.List {
			v.fail("%s: column %q of type %s cannot store the timestamp of a stream record", path, n, schema.DataTypeName(f.Type))
		}
	}
}
