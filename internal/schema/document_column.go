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

// CheckCSV returns an error if a column stores whole records, because CSV would leave it NULL.
func (s *Schema) CheckCSV() error {
	for i := range s.Fields {
		if f := &s.Fields[i]; f.Path == WholeRecordPath {
			return fmt.Errorf("cannot load CSV into this table: column %q stores each whole record as JSON, which is not supported for CSV", f.Name)
		}
	}
	return nil
}
