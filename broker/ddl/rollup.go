package ddl

import (
	"reflect"
	"slices"
	"strings"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
)

// AddRollup adds a star-tree to the config unless an identical one exists.
func (t *Table) AddRollup(c *schema.StarTreeConfig) {
	if ix := &t.config.Indexing; !slices.ContainsFunc(ix.StarTrees, t.isRollup(c)) {
		ix.StarTrees = append(ix.StarTrees, rollupTree(c))
	}
}

// DropRollup removes a star-tree that AddRollup added.
func (t *Table) DropRollup(c *schema.StarTreeConfig) {
	t.config.Indexing.StarTrees = slices.DeleteFunc(t.config.Indexing.StarTrees, t.isRollup(c))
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

func (t *Table) isRollup(c *schema.StarTreeConfig) func(schema.StarTreeConfig) bool {
	want := t.withUniformNames(rollupTree(c))
	return func(tree schema.StarTreeConfig) bool { return reflect.DeepEqual(t.withUniformNames(tree), want) }
}

// withUniformNames returns a copy of tree that is only good for comparisons. RENAME COLUMN changes how a name
// is quoted in an expression, so the copy has all of its columns renamed.
func (t *Table) withUniformNames(tree schema.StarTreeConfig) schema.StarTreeConfig {
	names := map[string]string{}
	for _, f := range t.Schema.Fields {
		names[f.Name] = f.Name + "_"
	}
	uniform := func(expression string) string {
		if renamed, err := storedexpr.RenameColumns(expression, schema.MetricExpression, names); err == nil {
			return renamed
		}
		return expression
	}
	tree.Dimensions, tree.Metrics = slices.Clone(tree.Dimensions), slices.Clone(tree.Metrics)
	for i, name := range tree.Dimensions {
		if expression, ok := schema.ParseExpressionDimension(name); ok {
			tree.Dimensions[i] = schema.ExpressionDimension(uniform(expression))
		}
	}
	for i, m := range tree.Metrics {
		tree.Metrics[i].Expression = uniform(m.Expression)
	}
	return tree
}

// starTreeUsesColumn reports whether a star-tree references a column.
func starTreeUsesColumn(tree *schema.StarTreeConfig, column string) bool {
	// Renaming the column changes an expression if and only if it refers to the column.
	mentions := func(expression string) bool {
		renamed, err := storedexpr.RenameColumns(expression, schema.MetricExpression, map[string]string{column: column + "_"})
		return err == nil && renamed != expression
	}
	return slices.ContainsFunc(tree.Dimensions, func(name string) bool {
		expression, computed := schema.ParseExpressionDimension(name)
		base, _, truncated := schema.ParseTruncated(name)
		return name == column || truncated && base == column || computed && mentions(expression)
	}) || slices.ContainsFunc(tree.Metrics, func(m schema.StarTreeMetric) bool {
		return m.Column == column || m.Expression != "" && mentions(m.Expression)
	})
}

// frozenOptions are the table options that cannot change the rows of a table of frozen groups.
var frozenOptions = []string{
	"retention", "time_column", "snapshot_retention", "tiers", "replication", "server_tenant", "sorted_by", "inverted", "range", "bloom",
}

// PlaceWith copies the tenants and the snapshot retention of base, so that a query can read both tables.
func (t *Table) PlaceWith(base *schema.Table) {
	t.config.BrokerTenant, t.config.ServerTenant, t.config.SnapshotRetention = base.Config.BrokerTenant, base.Config.ServerTenant, base.Config.SnapshotRetention
}

// SetFrozen is like Set, for the table that holds the frozen groups of a live view. The time column
// defaults to the first date or timestamp.
func (t *Table) SetFrozen(options []*pg.Node) error {
	for _, n := range options {
		if name := optionName(n.GetDefElem()); !slices.Contains(frozenOptions, name) {
			return sqlerr.New(sqlerr.FeatureNotSupported, "a live materialized view does not support the option %q", name).
				WithHint("The supported options are %s.", strings.Join(frozenOptions, ", "))
		}
	}
	isTime := func(f schema.Field) bool { return f.Type == schema.Date || schema.CheckTimestampIndex(f.Type) == nil }
	if i := slices.IndexFunc(t.Schema.Fields, isTime); i >= 0 && t.config.TimeColumn == "" {
		if err := t.setOption("time_column", t.Schema.Fields[i].Name); err != nil {
			return err
		}
	}
	if err := t.Set(options); err != nil {
		return err
	}
	if t.config.Retention == 0 {
		return sqlerr.New(sqlerr.FeatureNotSupported, "a live materialized view supports table options only if it has a retention period").
			WithHint("Add the option retention, or use WITH (refresh = manual) for a stored view.")
	}
	if i := t.Schema.Index(t.config.TimeColumn); i < 0 || !isTime(t.Schema.Fields[i]) {
		return sqlerr.New(sqlerr.FeatureNotSupported, "a live materialized view with its own retention must group by a date or timestamp as its time column")
	}
	return nil
}

// Retention returns the table's time column and retention period.
func (t *Table) Retention() (timeColumn string, period time.Duration) {
	return t.config.TimeColumn, t.config.Retention
}
