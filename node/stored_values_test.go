package node

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// request sends a request to the controller as user, and fails the test unless the response has the status want.
func (f *ownerFixture) request(user, route, body string, want int) string {
	f.t.Helper()
	status, answer := callAs(f.t, f.node, "controller-addr", user, route, body)
	if status != want {
		f.t.Fatalf("%s as %s: %d %s, want %d", route, user, status, answer, want)
	}
	return answer
}

// Neither a purge's predicate nor its errors may show a table's values to a user who cannot read the table.
func TestPurgeRevealsNoValues(t *testing.T) {
	t.Parallel()
	f := newOwnerFixture(t)
	run(t, f.admin, "GRANT ERASE, MONITOR ON DATABASE alluvium TO eve")
	const failing = `{"where": "s::int = 0 OR s = 'wanted'"}`
	f.request("eve", "POST /v1/tables/secret/purge", failing, http.StatusForbidden)
	f.request("admin", "POST /v1/tables/secret/purge", failing, http.StatusOK)
	testutil.Eventually(t, func() error {
		jobs := f.request("eve", "GET /v1/jobs", "", http.StatusOK)
		if strings.Contains(jobs, "word") {
			t.Fatalf("the jobs show a value: %s", jobs)
		}
		if !strings.Contains(jobs, "22P02") {
			return errors.New("the purge has not failed yet")
		}
		return nil
	})
	run(t, f.admin, "DROP TABLE secret")
	run(t, f.eve, "CREATE TABLE secret (s text)")
	const query = "SELECT count(*) > 0 FROM system.jobs WHERE parameters::text LIKE '%wanted%'"
	f.expect(f.admin, query, "t")
	f.expect(f.eve, query, "f")
}

// A segment's file keeps dropped columns and deleted rows, which a later reader was never granted.
func TestOnlyOwnersDownloadSegments(t *testing.T) {
	t.Parallel()
	f := newOwnerFixture(t)
	run(t, f.admin, "GRANT SELECT ON secret TO eve")
	f.request("admin", "POST /v1/tables/secret/backup", `{"name": "sealed"}`, http.StatusOK)
	var lists []map[string][]string
	if err := json.Unmarshal([]byte(f.request("eve", "GET /segments/secret", "", http.StatusOK)), &lists); err != nil {
		t.Fatal(err)
	}
	download := "GET /segments/secret/" + lists[0]["OFFLINE"][0]
	f.request("eve", download, "", http.StatusForbidden)
	run(t, f.admin, "ALTER TABLE secret OWNER TO eve")
	f.request("eve", download, "", http.StatusOK)
}

func TestCopiesHideMaskedValues(t *testing.T) {
	t.Parallel()
	f := newOwnerFixture(t)
	f.request("admin", "POST /v1/tables/secret/backup", `{"name": "unmasked"}`, http.StatusOK)
	run(t, f.admin, "GRANT alluvium_analyst TO eve", "CREATE MATERIALIZED VIEW stored WITH (refresh = manual) AS SELECT s FROM secret",
		"CREATE MASK hidden ON secret (s) AS NULL")
	f.request("admin", "POST /v1/backups/unmasked/restore", `{"name": "restored"}`, http.StatusOK)
	f.request("admin", "POST /v1/tables/stored/clone", `{"name": "cloned"}`, http.StatusOK)
	run(t, f.admin, "DROP TABLE secret CASCADE", "CREATE TABLE secret (unrelated int)")
	if list := f.request("admin", "GET /v1/backups", "", http.StatusOK); !strings.Contains(list, `"tableExists":false`) {
		t.Errorf("the backup is attributed to another table of the same name: %s", list)
	}
	f.request("admin", "POST /v1/backups/unmasked/restore", `{"name": "after_drop"}`, http.StatusOK)
	for _, table := range []string{"restored", "cloned", "after_drop"} {
		query := "SELECT count(s) FROM " + table
		testutil.Eventually(t, func() error {
			if got := answer(f.admin, query); got != "1" {
				return errors.New(got)
			}
			return nil
		})
		f.expect(f.eve, query, "0")
	}
}
