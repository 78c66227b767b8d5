package node

import (
	"net/http"
	"testing"
)

func TestCloneOfLiveViewIsRejected(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE calls (at timestamptz, units int) WITH (time_column = at, retention = '30 days')`)
	c.exec(`CREATE MATERIALIZED VIEW daily WITH (retention = '2 years') AS SELECT time_bucket('1 day', at, 'UTC'), sum(units) FROM calls GROUP BY 1`)
	for _, kind := range []string{"clone", "branch"} {
		c.expectRejected("/v1/tables/daily/"+kind, `{"name":"twin"}`, http.StatusBadRequest, "cannot "+kind+" live materialized view")
	}
}
