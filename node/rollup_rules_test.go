package node

import (
	"fmt"
	"strings"
	"testing"
)

// expectError checks that a statement fails with a message that contains want.
func (c *s3Cluster) expectError(sql, want string) {
	c.t.Helper()
	if _, err := c.conn.Exec(c.t.Context(), sql); err == nil || !strings.Contains(err.Error(), want) {
		c.t.Errorf("%s: got error %v, want %q", sql, err, want)
	}
}

// A rollup evaluates no expression, so it must not change a column that one depends on.
func TestRollupKeepsChecksAndGeneratedColumns(t *testing.T) {
	c := newS3Cluster(t)
	const config = `config = '{"task":{"taskTypeConfigsMap":{"MergeRollupTask":{"1day.mergeType":"rollup","1day.roundBucketTimePeriod":%q}}}}'`
	exact, rounded := strings.Replace(config, `,"1day.roundBucketTimePeriod":%q`, "", 1), fmt.Sprintf(config, "1h")
	for i, tc := range []struct{ rule, config, want string }{
		{"CHECK (a < 10)", exact, "check constraint"},
		{"g int GENERATED ALWAYS AS (a * 2) STORED", exact, "generated column"},
		{"CHECK (at > '2024-01-01 00:30')", rounded, "check constraint"},
		{"CHECK (at > '2024-01-01 00:30')", exact, ""},
		{"g int GENERATED ALWAYS AS (k * 2) STORED CHECK (k > 0)", rounded, ""},
	} {
		run := func(sql string) {
			if tc.want == "" {
				c.exec(sql)
			} else {
				c.expectError(sql, tc.want)
			}
		}
		c.exec(fmt.Sprintf("CREATE TABLE a%d (at timestamp, k int, a int, %s) WITH (time_column = at, metrics = 'a')", i, tc.rule))
		run(fmt.Sprintf("ALTER TABLE a%d SET (%s)", i, tc.config))
		c.exec(fmt.Sprintf("CREATE TABLE b%d (at timestamp, k int, a int) WITH (time_column = at, metrics = 'a', %s)", i, tc.config))
		run(fmt.Sprintf("ALTER TABLE b%d ADD %s", i, tc.rule))
	}
	c.expectError("ALTER TABLE b4 SET (metrics = 'a,g')", `generated column "g"`)
}

// The settings of a request are not part of the config, so the task has to check them.
func TestRequestedRollupKeepsChecks(t *testing.T) {
	c := newS3Cluster(t)
	load := c.begin(`{"key":"all","mode":"append"}`)
	c.stage(load, "s", 70, 1, day(1))
	c.commit(load, 1)
	c.eventually("SELECT count(*) FROM sales", 70)
	c.exec("ALTER TABLE sales ADD CHECK (n < 2)")
	c.exec("ALTER TABLE sales SET (metrics = 'n')")
	c.post("/v1/tasks", `{"type":"MergeRollupTask","table":"sales","settings":{"1day.mergeType":"rollup","1day.roundBucketTimePeriod":"1d"}}`)
	var jobs string
	c.until("the rollup has run", func() (bool, any) {
		_, raw := c.try("GET", "/v1/jobs?table=sales", nil)
		jobs = string(raw)
		return strings.Contains(jobs, "check constraint") || strings.Contains(jobs, "DONE"), jobs
	})
	if strings.Contains(jobs, "DONE") {
		t.Errorf("the rollup has succeeded: %s", jobs)
	}
}
