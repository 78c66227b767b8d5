package schema

import "slices"

// UnknownFieldsPath is the Field.Path of a column that stores, as a JSON object, the top-level
// fields of a record that no other column or transform reads.
const UnknownFieldsPath = "$unknown"

// UnknownFieldsColumn returns the index of the column with UnknownFieldsPath, or -1.
func (s *Schema) UnknownFieldsColumn() int {
	return slices.IndexFunc(s.Fields, func(f Field) bool { return f.Path == UnknownFieldsPath })
}
