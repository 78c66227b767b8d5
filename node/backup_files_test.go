//go:build integration

package node

import (
	"fmt"
	"net/http"
	"testing"
)

// files lists the segments and manifests in the deep store.
func (c *s3Cluster) files() string {
	return fmt.Sprint(c.s3.Keys("deep", "segments/"), c.s3.Keys("deep", "loads/"), c.s3.Keys("deep", "backups/"))
}

// Backups and clones pin their files until the last reference is deleted. The test waits for the
// leader's garbage collection.
func TestBackupAndClone(t *testing.T) {
	c := newS3Cluster(t)
	load := c.begin(`{"key":"all","mode":"append"}`)
	for i := range 3 {
		c.stage(load, fmt.Sprint("s", i), 70, 1, day(1)+int64(i))
	}
	c.commit(load, 3)
	c.eventually("SELECT count(*) FROM sales", 210)
	c.exec(`ALTER TABLE sales ADD COLUMN dropped int; ALTER TABLE sales DROP COLUMN dropped; ALTER TABLE sales ADD COLUMN note text`)
	c.exec(`INSERT INTO sales (city, n, ts, note) VALUES ('new', 1000, '2024-01-01', 'noted')`)
	c.exec(`DELETE FROM sales WHERE city = 'city 1'`)
	const sum = "SELECT sum(n)::bigint + count(note) FROM "
	c.post("/v1/tables/sales/backup", `{"name":"monday"}`)
	files := c.files()
	c.post("/v1/tables/sales/clone", `{"name":"twin"}`)
	c.eventually(sum+"twin", 1181)
	if now := c.files(); now != files {
		t.Errorf("a clone has made %s of %s", now, files)
	}

	c.exec(`UPDATE twin SET n = 2 WHERE city = 'city 2'`)
	c.expectInt(sum+"twin", 1211)
	c.expectInt(sum+"sales", 1181)
	const merge = `{"type":"MergeRollupTask","table":"%s","settings":{"1day.bucketTimePeriod":"1d","1day.bufferTimePeriod":"0s"}}`
	c.task("/v1/tasks", fmt.Sprintf(merge, "sales"))
	c.expectRejected("/v1/tables/sales/purge", `{"where":"city = 'city 3'","dryRun":true}`, http.StatusOK, `["backup monday","table twin"]`)
	c.task("/v1/tables/sales/purge", `{"where":"city = 'city 3'"}`)
	c.exec(`DROP TABLE sales`)
	c.restart()
	c.conn = c.connect()
	c.s3.Put("deep", "backups/refused-1.manifest", "of nobody")
	c.task("/v1/tasks", `{"type":"OrphanDeletionTask","settings":{"olderThan":"1ms"}}`)
	c.until("the files of the table alone go", func() (bool, any) { return c.files() == files, c.files() })
	c.task("/v1/tasks", fmt.Sprintf(merge, "twin"))
	c.eventually(sum+"twin", 1211)
	c.exec(`DROP TABLE twin`)

	c.expectRejected("/v1/backups/mondai/restore", ``, http.StatusNotFound, "did you mean monday")
	c.post("/v1/backups/monday/restore", ``)
	c.eventually(sum+"sales", 1181)
	c.expectRejected("/v1/backups/monday/restore", ``, http.StatusConflict, "already exists")
	c.do("DELETE", "/v1/backups/monday", nil, nil)
	c.post("/v1/tables/sales/clone", `{"name":"third"}`)
	c.exec(`DROP TABLE sales`)
	c.eventually(sum+"third", 1181)
	c.exec(`DROP TABLE third`)
	c.until("all files go", func() (bool, any) { return c.files() == "[] [] []", c.files() })
}
