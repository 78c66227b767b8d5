package schema

import "fmt"

// WholeRecordPath is the Field.Path of a column that stores the entire record.
const WholeRecordPath = "$"

// DocumentColumn returns the schema's only column, not counting generated columns, if its type is
// jsonb. Otherwise it returns nil. Ingestion stores each entire record in such a column, unless
// Field.Path selects a part of the record.
func (s *Schema) DocumentColumn() *Field {
	var only *Field
	for i := range s.Fields {
		switch f := &s.Fields[i]; {
		case f.Identity == GeneratedStored:
		case only != nil || f.Type != JSONB || f.Transform != "":
			return nil
		default:
			only = f
		}
	}
	return only
}

// WithDocumentPath returns the columns that JSON records are decoded into. That is input, a subset of
// the table's columns, except that a document column gets WholeRecordPath. A stream table has stored
// that choice when it was created, and so has a table that has gained more columns.
func (t *Table) WithDocumentPath(input *Schema) *Schema {
	f := t.Schema.DocumentColumn()
	if f == nil || f.Path != "" || input.Index(f.Name) < 0 || t.Source().HasStream() || t.Config != nil && len(t.Config.Ingestion.Transforms) > 0 {
		return input
	}
	input = input.Clone()
	input.Fields[input.Index(f.Name)].Path = WholeRecordPath
	return input
}

// CheckCSV returns an error if a column stores whole records, because CSV would leave it NULL.
func (s *Schema) CheckCSV() error {
	for i := range s.Fields {
		if f := &s.Fields[i]; f.Path == WholeRecordPath {
			return fmt.Errorf("cannot load CSV into this table: column %q stores each whole record as JSON, which is not supported for CSV", f.Name)
		}
	}
	return nil
}
