package pinotconf

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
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

// PatchTable applies JSON merge patches to a table config, in order. null deletes a key.
func PatchTable(doc []byte, patches []map[string]any) ([]byte, error) {
	return editObject(doc, func(root map[string]any) {
		for _, patch := range patches {
			merge(root, patch)
		}
	})
}

func merge(into, patch map[string]any) {
	for key, v := range patch {
		old, isOld := into[key].(map[string]any)
		next, isNext := v.(map[string]any)
		switch {
		case v == nil:
			delete(into, key)
		case isOld && isNext:
			merge(old, next)
		default:
			into[key] = v
		}
	}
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

// RenameInConfig is RenameInTable for a document.
func RenameInConfig(doc []byte, old, now string, rename schema.ExpressionRenamer) ([]byte, error) {
	cfg, name, typ, err := ParseDeclaredTable(doc)
	if err != nil {
		return nil, err
	}
	if err := RenameInTable(cfg, old, now, rename); err != nil {
		return nil, err
	}
	return TableDocument(name, typ, cfg), nil
}

// RenameInTable renames a column throughout a table config, in place.
func RenameInTable(cfg *schema.TableConfig, old, now string, rename schema.ExpressionRenamer) error {
	r := &renamer{old: old, now: now, rename: rename}
	*cfg = *cfg.Renamed(map[string]string{now: old})
	ing := &cfg.Ingestion
	ing.ExpressionNames = nil // the expressions are rewritten instead
	ing.Filter = r.expression(ing.Filter, schema.RecordExpression)
	for i, t := range ing.Transforms {
		ing.Transforms[i].Expression = r.expression(t.Expression, schema.RecordExpression)
	}
	for i, a := range ing.Aggregations {
		ing.Aggregations[i].Expression = r.expression(a.Expression, schema.RecordExpression)
	}
	r.indexes(&cfg.Indexing)
	renameKey(cfg.Indexing.Partition, old, now)
	for i := range cfg.Indexing.StarTrees {
		r.starTree(&cfg.Indexing.StarTrees[i])
	}
	for _, task := range cfg.Tasks {
		renameKey(task, old+".aggregationType", now+".aggregationType")
	}
	return r.err
}

// RemoveFromIndexes removes the indexes and the encoding settings of a column, in place. It leaves
// the star-trees alone.
func RemoveFromIndexes(ix *schema.IndexingConfig, column string) {
	(&renamer{old: column}).indexes(ix)
}

// renamer replaces a column's name in the parts of a config.
type renamer struct {
	old, now string // now is "" to remove the column
	rename   schema.ExpressionRenamer
	err      error // the first expression that could not be renamed
}

func (r *renamer) name(column string) string {
	if column == r.old {
		return r.now
	}
	return column
}

func (r *renamer) names(columns []string) []string { return withoutEmpty(listOf(columns, r.name)...) }

// renameKey moves an entry of m to another key, or deletes it if now is "".
func renameKey[T any](m map[string]T, old, now string) {
	value, ok := m[old]
	if delete(m, old); ok && now != "" {
		m[now] = value
	}
}

// indexes renames the column in the settings that apply to a single column's storage.
func (r *renamer) indexes(ix *schema.IndexingConfig) {
	ix.SortedColumn = r.name(ix.SortedColumn)
	for _, list := range columnLists(ix) {
		*list = r.names(*list)
	}
	renameKey(ix.JSON, r.old, r.now)
	renameKey(ix.JSONPaths, r.old, r.now)
	renameKey(ix.Geo, r.old, r.now)
	renameKey(ix.Vector, r.old, r.now)
	renameKey(ix.Timestamps, r.old, r.now)
	renameKey(ix.Compression, r.old, r.now)
	for _, columns := range ix.Pruning {
		renameKey(columns, r.old, r.now)
	}
}

func (r *renamer) starTree(t *schema.StarTreeConfig) {
	dimension := func(name string) string {
		if text, ok := schema.ParseExpressionDimension(name); ok {
			return schema.ExpressionDimension(r.expression(text, schema.MetricExpression))
		}
		if column, g, ok := schema.ParseTruncated(name); ok && column == r.old {
			return "$" + r.now + "$" + g.String()
		}
		return r.name(name)
	}
	t.Dimensions, t.SkipStar = listOf(t.Dimensions, dimension), listOf(t.SkipStar, dimension)
	for i, m := range t.Metrics {
		t.Metrics[i].Column, t.Metrics[i].Expression = r.name(m.Column), r.expression(m.Expression, schema.MetricExpression)
	}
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
