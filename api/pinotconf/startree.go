package pinotconf

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

const maxStarTrees = 32

// readStarTrees reads starTreeIndexConfigs and enableDefaultStarTree.
func (r *tableReader) readStarTrees(o *object) {
	ix := &r.cfg.Indexing
	ix.DefaultStarTree = o.boolean("enableDefaultStarTree", false)
	trees := o.children("starTreeIndexConfigs")
	if len(trees) > maxStarTrees {
		o.fail("starTreeIndexConfigs", "a table can have at most %d star-trees", maxStarTrees)
	}
	for _, o := range trees {
		ix.StarTrees = append(ix.StarTrees, readStarTree(o))
	}
}

func readStarTree(o *object) schema.StarTreeConfig {
	t := schema.StarTreeConfig{Dimensions: o.names("dimensionsSplitOrder"), SkipStar: o.names("skipStarNodeCreationForDimensions")}
	if len(t.Dimensions) > schema.MaxStarTreeDimensions {
		o.fail("dimensionsSplitOrder", "a star-tree can have at most %d dimensions", schema.MaxStarTreeDimensions)
	}
	t.MaxLeaf, _ = o.integer("maxLeafRecords", 1)
	seen := map[string]bool{}
	add := func(o *object, key string, m schema.StarTreeMetric) {
		if name := m.String(); seen[name] {
			o.fail(key, "%s is specified more than once", name)
		} else {
			t.Metrics, seen[name] = append(t.Metrics, m), true
		}
	}
	for _, pair := range o.names("functionColumnPairs") {
		function, column, ok := strings.Cut(pair, "__")
		if !ok || function == "" || column == "" {
			o.fail("functionColumnPairs", "%q is not of the form FUNCTION__column", pair)
			continue
		}
		add(o, "functionColumnPairs", metricOf(function, column))
	}
	for _, a := range o.children("aggregationConfigs") {
		add(a, "aggregationFunction", readStarTreeMetric(a))
		a.done()
	}
	if len(t.Metrics) == 0 {
		o.fail("functionColumnPairs", "functionColumnPairs or aggregationConfigs must specify at least one aggregation")
	}
	o.done()
	return t
}

func readStarTreeMetric(o *object) schema.StarTreeMetric {
	function, _ := o.str("aggregationFunction")
	if function == "" {
		o.fail("aggregationFunction", "is missing")
	}
	column, _ := o.str("columnName")
	m := metricOf(function, column)
	m.Expression, _ = o.str("expression")
	switch {
	case column == "" && m.Expression == "" && m.Function != "COUNT":
		o.fail("columnName", "is required unless expression is set")
	case column != "" && m.Expression != "":
		o.fail("expression", "cannot be combined with columnName")
	}
	if p := o.child("functionParameters"); p != nil {
		m.Params = readParams(p)
	}
	o.ignore("compressionCodec", "deriveNumDocsPerChunk", "indexVersion", "targetMaxChunkSize", "targetDocsPerChunk")
	return m
}

var paramNames = []string{"log2m", "percentile", "precision"}

// readParams converts Pinot's named aggregation parameters to positional arguments. Their order is
// irrelevant, because no function takes more than one.
func readParams(o *object) []string {
	var out []string
	for _, key := range paramNames {
		v, ok := o.str(key)
		if !ok {
			continue
		}
		if !isNumber(v) {
			o.fail(key, "%q is not a number", v)
			continue
		}
		out = append(out, v)
	}
	o.done()
	return out
}

func isNumber(s string) bool {
	return s != "" && strings.Trim(s, "0123456789.") == "" && strings.Count(s, ".") <= 1
}

// metricOf returns the star-tree aggregation function(column). column is "*" for COUNT(*).
func metricOf(function, column string) schema.StarTreeMetric {
	m := schema.StarTreeMetric{Function: strings.ToUpper(function), Column: column}
	if column == "*" {
		m.Column = ""
	}
	return m
}

// starTrees validates star-tree columns. The query engine validates the aggregations and
// the computed dimensions.
func (v *validator) starTrees(ix *schema.IndexingConfig) {
	for i := range ix.StarTrees {
		path := fmt.Sprintf("tableIndexConfig.starTreeIndexConfigs[%d]", i)
		t := &ix.StarTrees[i]
		for _, n := range t.Dimensions {
			v.starTreeDimension(path+".dimensionsSplitOrder", n, ix)
		}
		for _, n := range t.SkipStar {
			if !slices.Contains(t.Dimensions, n) {
				v.fail("%s.skipStarNodeCreationForDimensions: %q is not listed in dimensionsSplitOrder", path, n)
			}
		}
		for k := range t.Metrics {
			m := &t.Metrics[k]
			if m.Column != "" && v.schema.Index(m.Column) < 0 {
				v.fail("%s: %s: column %q does not exist in the schema%s", path, m.String(), m.Column, v.hint(m.Column))
			}
			if m.Column == "" && m.Expression == "" && m.Function != "COUNT" {
				v.fail("%s: %s needs a column", path, m.String())
			}
		}
	}
}

func (v *validator) starTreeDimension(path, name string, ix *schema.IndexingConfig) {
	if _, ok := schema.ParseExpressionDimension(name); ok {
		return
	}
	i := v.schema.Index(name)
	if column, _, ok := schema.ParseTruncated(name); ok && i < 0 {
		// For a truncated time such as $ts$DAY, check only that ts exists. validator.timestamps
		// checks its type.
		v.columns(path, []string{column})
		return
	}
	switch {
	case i < 0:
		v.columns(path, []string{name})
	case slices.Contains(ix.NoDictionary, name):
		v.fail("%s: %q has no dictionary (noDictionaryColumns), but a star-tree dimension requires one", path, name)
	case !schema.CanSplitStarTree(v.schema.Fields[i].Type):
		v.fail("%s: %q of type %s cannot be a dimension of a star-tree", path, name, schema.DataTypeName(v.schema.Fields[i].Type))
	}
}
