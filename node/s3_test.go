package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/objstore/s3test"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestS3 runs its subtests in parallel, because they mostly wait for the leader's periodic work.
func TestS3(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for name, part := range map[string]func(*testing.T){
		"encryption by table": encryptionByTable, "a prefix as a source": prefixAsSource,
		"a clone under writes": cloneUnderWrites, "a branch of a prefix": branchOfPrefix,
		"a clone of a table with buckets": cloneOfBuckets,
		"a clone of a temporal table":     cloneOfTemporal, "a branch of a temporal table": branchOfTemporal, "COPY from a bucket that charges": copyAsPayer,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			part(t)
		})
	}
}

// awaitHealth waits until the server's health contains want, or is OK if want is empty.
func (c *s3Cluster) awaitHealth(want string) {
	c.t.Helper()
	c.until("health with "+want, func() (bool, any) {
		status, body := get(c.t, "http://"+c.Addr("server-http-addr")+"/health")
		return (status == http.StatusOK) == (want == "") && strings.Contains(body, want), body
	})
}

func encryptionByTable(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`ALTER TABLE sales SET (encryption = 'sse-s3')`)
	load := c.begin(`{"key":"all","mode":"append"}`)
	c.stage(load, "s0", 70, 1, day(1))
	c.stage(load, "s1", 70, 1, day(1))
	c.commit(load, 2)
	c.eventually("SELECT count(*) FROM system.segments WHERE encryption = 'AES256' AND kms_key IS NULL", 2)
	c.exec(`ALTER TABLE sales SET (encryption = 'sse-kms', kms_key = 'alias/sales')`)
	c.task("/v1/tasks", `{"type":"RefreshSegmentTask","table":"sales"}`)
	c.eventually("SELECT count(*) FROM system.segments WHERE encryption = 'aws:kms' AND kms_key = 'alias/sales'", 2)

	// A disabled key blocks only the uploads of its own table.
	c.s3.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		return r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id") == "key-1" &&
			s3test.Reject(w, http.StatusBadRequest, "KMS.DisabledException", "key-1 is disabled.")
	})
	c.exec(`CREATE TABLE secret (n int) WITH (kms_key = 'key-1'); CREATE TABLE plain (n int)`)
	for _, table := range []string{"secret", "plain"} {
		c.exec(`INSERT INTO ` + table + ` VALUES (1)`)
		c.eventually("SELECT count(*) FROM "+table, 1)
		c.post("/tables/"+table+"/forceCommit", ``)
	}
	c.eventually("SELECT count(*) FROM system.segments WHERE table_name = 'plain_OFFLINE' AND state = 'DURABLE' AND encryption IS NULL", 1)
	const why = "KMS key is disabled, pending deletion or deleted; enable the key (KMS.DisabledException: key-1 is disabled.)"
	c.awaitHealth(why)
	c.eventually("SELECT count(*) FROM system.segments WHERE errors::text LIKE '%s3:PutObject on s3://deep/segments/secret/%"+why+"%'", 1)
	c.exec(`INSERT INTO secret VALUES (2)`)
	c.expectInt("SELECT count(*) FROM secret", 2)
	c.s3.Intercept(nil)
	c.eventually("SELECT count(*) FROM system.segments WHERE state = 'DURABLE' AND kms_key = 'key-1'", 1)
	c.awaitHealth("")

	// If S3 rejects reads because the table's KMS key is disabled, queries on the table fail.
	// Changing the table's key rewrites its segments.
	c.s3.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		return r.Method == http.MethodGet && strings.HasPrefix(r.URL.Path, "/deep/segments/secret/") &&
			s3test.Reject(w, http.StatusBadRequest, "KMS.DisabledException", "key-1 is disabled.")
	})
	c.post("/v1/keys/check", ``)
	awaitAnswer(t, c.conn, "SELECT count(*) FROM secret", "ERROR 55000")
	c.s3.Intercept(nil)
	c.post("/v1/keys/check", ``)
	c.eventually("SELECT count(*) FROM secret", 2)
	c.do("PUT", "/v1/tables/secret/key", []byte(`{"kmsKeyId":"key-2"}`), nil)
	awaitAnswer(t, c.conn, "SELECT key, is_current FROM system.keys WHERE table_name = 'secret_OFFLINE' AND segments > 0", "sse-kms:key-2|t")
}

func prefixAsSource(t *testing.T) {
	c := newS3Cluster(t)
	c.s3.Put("in", "p/a.csv", "id,n\n1,10\n2,many\n3,30\n")
	c.s3.Put("in", "p/b.parquet", "no Parquet")
	c.s3.Put("in", "p/c.json", `{"id":4,"n":40}`)
	c.post("/tableConfigs", `{"tableName":"t","schema":{"schemaName":"t","dimensionFieldSpecs":[{"name":"id","dataType":"INT"},{"name":"n","dataType":"LONG"},
		{"name":"place","dataType":"STRING"}]},
		"realtime":{"tableName":"t","tableType":"REALTIME","ingestionConfig":{"transformConfigs":[{"columnName":"place","transformFunction":"__metadata$offset"}]},
		"tableIndexConfig":{"streamConfigs":{
		"streamType":"s3","stream.s3.topic.name":"s3://in/p/","stream.s3.poll":"50ms","stream.s3.metadata.populate":"true"}}}}`)
	const sum = "SELECT sum(n)::bigint FROM t"
	c.eventually(sum, 80)
	c.eventually("SELECT count(*) FROM system.ingestion_errors WHERE reason LIKE 's3://in/p/a.csv: %many%' OR reason LIKE 's3://in/p/b.parquet: %corrupt%'", 2)

	c.s3.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		return strings.HasPrefix(r.URL.Path, "/in/p/") && s3test.Reject(w, http.StatusForbidden, "AccessDenied", "Access Denied")
	})
	c.s3.Put("in", "p/d.json", `{"id":5,"n":500}`)
	const why = "s3:GetObject on s3://in/p/d.json: missing permission s3:GetObject"
	c.awaitHealth(why)
	c.eventually(fmt.Sprintf("SELECT count(*) FROM system.consumers WHERE state = 'RETRYING' AND error LIKE '%%%s%%'", why), 1)
	c.expectInt(sum, 80)

	// A file that is deleted before it is read is recorded as a gap, and does not block later
	// files.
	c.s3.Delete("in", "p/d.json")
	c.s3.Put("in", "p/e.json", `{"id":6,"n":6000}`)
	c.s3.Intercept(nil)
	c.eventually(sum, 6080)
	c.eventually("SELECT count(*) FROM system.ingestion_gaps WHERE reason LIKE 's3://in/p/d.json was deleted before it was fully read%'", 1)
	c.restart()
	c.s3.Put("in", "p/0.json", `{"id":7,"n":70000}`)
	c.eventually(sum, 76080)
	c.eventually("SELECT count(DISTINCT place) FROM t", 5)
	c.awaitHealth("")
}

// The options in an S3 URI apply to every request of a COPY, including Parquet reads.
func copyAsPayer(t *testing.T) {
	c := newS3Cluster(t)
	c.s3.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		return strings.HasPrefix(r.URL.Path, "/in") && r.Header.Get("X-Amz-Request-Payer") == "" &&
			s3test.Reject(w, http.StatusForbidden, "AccessDenied", "Access Denied")
	})
	runScript(t, c.conn, `
CREATE TABLE t AS SELECT 7 AS n
> SELECT 1

COPY t TO 's3://in/t/?requesterPays=true' (FORMAT parquet)
> COPY 1

COPY t FROM 's3://in/t/?requesterPays=true' (FORMAT parquet)
> COPY 1

COPY t FROM 's3://in/t/?endpoint=http://127.0.0.1:1' (FORMAT parquet)
> ERROR 22023
`)
	if _, err := c.conn.Exec(t.Context(), `COPY t FROM 's3://in/t/' (FORMAT parquet)`); err == nil {
		t.Error("the bucket does not charge")
	}
}
