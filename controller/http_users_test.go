package controller

import (
	"net/http"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/access"
)

func TestUsers(t *testing.T) { testutil.VirtualTime(t, testUsers) }

func testUsers(t *testing.T) {
	n := startSingleNode(t, nil) // without users, loopback needs no password
	as := func(user, password string) func(*http.Request) {
		return func(r *http.Request) {
			if user != "" {
				r.SetBasicAuth(user, password)
			}
		}
	}
	f := func(login func(*http.Request), method, path, body string, status int, want string) {
		t.Helper()
		got, answer := n.call(t, method, path, body, login)
		if got != status || !strings.Contains(answer, want) {
			t.Errorf("%s %s %s: %d %s, want %d with %q", method, path, body, got, answer, status, want)
		}
		if strings.Contains(answer, "SCRAM-SHA") || strings.Contains(answer, "pw-") {
			t.Errorf("%s %s shows a password: %s", method, path, answer)
		}
	}
	nobody, root, ann := as("", ""), as("root", "pw-1"), as("ann", "pw-2")
	f(nobody, "POST", "/users", `{"username":"ann","password":"pw-2","role":"USER"}`, 409, "is the only administrator")
	f(nobody, "POST", "/users", `{"username":"root","password":"pw-1","role":"ADMIN","component":"CONTROLLER"}`, 200, "required for all connections")
	f(nobody, "GET", "/users", "", 401, "")
	f(root, "POST", "/users", `{"username":"root","password":"pw-1","role":"admin","component":"BROKER"}`, 200, "all components")
	f(root, "POST", "/users", `{"username":"root","password":"pw-0","role":"ADMIN"}`, 409, "exists")
	f(root, "POST", "/users", `{"username":"ann","password":"pw-2","role":"USER","component":"BROKER","permissions":["READ"],"tables":["ALL"]}`, 200, "added")
	f(root, "POST", "/users", `{"username":"bob","password":"pw-3","role":"USER","tables":["events"]}`, 400, "it does not exist")
	f(root, "POST", "/users", `{"username":"bob","password":"pw-3","permissions":["WRITE"]}`, 400, "WRITE")
	f(root, "POST", "/users", `{"username":"bob","password":"pw-3","rol":"ADMIN"}`, 400, "did you mean role")
	f(root, "POST", "/users", `{"username":"a:b","password":"pw-3"}`, 400, "invalid characters")
	f(root, "POST", "/users", `{"username":"bob"}`, 400, "password is empty")
	f(root, "POST", "/users", `{"username":5}`, 400, "string fields")
	f(root, "GET", "/users", "", 200, `"ann":{"username":"ann","password":"********","role":"USER"`)
	f(root, "GET", "/users/ann?component=BROKER", "", 200, "USER")
	f(root, "GET", "/users/bob", "", 404, "bob")

	// An ordinary user can change only their own password.
	f(ann, "GET", "/tables", "", 200, "")
	f(ann, "POST", "/schemas", testSchema, 403, "ann")
	f(ann, "PUT", "/users/ann", `{"role":"ADMIN"}`, 403, "own password")
	f(ann, "PUT", "/users/root", `{"password":"pw-9"}`, 403, "own password")
	f(ann, "DELETE", "/users/root", "", 403, "")
	f(ann, "PUT", "/users/ann", `{"password":"pw-4"}`, 200, "updated")
	f(ann, "GET", "/tables", "", 401, "") // the old password stops working immediately
	ann = as("ann", "pw-4")
	f(ann, "GET", "/tables", "", 200, "")

	// The last administrator cannot be removed.
	f(root, "DELETE", "/users/root", "", 409, "no other administrator")
	f(root, "PUT", "/users/root", `{"role":"USER"}`, 409, "is the only administrator")
	f(root, "PUT", "/users/ann", `{"role":"ADMIN","password":"********"}`, 200, "updated")
	f(ann, "DELETE", "/users/root", "", 200, "deleted")
	f(root, "GET", "/tables", "", 401, "")
	f(ann, "GET", "/users", "", 200, "ann")

	// A user without a list of tables may read all of them. That includes a former administrator.
	f(ann, "POST", "/users", `{"username":"eve","password":"pw-5"}`, 200, "added")
	f(ann, "POST", "/users", `{"username":"max","password":"pw-6","role":"ADMIN"}`, 200, "added")
	f(ann, "PUT", "/users/max", `{"role":"USER"}`, 200, "updated")
	for _, name := range []string{"eve", "max"} {
		f(ann, "GET", "/v1/roles/"+name, "", 200, "alluvium_analyst")
	}

	// A restricted user is still restricted after a promotion and a demotion.
	f(ann, "POST", "/users", `{"username":"kim","password":"pw-7","excludeTables":["secret"]}`, 200, "added")
	f(ann, "PUT", "/users/kim", `{"role":"ADMIN"}`, 200, "updated")
	f(ann, "PUT", "/users/kim", `{"role":"USER"}`, 200, "updated")
	if access.MembershipOf(n.State().User("kim"), access.Analyst) != nil {
		t.Error("a demotion granted access to all tables")
	}
}
