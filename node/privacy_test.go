package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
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
	digest := func(id int64) string { return privacy.Digest(column.IntValue(schema.Int64, id)) }
	setRule := func(rule string) string {
		return `ALTER TABLE forgotten SET (config = '{"ingestionConfig":{"privacyConfigs":[` + rule + `]}}')`
	}
	expect := func(step string, kept bool) {
		t.Helper()
		_, config := c.try("GET", "/tables/forgotten", nil)
		if strings.Contains(string(config), digest(1)) != kept || strings.Contains(string(config), digest(2)) != kept {
			t.Fatalf("after %s: %s", step, config)
		}
	}
	c.exec(`CREATE TABLE forgotten (id bigint, n int)`)
	var versions struct{ Current int }
	c.do("GET", "/v1/tables/forgotten/versions", nil, &versions)
	_, original := c.try("GET", "/tableConfigs/forgotten", nil)
	c.exec(setRule(`{"columnName":"id","erased":["` + digest(1) + `"]}`))
	c.exec(`ALTER TABLE forgotten RENAME id TO person`)
	c.exec(setRule(`{"columnName":"person","erased":["` + digest(2) + `"]}`))
	expect("ALTER TABLE", true)
	for _, sql := range []string{setRule(`{"columnName":"person","treatment":"TRUNCATE","step":10}`), setRule("") + ", DROP person", "ALTER TABLE forgotten DROP person"} {
		if _, err := c.conn.Exec(t.Context(), sql); err == nil || !strings.Contains(err.Error(), "could be ingested again") {
			t.Errorf("%s: %v", sql, err)
		}
	}

	c.do("POST", fmt.Sprint("/v1/tables/forgotten/rollback?version=", versions.Current), nil, nil)
	expect("a rollback", true)
	c.do("PUT", "/tables/forgotten", []byte(`{"tableName":"forgotten","tableType":"OFFLINE"}`), nil)
	expect("PUT /tables", true)
	c.do("PUT", "/tableConfigs/forgotten?force=true", original, nil)
	expect("PUT /tableConfigs", true)
	var applied rest.ApplyResult
	c.do("POST", "/v1/apply?force=true", fmt.Appendf(nil, `{"documents":[{"source":"f","document":%s}]}`, original), &applied)
	if expect("apply", true); applied.Changed {
		t.Errorf("a file without the digests changes the table: %+v", applied)
	}
	c.do("PUT", "/tableConfigs/forgotten?forgetErasures=true", original, nil)
	expect("forgetErasures", false)
}

func TestPurgeRemovesDroppedColumns(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := newBatchCluster(t)
	conn := c.connect()
	for name, options := range map[string]string{"plain": "", "upserted": "WITH (mode = upsert)"} {
		run(t, conn, "CREATE TABLE "+name+" (id int PRIMARY KEY, email text) "+options,
			"INSERT INTO "+name+" VALUES (1, 'a'), (2, 'b'), (3, 'c')", "UPDATE "+name+" SET email = 'd' WHERE id = 3", "ALTER TABLE "+name+" DROP email")
		var purge rest.PurgeResponse
		c.do("POST", "/v1/tables/"+name+"/purge", []byte(`{"droppedColumns":["email"]}`), &purge)
		testutil.EventuallyWithin(t, taskTimeout, func() error {
			if _, job := c.try("GET", "/v1/jobs/"+purge.Job.ID, nil); !strings.Contains(string(job), "DELETING") {
				return fmt.Errorf("the segments have not been rewritten: %s", job)
			}
			return nil
		})
		c.do("POST", "/v1/tables/"+name+"/rollback", nil, nil)
		c.eventually("SELECT count(*) FROM "+name+" WHERE email IS NULL", 3)
	}
}
