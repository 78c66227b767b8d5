package schema

import (
	"cmp"
	"reflect"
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

// RenamedSince maps the names of the columns that have another name in old to those old names.
func (s *Schema) RenamedSince(old *Schema) map[string]string {
	names := map[string]string{}
	for i := range s.Fields {
		if at := old.IndexID(s.Fields[i].ID); at >= 0 && old.Fields[at].Name != s.Fields[i].Name {
			names[s.Fields[i].Name] = old.Fields[at].Name
		}
	}
	return names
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
	if Rescales(from, to) {
		return true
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

// integerDigits holds the number of decimal digits that each integer type needs.
var integerDigits = map[TypeID]int{TypeInt16: 5, TypeInt32: 10, TypeInt64: 19}

// Rescales reports whether to is a numeric(p, s) that holds every value of from, which is an integer
// type or a numeric with a smaller scale. Equal values of the two types are stored differently, even
// if the types have the same Kind.
func Rescales(from, to Type) bool {
	if to.ID != TypeNumeric || to.Precision == 0 {
		return false
	}
	room := int(to.Precision) - int(to.Scale)
	if digits, ok := integerDigits[from.ID]; ok {
		return digits <= room
	}
	return from.ID == TypeNumeric && from.Precision != 0 && from.Scale < to.Scale && int(from.Precision)-int(from.Scale) <= room
}

// OnlyGainsColumns reports whether next differs from the table's schema only by appended columns in
// which a row that was written for the old schema can take the Field.Missing value.
func (t *Table) OnlyGainsColumns(next *Schema) bool {
	n := len(t.Schema.Fields)
	if !t.Config.AllowsMissingValues() || len(next.Fields) <= n {
		return false
	}
	for i := range next.Fields[n:] {
		if f := &next.Fields[n+i]; f.Transform != "" || f.Missing == "" && (f.NotNull || t.FillsDefault(f)) {
			return false
		}
	}
	rest := *next
	rest.Version, rest.NextColumnID, rest.Fields = t.Schema.Version, t.Schema.NextColumnID, next.Fields[:n]
	return reflect.DeepEqual(&rest, t.Schema)
}

// AllowsMissingValues reports whether a new column can have a Field.Missing value. Only scans and
// merges substitute that value, so the table must not resolve row versions, whose readers take an
// absent column for NULL. A stream's records can be read again, and would then get another value.
func (c *TableConfig) AllowsMissingValues() bool {
	return !c.Source().HasStream() && !c.Model().Versioned()
}
