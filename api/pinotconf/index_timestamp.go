package pinotconf

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// readTimestampConfig reads timestampConfig of a field.
func (r *tableReader) readTimestampConfig(o *object, column string) {
	for _, name := range o.names("granularities") {
		g, ok := schema.ParseGranularity(name)
		if !ok {
			o.fail("granularities", "unknown granularity %q; valid values: %s", name, strings.Join(schema.GranularityNames[1:], ", "))
			continue
		}
		addGranularity(&r.cfg.Indexing, column, g)
	}
	o.done()
}

func addGranularity(ix *schema.IndexingConfig, column string, g schema.Granularity) {
	if ix.Timestamps == nil {
		ix.Timestamps = map[string][]schema.Granularity{}
	}
	if list := ix.Timestamps[column]; !slices.Contains(list, g) {
		list = append(list, g)
		slices.Sort(list)
		ix.Timestamps[column] = list
	}
}

// timestamps checks the columns of timestamp indexes.
func (v *validator) timestamps(ix *schema.IndexingConfig) {
	const path = "fieldConfigList"
	for n := range ix.Timestamps {
		v.columns(path, []string{n})
		if i := v.schema.Index(n); i >= 0 {
			if err := schema.CheckTimestampIndex(v.schema.Fields[i].Type); err != nil {
				v.fail("%s: %q: %v", path, n, err)
			}
		}
	}
}
