package schema

import (
	"cmp"
	"slices"
	"strings"
)

// UseCurrentNames renames the fields of an older schema version to their current names. names maps
// old names to current ones. SQL expressions are not rewritten; they are resolved through
// ExpressionNames.
func (s *Schema) UseCurrentNames(names map[string]string) {
	if len(names) > 0 {
		s.RenameFields(names)
		s.ExpressionNames = names
	}
}

// RenameFields applies all renames at once, so that two columns can swap their names.
func (s *Schema) RenameFields(names map[string]string) {
	s.renameKeys(names)
	for i := range s.Fields {
		f := &s.Fields[i]
		if name, ok := names[f.Name]; ok {
			f.Path, f.Name = cmp.Or(f.Path, keyPath(f.Name)), name
		}
	}
}

// keyPath returns the JSON path of a top-level key.
func keyPath(key string) string {
	switch {
	case !strings.ContainsAny(key, ".[]$*"):
		return key
	case strings.Contains(key, "'"):
		return `$["` + key + `"]`
	}
	return "$['" + key + "']"
}

// widenings maps each type to the types that it converts to without loss.
var widenings = map[TypeID][]TypeID{
	TypeInt16:   {TypeInt32, TypeInt64, TypeFloat32, TypeFloat64, TypeNumeric},
	TypeInt32:   {TypeInt64, TypeFloat64, TypeNumeric},
	TypeInt64:   {TypeNumeric},
	TypeFloat32: {TypeFloat64},
	TypeVarchar: {TypeText},
	TypeSymbol:  {TypeText, TypeVarchar},
	TypeText:    {TypeVarchar},
}

// Widens reports whether every value of from is representable in to.
func Widens(from, to Type) bool {
	if from.List != to.List {
		return false
	}
	if from.ID == to.ID && (from.ID == TypeChar || from.ID == TypeBit) {
		// char(n) and bit(n) values have exactly length n, so these types cannot be widened.
		return from == to
	}
	if from.ID == to.ID {
		wider := to.Length == 0 || from.Length != 0 && from.Length <= to.Length
		return wider && (to.Precision == 0 || from.Precision != 0 && from.Scale == to.Scale && from.Precision <= to.Precision)
	}
	return slices.Contains(widenings[from.ID], to.ID) && to.Precision == 0 && to.Length == 0
}
