package sql

import (
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// EachChild calls f for each direct child of the syntax node m.
func EachChild(m protoreflect.Message, f func(protoreflect.Message)) {
	if n, ok := m.Interface().(*pg.Node); ok { // avoid ranging over a oneof with hundreds of fields
		if field := m.WhichOneof(m.Descriptor().Oneofs().Get(0)); n != nil && field != nil {
			f(m.Get(field).Message())
		}
		return
	}
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.Message() == nil || field.IsMap():
		case field.IsList():
			for i := range v.List().Len() {
				f(v.List().Get(i).Message())
			}
		default:
			f(v.Message())
		}
		return true
	})
}

// cloneStrings replaces the strings of a tree, many of which are substrings of the parsed text, by copies.
func cloneStrings(m protoreflect.Message) {
	if _, wrapper := m.Interface().(*pg.Node); !wrapper {
		for field, v := range m.Range {
			if field.Kind() == protoreflect.StringKind && !field.IsList() {
				m.Set(field, protoreflect.ValueOfString(strings.Clone(v.String())))
			}
		}
	}
	EachChild(m, cloneStrings)
}
