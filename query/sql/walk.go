package sql

import (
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
