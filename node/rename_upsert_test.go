package node

import "testing"

func TestRenameColumnsOfUpsertConfig(t *testing.T) {
	c := newS3Cluster(t)
	const (
		partial = `mode = partial_upsert, compare_by = version, config = '{"upsertConfig":{"partialUpsertStrategies":{"n":"INCREMENT"}}}'`
		stream  = `stream = s3, stream.path = 's3://in/', stream.poll = '50ms', `
	)
	c.s3.Put("in", "a.json", `{"id":1,"n":1,"version":5} {"id":2,"n":100,"version":5}`)
	tables := map[string]string{
		"written":  partial,
		"streamed": stream + "deleted_by = gone, " + partial,
		"deduped":  stream + `mode = dedup, config = '{"dedupConfig":{"dedupTimeColumn":"version","metadataTTL":100}}'`,
	}
	for name, options := range tables {
		c.exec("CREATE TABLE " + name + " (id int PRIMARY KEY, n int, version int, gone boolean) WITH (" + options + ")")
		if name == "written" {
			c.exec(`INSERT INTO written VALUES (1, 1, 5), (2, 100, 5)`)
		}
		c.eventually("SELECT count(*) FROM "+name, 2)
		for _, column := range []string{"n", "version", "gone"} {
			c.exec("ALTER TABLE " + name + " RENAME " + column + " TO new_" + column)
		}
	}
	// The second row of key 1 is late. Records keep the old field names.
	c.exec(`INSERT INTO written VALUES (1, 10, 6); INSERT INTO written VALUES (1, 1000, 4), (3, 20, 6)`)
	c.s3.Put("in", "b.json", `{"id":1,"n":10,"version":6} {"id":1,"n":1000,"version":4} {"id":2,"version":6,"gone":true} {"id":3,"n":20,"version":6}`)
	check := func() {
		for name, want := range map[string]int64{"written": 131, "streamed": 31, "deduped": 121} {
			c.eventually("SELECT sum(new_n)::bigint FROM "+name, want)
		}
	}
	check()
	c.restart()
	check()
}
