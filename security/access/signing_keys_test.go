package access

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/security/auth"
)

// A role can gain privileges after its key was created, even through a membership that it does not inherit.
func TestSigningKeyNeverAdministers(t *testing.T) {
	p := &auth.Principal{User: "app:shop:acme", External: true, Token: true, Roles: []string{"shop"}}
	for _, parent := range []*pb.User{
		{Name: "harmless", NoLogin: true, MemberOf: []*pb.Membership{{Role: Analyst}}},
		{Name: "user"},
		{Name: "superuser", NoLogin: true, Admin: true},
		{Name: "createrole", NoLogin: true, CreateRoles: true},
		{Name: "bypassrls", NoLogin: true, BypassRowSecurity: true},
		{Name: "administrator", NoLogin: true, MemberOf: []*pb.Membership{{Role: Administrator}}},
		{Name: "operator", NoLogin: true, MemberOf: []*pb.Membership{{Role: Operator}}},
		{Name: "admin option", NoLogin: true, MemberOf: []*pb.Membership{{Role: Analyst, Admin: true}}},
	} {
		for _, noInherit := range []bool{false, true} {
			shop := &pb.User{Name: "shop", NoLogin: true, MemberOf: []*pb.Membership{{Role: parent.Name, NoInherit: noInherit}}}
			if _, err := AddSigningKey(shop, "k"); err != nil {
				t.Fatal(err)
			}
			m := New(slices.Values([]*pb.User{shop, parent}), slices.Values([]*pb.SQLObject{}), nil)
			works, isMember := SigningKey(m.Role, "shop", "k").Suspended == nil, m.Of(p).Member(parent.Name)
			if want := parent.Name == "harmless"; works != want || isMember != want {
				t.Errorf("%s: key works: %t, is a member: %t, want %t", parent.Name, works, isMember, want)
			}
			if Superuser(m.Role, p) {
				t.Errorf("%s: the token is a superuser", parent.Name)
			}
		}
	}
}
