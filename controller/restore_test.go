package controller

import (
	"bytes"
	"net/http"
	"testing"

	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// The configured admin password works after restoring a state whose passwords were omitted or
// cannot be decrypted.
func TestRestoreWithoutPasswords(t *testing.T) { testutil.VirtualTime(t, testRestoreWithoutPasswords) }

func testRestoreWithoutPasswords(t *testing.T) {
	old := startSingleNode(t, func(c *Config) { c.Demo, c.AdminPassword = false, "old" }).State()
	var exported bytes.Buffer
	if err := old.Export(&exported, false); err != nil {
		t.Fatal(err)
	}
	imported, err := state.Import(&exported)
	if err != nil {
		t.Fatal(err)
	}
	seal, _ := archive.Seal("forgotten")
	deep, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer deep.Close()
	for name, st := range map[string]*state.State{"exported": imported, "sealed": old.WithSecrets(seal)} {
		t.Logf("restoring from the %s state", name)
		dir := t.TempDir()
		res, err := recovery.Restore(t.Context(), recovery.RestoreConfig{DataDir: dir, DeepStore: deep, Imported: st})
		if err != nil || len(res.Users) != 1 {
			t.Fatalf("%+v, %v: want admin listed as needing a new password", res, err)
		}
		n := startSingleNode(t, func(c *Config) { c.Demo, c.DataDir, c.AdminPassword = false, dir, "new" })
		for password, want := range map[string]int{"old": 401, "new": 200} {
			status, body := n.call(t, "GET", "/v1/overview", "", func(r *http.Request) { r.SetBasicAuth("admin", password) })
			if status != want {
				t.Errorf("password %q: %d %s, want %d", password, status, body, want)
			}
		}
		n.stop()
		n = startSingleNode(t, func(c *Config) { c.Demo, c.DataDir, c.AdminPassword = false, dir, "newer" })
		if u := n.State().User("admin"); !u.GetAdmin() || u.ScramVerifier == "" {
			t.Errorf("admin after another start: %v", u)
		}
		if status, _ := n.call(t, "GET", "/v1/overview", "", func(r *http.Request) { r.SetBasicAuth("admin", "new") }); status != 200 {
			t.Errorf("a restart changed the password: status %d", status)
		}
	}
}
