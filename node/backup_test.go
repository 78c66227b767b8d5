package node

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/internal/objstore/s3test"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// s3Cluster is a standalone node with two S3 buckets: "deep" is its deep store, and "in" holds
// input files.
type s3Cluster struct {
	*batchCluster
	s3   *s3test.Server
	conn *pgx.Conn
}

func newS3Cluster(t *testing.T) *s3Cluster {
	s3 := s3test.Start(t, "deep", "in")
	c := &s3Cluster{s3: s3, batchCluster: newBatchClusterWith(t, func(cfg *Config) { cfg.DeepStore, cfg.S3Endpoint = "s3://deep", s3.URL })}
	c.do("POST", "/cluster/configs", []byte(`{"alluvium.tasks":"off","alluvium.merge.age":"0s","alluvium.snapshot.retention":"0s",
		"alluvium.restore.window":"0"}`), nil)
	c.conn = c.connect()
	return c
}

func (c *s3Cluster) exec(sql string) {
	c.t.Helper()
	if _, err := c.conn.Exec(c.t.Context(), sql); err != nil {
		c.t.Fatalf("%s: %v", sql, err)
	}
}

func (c *s3Cluster) post(path, body string) {
	c.t.Helper()
	c.do("POST", path, []byte(body), nil)
}

// expectRejected checks the status and error message of a request.
func (c *s3Cluster) expectRejected(path, body string, status int, want string) {
	c.t.Helper()
	if got, raw := c.try("POST", path, []byte(body)); got != status || !strings.Contains(string(raw), want) {
		c.t.Errorf("%s %s: %d %s", path, body, got, raw)
	}
}

// expectInt checks a query result without retrying.
func (c *s3Cluster) expectInt(sql string, want int64) {
	c.t.Helper()
	if got := one[int64](c.t, c.conn, sql); got != want {
		c.t.Errorf("%s: %d, want %d", sql, got, want)
	}
}

func (c *s3Cluster) until(what string, done func() (bool, any)) {
	c.t.Helper()
	testutil.EventuallyWithin(c.t, taskTimeout, func() error {
		if ok, seen := done(); !ok {
			return fmt.Errorf("waiting until %s: %v", what, seen)
		}
		return nil
	})
}

// cloneUnderWrites checks that a clone taken during concurrent transactions is a consistent
// snapshot and still enforces its primary key.
func cloneUnderWrites(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE accounts (id int PRIMARY KEY, balance bigint)`)
	c.exec(`INSERT INTO accounts SELECT i, 100 FROM generate_series(0, 9) i`)
	stop, writer := make(chan struct{}), c.connect()
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
			}
			sql := fmt.Sprintf(`UPDATE accounts SET balance = balance + CASE id WHEN %[1]d THEN 7 ELSE -7 END WHERE id IN (%[1]d, %d)`, i%10, (i+3)%10)
			if _, err := writer.Exec(t.Context(), sql); err != nil {
				t.Errorf("%s: %v", sql, err)
				return
			}
		}
	})
	defer wg.Wait()
	defer close(stop)
	for i := range 2 {
		c.post("/v1/tables/accounts/clone", fmt.Sprintf(`{"name":"a%d"}`, i))
		c.eventually(fmt.Sprintf("SELECT sum(balance)::bigint + count(*) FROM a%d", i), 1010)
	}
	if _, err := c.conn.Exec(t.Context(), `INSERT INTO a1 VALUES (3, 0)`); sqlState(err) != "23505" {
		t.Errorf("a key that the clone has: %v", err)
	}
}

// A clone or restored backup of a temporal table has the history up to the copy, and no later
// changes.
func cloneOfTemporal(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE rates (id int, rate bigint, vf date, vt date, KEY (id), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING WITH (buckets = 5)`)
	put := func(table string, id, rate int) {
		c.exec(fmt.Sprintf(`PUT INTO %s (id, rate, vf) VALUES (%d, %d, '2024-01-01')`, table, id, rate))
	}
	put("rates", 1, 1)
	put("rates", 2, 20)
	put("rates", 1, 300)
	c.exec(`ROLLBACK TABLE rates TO VERSION 2`)
	c.exec(`ALTER TABLE rates ADD COLUMN note text`)
	c.post("/v1/tables/rates/backup", `{"name":"b"}`)
	c.post("/v1/tables/rates/clone", `{"name":"twin"}`) // creates commit 6, which is checked below
	c.eventually("SELECT sum(rate)::bigint FROM twin", 21)
	put("rates", 3, 4000)
	put("twin", 3, 50000)
	c.exec(`ROLLBACK TABLE rates TO VERSION 1`)
	c.post("/v1/tables/twin/clone", `{"name":"third"}`) // creates commit 10, which is checked below
	c.exec(`DROP TABLE rates; DROP TABLE twin`)
	c.post("/v1/backups/b/restore", ``)
	c.restart()
	c.conn = c.connect()
	for table, sums := range map[string][]int64{"rates": {1, 21, 320, 21, 21, 21, 21, 21, 21}, "third": {1, 21, 320, 21, 21, 21, 21, 50021, 50021}} {
		for i, want := range sums {
			c.eventually(fmt.Sprintf("SELECT sum(rate)::bigint FROM %s FOR SYSTEM_TIME AS OF VERSION %d", table, i+1), want)
		}
	}
	runScript(t, c.conn, `
SELECT * FROM third FOR SYSTEM_TIME AS OF VERSION 1
> 1|1|2024-01-01|infinity

SELECT string_agg(id || ' by ' || _commit, ', ' ORDER BY id) FROM third
> 1 by 1, 2 by 2, 3 by 8

SELECT string_agg(message, ', ' ORDER BY commit) FROM system.commits WHERE commit IN (6, 10, 12)
> a clone of rates, a clone of twin, restored from backup b
`)
	if got := answer(c.conn, "VERIFY third"); strings.Count(got, "|ok") != 8 || strings.Count(got, "|") != 16 {
		t.Errorf("VERIFY: %s", got)
	}
	c.exec(`ROLLBACK TABLE third TO VERSION 3`)
	c.expectInt("SELECT sum(rate)::bigint FROM third", 320)
}

// cloneOfBuckets checks that clones and restored backups of a hash-bucketed table keep the rows,
// deletions and keys of every bucket.
func cloneOfBuckets(t *testing.T) {
	c := newS3Cluster(t)
	c.s3.Put("in", "a.json", `{"id":1,"n":1}`)
	const stream = "stream = s3, stream.path = 's3://in/', stream.poll = '50ms', stream.writable = true, deleted_by = gone"
	for name, options := range map[string]string{"keyed": "buckets = 3", "upserted": "buckets = 3, mode = upsert, " + stream} {
		c.exec("CREATE TABLE " + name + " (id int PRIMARY KEY, n bigint, gone boolean) WITH (" + options + ")")
		for i := range 10 {
			c.exec(fmt.Sprintf("INSERT INTO %s SELECT %d + g, 1 FROM generate_series(1, 10) g", name, 10*i))
		}
		c.exec("DELETE FROM " + name + " WHERE id % 2 = 0")
		c.post("/v1/tables/"+name+"/backup", `{"name":"`+name+`"}`)
		c.post("/v1/tables/"+name+"/clone", `{"name":"`+name+`2"}`)
		c.exec("DROP TABLE " + name)
		c.post("/v1/backups/"+name+"/restore", ``)
		for _, table := range []string{name, name + "2"} {
			c.eventually("SELECT sum(n)::bigint FROM "+table, 50)
			c.exec("INSERT INTO " + table + " SELECT g, 100 FROM generate_series(1, 100) g ON CONFLICT (id) DO NOTHING")
			c.expectInt("SELECT sum(n)::bigint FROM "+table, 5050)
		}
		c.post("/v1/tables/"+name+"/purge", `{"where":"id > 50"}`)
		c.eventually("SELECT sum(n)::bigint FROM "+name, 2525)
	}
}

// branchOfTemporal checks that a branch (a clone that keeps ingesting) of a temporal table resumes
// at the source table's stream position.
func branchOfTemporal(t *testing.T) {
	c := newS3Cluster(t)
	c.s3.Put("in", "a.json", `{"id":1,"n":1,"vf":"2024-01-01"}`)
	c.exec(`CREATE TABLE t (id int, n bigint, vf date, KEY (id), VALID_TIME FORWARD (vf)) WITH SYSTEM VERSIONING
		WITH (buckets = 3, stream = s3, stream.path = 's3://in/', stream.poll = '50ms')`)
	c.eventually("SELECT count(*) FROM t", 1)
	c.post("/v1/tables/t/branch", `{"name":"branch"}`)
	c.s3.Put("in", "b.json", `{"id":1,"n":20,"vf":"2024-02-01"}`)
	c.eventually("SELECT sum(n)::bigint FROM branch", 21)
	c.expectInt("SELECT sum(rows)::bigint FROM system.commits WHERE 'branch' = ANY(tables)", 1)
}

// branchOfPrefix tests three ways to copy an upsert table that ingests from an S3 prefix. A branch
// keeps ingesting new files, a clone does not until it is resumed, and a restored backup ingests
// the files added since the backup.
func branchOfPrefix(t *testing.T) {
	c := newS3Cluster(t)
	put := func(name string, n int) {
		c.s3.Put("in", name+".json", fmt.Sprintf(`{"id":1,"n":%d}`+"\n"+`{"id":%[1]d,"n":%[1]d}`, n))
	}
	put("a", 10)
	c.exec(`CREATE TABLE t (id int PRIMARY KEY, n bigint) WITH (stream = s3, stream.path = 's3://in/', stream.poll = '50ms', mode = upsert)`)
	const sum = "SELECT sum(n)::bigint FROM "
	c.eventually(sum+"t", 20)
	c.post("/v1/tables/t/backup", `{"name":"b"}`)
	c.post("/v1/tables/t/branch", `{"name":"branch"}`)
	c.post("/v1/tables/t/clone", `{"name":"clone"}`)
	put("b", 200)
	c.eventually(sum+"t", 410)
	c.eventually(sum+"branch", 410)
	c.expectInt(sum+"clone", 20)
	c.exec(`DROP TABLE t`)
	put("c", 3000)
	c.post("/v1/backups/b/restore", ``)
	c.post("/tables/clone/resumeConsumption", ``)
	for _, table := range []string{"t", "branch", "clone"} {
		c.eventually(sum+table, 6210)
	}
}
