package pinotconf

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// maxAutoColumns is the largest autoColumnLimit.
const maxAutoColumns = 1000

// unknownFields validates the handling of record fields that match no column.
func (v *validator) unknownFields(cfg *schema.TableConfig) {
	first := v.schema.UnknownFieldsColumn()
	for i := range v.schema.Fields {
		switch f := &v.schema.Fields[i]; {
		case f.Path != schema.UnknownFieldsPath:
		case i != first:
			v.fail("column %q: only one column can store unknown fields", f.Name)
		case f.Type != schema.JSONB && f.Type != schema.JSON:
			v.fail("column %q must have the type jsonb or json to store unknown fields", f.Name)
		case cfg.ReadsChanges():
			v.fail("column %q: storing unknown fields is not supported for change events", f.Name)
		}
	}
	const path = "ingestionConfig.autoColumnLimit"
	switch {
	case cfg.AutoColumns == 0:
	case cfg.AutoColumns < 0 || cfg.AutoColumns > maxAutoColumns:
		v.fail("%s: must be between 0 and %d", path, maxAutoColumns)
	case first < 0:
		v.fail("%s: requires a column for unknown fields; set the unknown_fields option to the name of a JSON column", path)
	case cfg.Source() != schema.SourceStream:
		v.fail("%s: requires a table that is populated only from a stream", path)
	case slices.ContainsFunc(cfg.Ingestion.Privacy, func(p schema.Protection) bool { return p.Treatment != "" }):
		v.fail("%s: cannot be combined with column privacy rules, because automatically added columns would be unprotected", path)
	}
}
