package node

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/privacy"
)

// If a privacy rule transforms the key of a temporal table, rows are matched by the transformed
// key.
func TestTreatedKey(t *testing.T) {
	c := &s3Cluster{batchCluster: sharedCluster(t)}
	c.conn = c.connect()
	cut := func(column string) string {
		return `(config = '{"ingestionConfig":{"privacyConfigs":[{"columnName":"` + column + `","treatment":"TRUNCATE","length":2}]}}')`
	}
	refused := func(sql, words string) {
		t.Helper()
		if _, err := c.conn.Exec(t.Context(), sql); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("%s: %v", sql, err)
		}
	}
	const columns = `(zip text, note text, vf date, KEY (zip), VALID_TIME FORWARD (vf)) WITH SYSTEM VERSIONING`
	c.exec(`CREATE TABLE whole ` + columns)
	refused(`ALTER TABLE whole SET `+cut("zip"), `cannot change the privacy treatment of column "zip"`)
	c.exec(`ALTER TABLE whole SET ` + cut("note"))

	c.exec(`CREATE TABLE cut ` + columns + ` WITH ` + cut("zip"))
	c.exec(`INSERT INTO cut VALUES ('10115', 'first', '2024-01-01')`)
	refused(`INSERT INTO cut VALUES ('10999', 'second', '2024-01-01')`, "already has a value for that valid time")
	refused(`MERGE INTO cut USING (SELECT '10999' AS zip) s ON cut.zip = s.zip WHEN NOT MATCHED THEN INSERT VALUES (s.zip, 'second', '2024-01-01')`,
		"already has a value for that valid time")
	c.expectInt(`SELECT count(*) FROM cut WHERE zip = '10' AND note = 'first'`, 1)
	c.exec(`ALTER TABLE cut RENAME zip TO area`)
}

func TestConfigKeepsErasedDigests(t *testing.T) {
	c := &s3Cluster{batchCluster: sharedCluster(t)}
	c.conn = c.connect()
	erased := func(name string, id int64) string {
		digest := privacy.Digest(column.IntValue(schema.Int64, id))
		return `(config = '{"ingestionConfig":{"privacyConfigs":[{"columnName":"` + name + `","erased":["` + digest + `"]}]}}')`
	}
	c.exec(`CREATE TABLE forgotten (id bigint, n int) WITH ` + erased("id", 1))
	c.exec(`ALTER TABLE forgotten RENAME id TO person`)
	c.exec(`ALTER TABLE forgotten DROP n`)
	if _, err := c.conn.Exec(t.Context(), `ALTER TABLE forgotten SET `+erased("person", 2)); err == nil || !strings.Contains(err.Error(), "lacks digests") {
		t.Errorf("replacing a digest: %v", err)
	}
}
