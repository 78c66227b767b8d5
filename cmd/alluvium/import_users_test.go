package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestRolesOfPinotUsers(t *testing.T) {
	f := func(components, want string) {
		t.Helper()
		var users map[string]*pinotUser
		if err := json.Unmarshal([]byte(components), &users); err != nil {
			t.Fatal(err)
		}
		doc, words := roleOf(users, physicalTables{"a": {"a"}, "b": {"b"}, "c": {"c"}, "ac": {"a", "c"}})
		if text, _ := json.Marshal(doc); words != want || strings.Contains(string(text), "admin") != (want == "administrator") {
			t.Errorf("%s: %s, %s; want %s", components, words, text, want)
		}
	}
	f(`{"CONTROLLER": {"role": "ADMIN"}}`, "administrator")
	f(`{"CONTROLLER": {"role": "ADMIN", "tables": ["a"]}}`, "can read a")
	f(`{"BROKER": {"role": "ADMIN"}}`, "can read all tables")
	f(`{"BROKER": {"tables": ["b_REALTIME", "gone"]}, "CONTROLLER": {"role": "USER"}}`, "can read b")
	f(`{"BROKER": {"tables": ["gone"]}}`, "can read no tables")
	f(`{"BROKER": {"tables": ["ALL"], "excludeTables": ["b"]}}`, "can read a, ac, c")
	f(`{"BROKER": {"tables": ["ac"]}}`, "can read no tables")
	f(`{"BROKER": {"component": "BROKER", "permissions": ["CREATE"]}}`, "can read all tables")
	f(`{"CONTROLLER": {"permissions": ["CREATE"]}}`, "can read no tables")
	f(`{"SERVER": {"role": "ADMIN"}}`, "can read no tables")
}

func postAs(t *testing.T, user, password, url string, doc any) (status int, answer []byte) {
	t.Helper()
	body, _ := json.Marshal(doc)
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url, bytes.NewReader(body))
	req.Header.Set("Content-Type", "application/json")
	req.SetBasicAuth(user, password)
	res, err := httpClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if answer, err = io.ReadAll(res.Body); err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, answer
}

// checkSamePrivileges checks that the users in a password file can query the same tables in
// Alluvium as in Pinot.
func checkSamePrivileges(t *testing.T, pinot, broker, file string) {
	t.Helper()
	raw, err := os.ReadFile(file)
	if err != nil || len(strings.Fields(string(raw))) != len(pinotUsers) {
		t.Fatalf("passwords: %q, %v", raw, err)
	}
	reads := func(url, user, password, table string) bool {
		_, answer := postAs(t, user, password, url+"/query/sql", map[string]string{"sql": "SELECT COUNT(*) FROM " + table})
		return bytes.Contains(answer, []byte(`"rows":[[`))
	}
	for _, line := range strings.Fields(string(raw)) {
		user, password, _ := strings.Cut(line, ":")
		testutil.Eventually(t, func() error {
			if !reads(broker, user, password, "pg_namespace") {
				return fmt.Errorf("the broker does not know the user %s", user)
			}
			return nil
		})
		for _, table := range []string{"orders", "archive", "stock"} {
			if there := reads(pinot, user, user, table); there != reads(broker, user, password, table) {
				t.Errorf("%s reads %s in Pinot: %v, and here the opposite", user, table, there)
			}
		}
	}
}
