package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestFromPinot runs the commands in docs/migration/from-pinot.md and checks the output shown after
// each.
func TestFromPinot(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	in, pinot := install(t), startPinot(t)
	page, err := os.ReadFile("../../docs/migration/from-pinot.md")
	if err != nil {
		t.Fatal(err)
	}
	in.write("queries.sql", regexp.MustCompile("(?s)```sql\n(.*?)```").FindSubmatch(page)[1])
	ours := "http://" + in.addrs["controller-addr"]
	addresses := strings.NewReplacer("http://pinot:9000", pinot.url, "http://pinot:8099", pinot.url,
		"queries.sql", filepath.Join(in.dir, "queries.sql"), "segments/few", "../../ingest/pinotseg/testdata/few")
	f := func(command string, want ...string) {
		t.Helper()
		run := func() error {
			cmd := program(t.Context(), strings.Fields(addresses.Replace(command))...)
			cmd.Env = append(cmd.Env, "ALLUVIUM_CONTROLLER="+ours, "ALLUVIUM_BROKER=http://"+in.addrs["broker-addr"],
				"ALLUVIUM_PINOT_AUTHORIZATION="+pinotLogin)
			out, _ := cmd.CombinedOutput()
			for _, w := range want {
				for piece := range strings.SplitSeq(w, "…") {
					if !strings.Contains(strings.Join(strings.Fields(string(out)), " "), strings.Join(strings.Fields(piece), " ")) {
						return fmt.Errorf("%s lacks %q:\n%s", command, piece, out)
					}
				}
			}
			t.Logf("%s\n%s", command, out)
			return nil
		}
		// Rows and servers appear asynchronously, so read-only commands are retried. Other commands
		// run once.
		if !strings.Contains(command, "--yes") {
			testutil.Eventually(t, run)
		} else if err := run(); err != nil {
			t.Error(err)
		}
	}
	same := func(queries ...string) {
		t.Helper()
		in.write("queries.sql", []byte(strings.Join(queries, "\n\n")))
		f("compare http://pinot:8099 queries.sql --runs 1", fmt.Sprintf("%d of %[1]d results match", len(queries)))
	}
	steps := regexp.MustCompile("(?s)```sh\nalluvium (.*?)\n```\n```\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	if len(steps) != 4 {
		t.Fatalf("%d steps", len(steps))
	}
	for _, s := range steps {
		f(s[1], strings.Split(s[2], "\n")...)
	}
	const imports = "import pinot --controller http://pinot:9000 "
	f(imports+"--table orders --segments --yes", "orders: already exists", "so no segments are copied")
	f(imports+"--table nothing", `table "nothing" does not exist`)
	f(imports+"--into http://pinot:9000", "cannot be both")
	f("import pinot http://pinot:9000 --table orders", "orders: already exists")
	f("import pinot", "--controller is required")
	f("tenant list", "shop")
	f("table verify orders", "0 1 0 0 0 0 0 0 0 - 3 ok", "1 1 0 0 0 0 0 0 0 - 3 ok")

	// Resume a failed copy, and copy a hybrid table and a table with two topics.
	pinot.noFiles.Store(true)
	f(imports+"--table regions --segments --yes", "regions: created", "from offset:0=4,10000=2", "FAILED to copy", "nothing was published")
	pinot.noFiles.Store(false)
	f(imports+"--table regions,visits --segments --yes", "regions: already exists", "loaded 6 rows", "visits: created", "1 created, 0 failed")
	same("SELECT id, country, tags, amount, cents, ts FROM orders LIMIT 100", "SELECT id FROM regions LIMIT 100", "SELECT id, ts FROM visits LIMIT 100")

	f(imports+"--table recent --start pinot --yes", "recent: created", "ingests kafka us from offset:0=5,10000=3")
	f(imports+"--table recent --segments --yes", "FAILED: ", "is in the middle of Pinot segment")
	f(imports+"--table everything --yes", "everything: created")
	f(imports+"--table everything --segments --yes", "FAILED: ", "would duplicate rows")
	pinot.produce("eu", 0, 50)
	pinot.produce("us", 0, 150)
	sum := func(table string, want int) {
		t.Helper()
		in.write("queries.sql", []byte("SELECT '(' || sum(id) || ')' FROM "+table))
		f("sql -f queries.sql --host "+strings.Replace(in.addrs["pg-addr"], ":", " --port ", 1), fmt.Sprintf("(%d)", want))
	}
	sum("recent", 200)

	// RealtimeToOfflineSegmentsTask stays disabled until the segments are copied, and then
	// continues from Pinot's watermark.
	pinot.noFiles.Store(true)
	f(imports+"--table moved --segments --yes", "moved: created", "resumes at 2023-11-17T00:00:00Z", "starts after the watermark", "FAILED to copy")
	pinot.noFiles.Store(false)
	f(imports+"--table moved --segments --yes", "copies 2 rows in 1 OFFLINE", "copies 4 rows in 2 REALTIME", "0 created, 0 failed")
	sum("moved", 15)
	in.startTask("RealtimeToOfflineSegmentsTask", "moved", "moved_OFFLINE", 4)
	sum("moved", 15)

	f(imports+"--table stock,history --yes", "history: created", "stock: created")
	f(imports+"--table stock", "stock: already exists")
	for _, table := range []string{"stock", "history"} {
		same("SELECT id, country, tags, amount, ts FROM "+table+" LIMIT 100",
			"SELECT country, COUNT(*), AVG(amount), DISTINCTCOUNT(id) FROM "+table+" GROUP BY country",
			"SELECT tags, SUM(cents) FROM "+table+" WHERE tags = 't1' OR id > 7 GROUP BY tags", "SELECT id FROM "+table+" ORDER BY amount DESC LIMIT 1, 2",
			"SELECT DISTINCT country FROM "+table)
	}
	passwords := filepath.Join(in.dir, "passwords")
	f(imports+"--table orders --yes --users "+passwords, "user admin: already exists", "user some: can read orders", "user everything: can read all tables")
	checkSamePrivileges(t, pinot.url, "http://"+in.addrs["broker-addr"], passwords)

	// Copied rows can be cloned and purged like any others.
	f("clone orders before")
	sum("before", 231)
	f("table purge orders --where id=3 --yes")
	sum("orders", 228)
	f("table verify orders", "3 ok")
	in.write("queries.sql", []byte("SELECT nothing FROM recent"))
	f("compare http://pinot:8099 queries.sql --runs 1", "1 DIFFER", "Pinot returned an error")
}

// startTask keeps starting a background task of the given kind on table, until the table named
// target has the expected number of rows.
func (in *installation) startTask(kind, table, target string, want int) {
	in.t.Helper()
	testutil.EventuallyWithin(in.t, 2*testutil.Timeout, func() error {
		got := in.rowsOf(target)
		if got == want {
			return nil
		}
		status, answer := postAs(in.t, "admin", testPassword, "http://"+in.addrs["controller-addr"]+"/v1/tasks",
			map[string]string{"type": kind, "table": table})
		return fmt.Errorf("%s has %d rows, want %d; the last request for a %s got %d %s", target, got, want, kind, status, answer)
	})
}

func (in *installation) rowsOf(table string) int {
	_, raw := postAs(in.t, "admin", testPassword, "http://"+in.addrs["broker-addr"]+"/query/sql", map[string]string{"sql": "SELECT id FROM " + table})
	var answer struct{ NumRowsResultSet int }
	json.Unmarshal(raw, &answer) // an invalid response counts as no rows
	return answer.NumRowsResultSet
}
