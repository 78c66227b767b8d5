package pinotconf

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// ranges checks the columns of range indexes.
func (v *validator) ranges(ix *schema.IndexingConfig) {
	const path = "tableIndexConfig.rangeIndexColumns"
	v.columns(path, ix.Range)
	for _, n := range ix.Range {
		if i := v.schema.Index(n); i >= 0 {
			if err := schema.CheckRange(v.schema.Fields[i].Type, slices.Contains(ix.NoDictionary, n)); err != nil {
				v.fail("%s: %q: %w", path, n, err)
			}
		}
	}
}
