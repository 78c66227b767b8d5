package ddl

import (
	"reflect"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
)

// AddRollup adds a star-tree to the config unless an identical one exists.
func (t *Table) AddRollup(c *schema.StarTreeConfig) {
	if ix := &t.config.Indexing; !slices.ContainsFunc(ix.StarTrees, isRollup(c)) {
		ix.StarTrees = append(ix.StarTrees, rollupTree(c))
	}
}

// DropRollup removes a star-tree that AddRollup added.
func (t *Table) DropRollup(c *schema.StarTreeConfig) {
	t.config.Indexing.StarTrees = slices.DeleteFunc(t.config.Indexing.StarTrees, isRollup(c))
}

// rollupTree returns the star-tree that AddRollup stores for c. A stored tree has at least one metric.
func rollupTree(c *schema.StarTreeConfig) schema.StarTreeConfig {
	tree := schema.StarTreeConfig{Dimensions: slices.Clone(c.Dimensions)}
	for _, m := range c.Metrics {
		tree.Metrics = append(tree.Metrics, schema.StarTreeMetric{Function: strings.ToUpper(m.Function), Column: m.Column, Expression: m.Expression})
	}
	if len(tree.Metrics) == 0 {
		tree.Metrics = []schema.StarTreeMetric{{Function: "COUNT"}}
	}
	return tree
}

func isRollup(c *schema.StarTreeConfig) func(schema.StarTreeConfig) bool {
	want := rollupTree(c)
	return func(tree schema.StarTreeConfig) bool { return reflect.DeepEqual(tree, want) }
}

// starTreeUsesColumn reports whether a star-tree references a column.
func starTreeUsesColumn(tree *schema.StarTreeConfig, column string) bool {
	return slices.ContainsFunc(tree.Dimensions, func(name string) bool {
		base, _, truncated := schema.ParseTruncated(name)
		return name == column || truncated && base == column
	}) || slices.ContainsFunc(tree.Metrics, func(m schema.StarTreeMetric) bool {
		if m.Expression == "" {
			return m.Column == column
		}
		// Renaming the column changes the expression if and only if it refers to the column.
		renamed, err := storedexpr.RenameColumns(m.Expression, schema.MetricExpression, map[string]string{column: column + "_"})
		return err == nil && renamed != m.Expression
	})
}
