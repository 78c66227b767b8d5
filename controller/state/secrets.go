package state

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/security/access"
)

// MapSecrets applies f, in place, to every stream credential and password verifier in m. It removes
// those for which f returns "".
func MapSecrets(m proto.Message, f func(string) string) { mapSecrets(m.ProtoReflect(), f) }

func mapSecrets(m protoreflect.Message, f func(string) string) {
	m.Range(func(d protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case d.IsMap() && d.Name() == "secrets":
			v.Map().Range(func(k protoreflect.MapKey, secret protoreflect.Value) bool {
				if mapped := f(secret.String()); mapped != "" {
					v.Map().Set(k, protoreflect.ValueOfString(mapped))
				} else {
					v.Map().Clear(k)
				}
				return true
			})
		case d.Name() == "scram_verifier":
			m.Set(d, protoreflect.ValueOfString(f(v.String())))
		case d.Message() == nil || d.IsMap():
		case d.IsList():
			for i := range v.List().Len() {
				mapSecrets(v.List().Get(i).Message(), f)
			}
		default:
			mapSecrets(v.Message(), f)
		}
		return true
	})
}

// WithSecrets returns a copy of s with f applied to every secret. Cached responses may contain
// secrets and are dropped, but their idempotency keys and statuses remain.
func (s *State) WithSecrets(f func(string) string) *State {
	out := *s
	for k, tab := range entriesWithPrefix(s.tables, "") {
		tab = clone(tab)
		MapSecrets(tab, f)
		out.tables.Set(k, tab)
	}
	for k, d := range entriesWithPrefix(s.dropped, "") {
		if len(d.Table.Secrets) > 0 {
			d = clone(d)
			MapSecrets(d.Table, f)
			out.dropped.Set(k, d)
		}
	}
	for u := range s.Users() {
		u = clone(u)
		MapSecrets(u, f)
		out.roles.Restore(u)
	}
	out.results.DropResponses()
	return &out
}

// WithoutPassword returns a copy of s in which the user u has no password. Unlike a PutUser command,
// it also removes the password of the last administrator, as a restore without the cluster secret
// must.
func (s *State) WithoutPassword(u *pb.User) *State {
	out := *s
	out.roles.Restore(access.WithoutPassword(u))
	return &out
}
