package pinotconf

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/indextype"
)

// editObject applies edit to a JSON object, preserving the spelling of numbers.
func editObject(doc []byte, edit func(root map[string]any)) ([]byte, error) {
	d := json.NewDecoder(strings.NewReader(string(doc)))
	d.UseNumber()
	var root map[string]any
	if err := d.Decode(&root); err != nil {
		return nil, err
	}
	edit(root)
	return json.Marshal(root)
}

// RenameSchema returns a schema document with another name.
func RenameSchema(doc []byte, name string) ([]byte, error) {
	return editObject(doc, func(root map[string]any) { root["schemaName"] = name })
}

// RenameTable changes the table name in a table config.
func RenameTable(doc []byte, name string) ([]byte, error) {
	return editObject(doc, func(config map[string]any) {
		old, _ := config["tableName"].(string)
		_, typ := schema.SplitTableName(old)
		config["tableName"] = name
		if typ != "" {
			config["tableName"] = name + "_" + string(typ)
		}
		if segments, ok := config["segmentsConfig"].(map[string]any); ok && segments["schemaName"] != nil {
			segments["schemaName"] = name
		}
	})
}

// RenameInConfig renames a column throughout a table config. Validate catches any missed reference.
func RenameInConfig(doc []byte, old, now string, rename schema.ExpressionRenamer) ([]byte, error) {
	r := &renamer{old: old, now: now, rename: rename}
	out, err := editObject(doc, func(config map[string]any) {
		for key, part := range config {
			switch key {
			case "ingestionConfig":
				config[key] = r.value(key, part, schema.RecordExpression)
			case "tableIndexConfig", "fieldConfigList", "segmentsConfig", "upsertConfig", "dedupConfig", "temporalConfig":
				config[key] = r.value(key, part, schema.MetricExpression)
			case "task":
				r.aggregations(part)
			}
		}
	})
	return out, cmp.Or(err, r.err)
}

// renamer replaces a column's name in the sections of a config.
type renamer struct {
	old, now string
	rename   schema.ExpressionRenamer
	err      error // the first expression that could not be renamed
}

// nonColumnKeys are the keys whose values never name columns.
var nonColumnKeys = map[string]bool{
	"streamConfigs": true, "streamConfigMaps": true, "schemaName": true, "replication": true, "encodingType": true, "indexType": true,
	"indexTypes": true, "compressionCodec": true, "batchIngestionConfig": true, "complexTypeConfig": true, "sourceFieldConfigs": true,
	"enricherType": true, "functionName": true, "mode": true, "periodName": true, "granularity": true, "defaultPartialUpsertStrategy": true,
}

// holdsExpression are the keys whose values are expressions.
var holdsExpression = map[string]bool{"expression": true, "transformFunction": true, "filterFunction": true}

// aggregations renames the column in task settings of the form <metric>.aggregationType.
func (r *renamer) aggregations(section any) {
	const suffix = ".aggregationType"
	task, _ := section.(map[string]any)
	types, _ := task["taskTypeConfigsMap"].(map[string]any)
	for _, part := range types {
		if keys, _ := part.(map[string]any); keys[r.old+suffix] != nil {
			keys[r.now+suffix] = keys[r.old+suffix]
			delete(keys, r.old+suffix)
		}
	}
}

func (r *renamer) value(key string, v any, kind schema.ExpressionKind) any {
	if nonColumnKeys[key] {
		return v
	}
	switch v := v.(type) {
	case string:
		if holdsExpression[key] || key == "aggregationFunction" && strings.Contains(v, "(") {
			return r.expression(v, kind)
		}
		// The entries of a star-tree's functionColumnPairs have the form FUNCTION__column.
		if f, column, ok := strings.Cut(v, "__"); ok && column == r.old && key == "functionColumnPairs" {
			return f + "__" + r.now
		}
		if column, g, ok := schema.ParseTruncated(v); ok && column == r.old && key == "dimensionsSplitOrder" {
			return "$" + r.now + "$" + g.String()
		}
		if v == r.old {
			return r.now
		}
	case []any:
		for i := range v {
			v[i] = r.value(key, v[i], kind)
		}
	case map[string]any:
		out := make(map[string]any, len(v))
		for k, part := range v {
			if text, ok := part.(string); ok && key == "fieldToFunctionMap" {
				part = r.expression(text, kind)
			} else {
				part = r.value(k, part, kind)
			}
			if k == r.old && (byColumn[key] || indextype.IsConfigsKey(key)) {
				k = r.now
			}
			out[k] = part
		}
		return out
	}
	return v
}

// expression renames the column in an expression. A failure is recorded in r.err.
func (r *renamer) expression(text string, kind schema.ExpressionKind) string {
	if r.err != nil || strings.TrimSpace(text) == "" {
		return text
	}
	if r.rename == nil {
		r.err = errors.New("cannot rename a column that is used in an expression: this process was started without a SQL parser")
		return text
	}
	out, err := r.rename(text, kind, map[string]string{r.old: r.now})
	if err != nil {
		r.err = fmt.Errorf("cannot rename column %q in the expression %s: %w", r.old, text, err)
		return text
	}
	return out
}

// byColumn lists the config sections whose keys are column names, except those of index types.
var byColumn = map[string]bool{"columnPartitionMap": true, "noDictionaryConfig": true,
	"partialUpsertStrategies": true, "fieldToFunctionMap": true, "jsonPathIndexes": true}
