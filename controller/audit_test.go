package controller

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/audit"
)

// auditEntries returns the retained audit entries after verifying their hash chain.
func (n *testNode) auditEntries(t *testing.T, change ...func(*http.Request)) (out []*audit.Line) {
	t.Helper()
	status, text := n.call(t, "GET", httpapi.AuditEntriesPath, "", change...)
	if status != http.StatusOK {
		t.Fatal(status, text)
	}
	var v audit.Verifier
	for line := range strings.Lines(text) {
		l, err := v.Add([]byte(line))
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, l)
	}
	return out
}

func auditedNode(t *testing.T, events string) (*testNode, objstore.Store) {
	deep, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	n := startSingleNode(t, func(c *Config) { c.DeepStore, c.DataDir = deep, t.TempDir() })
	n.createTable(t)
	if n.State().AuditLog().Head() != nil {
		t.Fatal("an entry was recorded while auditing was off")
	}
	if status, text := n.call(t, "POST", "/cluster/configs", fmt.Sprintf(`{"alluvium.audit.events": %q}`, events)); status != http.StatusOK {
		t.Fatal(status, text)
	}
	return n, deep
}

func TestAuditOfCalls(t *testing.T) { testutil.VirtualTime(t, testAuditOfCalls) }

func testAuditOfCalls(t *testing.T) {
	n, _ := auditedNode(t, "privileges")
	as := func(user, password string) func(*http.Request) {
		return func(r *http.Request) { r.SetBasicAuth(user, password) }
	}
	root, ann := as("root", "hunter2 of root"), as("ann", "hunter2 of ann")
	n.call(t, "POST", "/users", `{"username":"root","password":"hunter2 of root","role":"ADMIN"}`)
	n.call(t, "POST", "/users", `{"username":"ann","password":"hunter2 of ann","role":"USER"}`, root)
	n.call(t, "DELETE", "/tables/none", "", root) // this kind of event is not enabled for auditing
	n.call(t, "DELETE", "/tables/none", "", ann)
	n.call(t, "GET", httpapi.AuditEntriesPath, "", ann)
	n.call(t, "GET", "/tables", "", as("ann", "hunter2"))
	n.call(t, "DELETE", "/cluster/configs/alluvium.audit.events", "", root)
	n.call(t, "DELETE", "/users/ann", "", root)
	var got []string
	for _, l := range n.auditEntries(t, root) {
		got = append(got, strings.Join([]string{l.User, string(l.Kind), l.Action, string(l.Outcome), l.Code}, " "))
		if strings.Contains(l.Statement+l.Detail, "hunter2") || l.Action == "POST /users" && !strings.Contains(l.Statement, `"role":"`) {
			t.Errorf("%+v", l)
		}
	}
	want := []string{
		"admin admin POST /cluster/configs ok 200",
		"admin privileges POST /users begun ", "admin privileges POST /users ok 200",
		"root privileges POST /users begun ", "root privileges POST /users ok 200",
		"ann ddl DELETE /tables/{table} denied 403", "ann audit_log GET /v1/audit/entries denied 403", "ann login http denied ",
		"root admin DELETE /cluster/configs/{name} begun ", "root admin DELETE /cluster/configs/{name} ok 200",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}

func TestAuditInTheDeepStore(t *testing.T) { testutil.VirtualTime(t, testAuditInTheDeepStore) }

func testAuditInTheDeepStore(t *testing.T) {
	n, deep := auditedNode(t, "admin")
	objects := func() (keys []string) {
		if err := deep.List(t.Context(), "audit/", func(o objstore.Info) error { keys = append(keys, o.Key); return nil }); err != nil {
			t.Fatal(err)
		}
		return keys
	}
	for range 3 {
		n.call(t, "POST", "/cluster/configs", `{"alluvium.audit.retention": "2d"}`)
	}
	before := n.auditEntries(t)
	if err := n.auditLog.Archive(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	keys := objects()
	if after := n.auditEntries(t); len(keys) < len(before) || after[len(before)-1].Hash != before[len(before)-1].Hash {
		t.Fatalf("%d entries became %d in %d objects", len(before), len(after), len(keys))
	}

	_, lines, err := n.auditLog.ReadLines(t.Context(), 2)
	if err != nil {
		t.Fatal(err)
	}
	forged := audit.Pack([]byte("{\"user\":\"nobody\"}\n"))
	if err := deep.Put(t.Context(), keys[1], bytes.NewReader(forged), int64(len(forged))); err != nil {
		t.Fatal(err)
	}
	if status, text := n.call(t, "GET", httpapi.AuditEntriesPath, ""); status == http.StatusOK ||
		!strings.Contains(text, "entries 2 to 2 do not match the hash") {
		t.Errorf("after %s was forged: %d %s", lines[0], status, text)
	}

	if err := n.auditLog.Expire(t.Context(), time.Now().Add(47*time.Hour)); err != nil || len(objects()) != len(keys) {
		t.Fatalf("%d of %d objects are left: %v", len(objects()), len(keys), err)
	}
	if err := n.auditLog.Expire(t.Context(), time.Now().Add(49*time.Hour)); err != nil || len(objects()) != 0 {
		t.Fatalf("%v are left: %v", objects(), err)
	}
	left := n.auditEntries(t)
	from := audit.Link{Seq: left[0].Seq - 1, Hash: left[0].Prev}
	if last := left[len(left)-1]; last.Action != "retention" || last.Count != int64(from.Seq) || !strings.Contains(last.Detail, " "+from.String()+" ") {
		t.Errorf("the audit log starts after %s and ends with %+v", from, last)
	}
}
