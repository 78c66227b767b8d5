package authz_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/proposer/proposertest"
	"github.com/alluviumdb/alluvium/security/access"
)

func TestRoleDocumentsConverge(t *testing.T) {
	az := &authz.Authorizer{Cluster: proposertest.New(t)}
	// The member is listed before the role that it joins.
	docs := []*authz.RoleDoc{{Name: "interns", MemberOf: []string{"staff"}}, {Name: "staff"}}
	cmds, err := az.RoleState(az.Cluster.State()).Commands(docs...)
	if err != nil {
		t.Fatal(err)
	}
	if err := az.Cluster.ProposeBatch(t.Context(), cmds); err != nil {
		t.Fatal(err)
	}
	roles := az.RoleState(az.Cluster.State())
	if got, want := strings.Join(roles.Docs(func(string) bool { return true })["interns"].MemberOf, ","), "staff"; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	cmds, err = roles.Commands(docs...)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := len(cmds), 0; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAnonymousCallerHasNoPrivileges(t *testing.T) {
	az := &authz.Authorizer{Cluster: proposertest.New(t)}
	for _, action := range []access.Action{access.Monitor, access.Operate, access.Administer} {
		if az.Require(t.Context(), action) == nil {
			t.Errorf("%v was allowed", action)
		}
	}
}
