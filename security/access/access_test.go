package access

import (
	"errors"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/security/auth"
)

// These tests cover states that SQL cannot produce. End-to-end tests compare the SQL behavior with
// PostgreSQL.

var orders = Object{Kind: Table, ID: 7, Name: "orders", Schema: "public"}

func modelOf(objects ...*pb.SQLObject) *Model {
	roles := []*pb.User{
		{Name: "root", Admin: true}, {Name: "analyst", MemberOf: []*pb.Membership{{Role: Analyst}}},
		{Name: "staff", NoLogin: true}, {Name: "off", NoLogin: true},
		{Name: "ann", MemberOf: []*pb.Membership{{Role: "staff"}}}, {Name: "bob", MemberOf: []*pb.Membership{{Role: "staff"}}},
		{Name: "boss", MemberOf: []*pb.Membership{{Role: Administrator}}},
	}
	return New(slices.Values(roles), slices.Values(objects), nil)
}

func TestPrincipals(t *testing.T) {
	m := modelOf((&ACL{Grants: []Grant{{Role: "staff", Privileges: Select}}}).object(orders, nil))
	f := func(p auth.Principal, reads, administers bool) {
		t.Helper()
		e := m.Of(&p)
		if e.On(orders, 0).Has(Select) != reads || e.Can(Administer) != administers || Superuser(m.Role, &p) != administers || (e.Key() == "") != administers {
			t.Errorf("%+v: has %s, administers %t, key %q", p, e.On(orders, 0), e.Can(Administer), e.Key())
		}
	}
	f(auth.Principal{User: "root"}, true, true)
	f(auth.Principal{User: "boss"}, true, true)
	f(auth.Principal{User: "cluster", Trusted: true}, true, true)
	f(auth.Principal{User: "analyst"}, true, false)
	f(auth.Principal{User: "ann"}, true, false)
	f(auth.Principal{User: "off"}, false, false)
	f(auth.Principal{User: "dropped", Roles: []string{"staff"}}, false, false)
	f(auth.Principal{User: "root", External: true}, false, false)
	f(auth.Principal{User: "x", External: true, Roles: []string{"staff", "unknown"}}, true, false)
	f(auth.Principal{User: "x", External: true, Roles: []string{Administrator}}, true, true)
	f(auth.Principal{User: "root", Filters: map[string]string{"orders": "false"}}, true, false)
	if ann, bob := m.OfRole("ann"), m.OfRole("bob"); ann.Key() != bob.Key() || ann.Key() == m.OfRole("analyst").Key() {
		t.Errorf("users share plans by their keys: %q, %q", ann.Key(), bob.Key())
	}
}

func TestCorruptObjectsFailClosed(t *testing.T) {
	for _, o := range []*pb.SQLObject{
		{Kind: KindACL, Name: "7", Uses: []uint32{7}, Definition: []byte(`{"grants": [{"role": "public", "privileges": "FLY"}]}`)},
		{Kind: KindPolicy, Name: "7:p", Uses: []uint32{7}, Definition: []byte(`{"mask": 5}`)},
	} {
		m := modelOf(o)
		if rows := m.OfRole("analyst").Rows(orders, Select); rows == nil || len(rows.Permissive) > 0 ||
			!m.HasRestrictions(7) || m.OfRole("root").Restricted(orders) {
			t.Errorf("%s: %+v", o.Definition, rows)
		}
	}
}

func TestGrantOptionCycle(t *testing.T) {
	a := ACL{}
	for _, g := range [][2]string{{"ann", ""}, {"bob", "ann"}, {"ann", "bob"}} {
		a.Add(Grant{Role: g[0], By: g[1], Privileges: Select, Options: Select})
	}
	if err := a.Remove(Grant{Role: "ann", Privileges: Select}, false); !errors.Is(err, ErrDependent) || len(a.Grants) > 0 {
		t.Errorf("%v, and left are %+v", err, a.Grants)
	}
}

func TestSetRoleKeepsOwnFilters(t *testing.T) {
	e := modelOf().Of(&auth.Principal{User: "ann", Token: true, Filters: map[string]string{"orders": "secret = 1"}})
	if !e.OwnFilters() || !e.As("staff").OwnFilters() {
		t.Error("a filter that the user wrote is trusted like an administrator's")
	}
}

func TestClaimedRolesCannotAbuseCache(t *testing.T) {
	m := modelOf((&ACL{Grants: []Grant{{Role: "staff", Privileges: Select}}}).object(orders, nil))
	with := func(roles ...string) *EffectivePrivileges { return m.Of(&auth.Principal{External: true, Roles: roles}) }
	with("staff:off")
	with("staff\x00off")
	if !with("staff", "off").On(orders, 0).Has(Select) {
		t.Error("a login got the cached privileges of an invented role")
	}
	for i := range 10 {
		with(slices.Repeat([]string{"staff"}, maxCachedRoles/4+i)...)
	}
	if len(m.privileges) > 4 {
		t.Errorf("the cache keeps %d large entries", len(m.privileges))
	}
}

func TestDisownHasNoRedundantCommands(t *testing.T) {
	cmds := Disown([]string{"ann", "bob", "ann", "bob"}, "bob")
	if len(cmds) != 1 || cmds[0].GetPutUser().GetUser().GetName() != "ann" {
		t.Errorf("got %v, want one command for ann", cmds)
	}
}
