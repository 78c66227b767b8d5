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
