package ddl

import (
	"fmt"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// mapDocumentColumn configures a new stream table to store each whole record in its only column, if
// that is a jsonb column without a path or a transform. The mapping is saved in the schema, so
// adding a second column later does not change what the first one reads.
func (t *Table) mapDocumentColumn() {
	f := t.Schema.DocumentColumn()
	if f == nil || f.Path != "" {
		return
	}
	if cfg := t.config; cfg.Stream == nil || cfg.Stream.Decoder == "csv" || cfg.ReadsChanges() || len(cfg.Ingestion.Transforms) > 0 {
		return
	}
	f.Path = schema.WholeRecordPath
	t.notice(fmt.Sprintf("column %q will store the entire stream record; use the \"paths\" option to store a single field instead", f.Name))
}

// keepDocumentColumn saves the mapping of a table without a stream before the table gains a column,
// so that its document column goes on receiving whole records.
func (t *Table) keepDocumentColumn() {
	t.Schema.Fields = (&schema.Table{Schema: t.Schema, Config: t.config}).WithDocumentPath(t.Schema).Fields
}
