package clusterstate

import "google.golang.org/protobuf/proto"

// ShallowCopy returns a copy of m that shares its lists and nested messages.
func ShallowCopy[M proto.Message](m M) M {
	from := m.ProtoReflect()
	out := from.New()
	for field, value := range from.Range {
		out.Set(field, value)
	}
	out.SetUnknown(from.GetUnknown())
	return out.Interface().(M)
}
