package ddl

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
)

const starTrees = "starTreeIndexConfigs"

// AddRollup adds a star-tree to the config unless an identical one exists.
func (t *Table) AddRollup(c *schema.StarTreeConfig) error {
	doc, err := treeDocument(c)
	if err != nil {
		return err
	}
	ix := t.section("tableIndexConfig")
	list, _ := ix[starTrees].([]any)
	if !slices.ContainsFunc(list, sameDocument(doc)) {
		ix[starTrees] = append(slices.Clone(list), doc)
	}
	return nil
}

// DropRollup removes a star-tree that AddRollup added.
func (t *Table) DropRollup(c *schema.StarTreeConfig) error {
	doc, err := treeDocument(c)
	if err != nil {
		return err
	}
	ix := t.section("tableIndexConfig")
	if list, ok := ix[starTrees].([]any); ok {
		ix[starTrees] = slices.DeleteFunc(slices.Clone(list), sameDocument(doc))
	}
	return nil
}

// treeDocument converts a star-tree to its table config form.
func treeDocument(c *schema.StarTreeConfig) (any, error) {
	type aggregation struct {
		Function   string `json:"aggregationFunction"`
		Column     string `json:"columnName,omitempty"`
		Expression string `json:"expression,omitempty"`
	}
	doc := struct {
		Dimensions []string      `json:"dimensionsSplitOrder"`
		Pairs      []string      `json:"functionColumnPairs,omitempty"`
		Metrics    []aggregation `json:"aggregationConfigs,omitempty"`
	}{Dimensions: c.Dimensions}
	for _, m := range c.Metrics {
		doc.Metrics = append(doc.Metrics, aggregation{m.Function, m.Column, m.Expression})
	}
	if len(doc.Metrics) == 0 {
		doc.Pairs = []string{"COUNT__*"}
	}
	b, err := json.Marshal(doc)
	if err != nil {
		return nil, err
	}
	var out any
	return out, json.Unmarshal(b, &out)
}

func sameDocument(want any) func(any) bool {
	b, _ := json.Marshal(want) // cannot fail, because want was decoded from JSON
	return func(v any) bool {
		other, err := json.Marshal(v)
		return err == nil && bytes.Equal(b, other)
	}
}

// starTreeUsesColumn reports whether a star-tree references a column.
func starTreeUsesColumn(tree any, column string) bool {
	doc, err := json.Marshal(map[string]any{"tableIndexConfig": map[string]any{starTrees: []any{tree}}})
	if err != nil {
		return false
	}
	// Renaming the column changes the document if and only if the tree refers to the column.
	renamed, err := pinotconf.RenameInConfig(doc, column, column+"_", storedexpr.RenameColumns)
	return err == nil && !bytes.Equal(renamed, doc)
}
