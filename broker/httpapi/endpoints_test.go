package httpapi

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/broker/session"
)

const published = " LANGUAGE sql SET endpoint.published = on "

func TestEndpoints(t *testing.T) {
	c := newClient(t, session.Config{})
	get := func(target string, status int, want string) {
		t.Helper()
		c.expect("GET "+endpointsPath+target, "", status, want)
	}
	c.query("CREATE FUNCTION top(below int, most int DEFAULT 2, skip int[] DEFAULT '{}') RETURNS TABLE (n bigint)"+published+
		"AS 'SELECT n FROM numbers WHERE n < below AND n <> ALL (skip) ORDER BY n DESC LIMIT most'", 200, "")
	get("top?below=10", 200, `"rows":[{"n":9},{"n":8}]`)
	get("top?most=1&below=10", 200, `"rows":[{"n":9}]`)
	get("top?below=10&skip=9&skip=7", 200, `"rows":[{"n":8},{"n":6}]`)
	get("top?below=1000&most=101", 400, "more than 100 rows")
	get("top", 400, `\"below\" is required`)
	get("top?below=x", 400, `invalid value for parameter \"below\"`)
	get("top?below=1&below=2", 400, "more than once")
	get("top?below=1&mots=2", 400, `no parameter \"mots\"`)
	get("top?below=1&most=1;", 400, "invalid query string")
	c.expect("POST "+endpointsPath+"top", "", 405, "")

	c.query("CREATE FUNCTION sorted() RETURNS TABLE (k bigint)"+published+"AS 'SELECT n % 4 FROM numbers GROUP BY 1 ORDER BY 1 DESC'", 200, "")
	get("sorted", 200, `[{"k":3},{"k":2},{"k":1},{"k":0}]`)

	c.query(`CREATE SCHEMA app; CREATE FUNCTION app.echo("a""b" varchar(3)) RETURNS text`+published+"AS 'SELECT $1'", 200, "")
	get("app.echo?a%22b=%27)--", 200, `[{"echo":"')--"}]`)
	get("app.echo?a%22b=null", 200, `[{"echo":"null"}]`)
	get("app.echo?a%22b=%FF", 400, "UTF-8")
	get("echo", 404, "42883")

	c.query("CREATE SEQUENCE s; CREATE FUNCTION bump() RETURNS bigint"+published+"AS $$SELECT nextval('s')$$", 200, "")
	get("bump", 403, "read-only")
	c.query("CREATE OR REPLACE FUNCTION bump() RETURNS bigint LANGUAGE sql AS 'SELECT 1'", 200, "")
	get("bump", 404, "42883")

	c.query("COMMENT ON FUNCTION top IS 'The largest numbers'", 200, "")
	for _, want := range []string{
		`"/v1/endpoints/app.echo"`, `"description":"The largest numbers"`, `"n":{"format":"int64","type":["integer","null"]}`,
		`Default: 2.","in":"query","name":"most","required":false,"schema":{"format":"int32","type":"integer"}`,
	} {
		c.expect("GET /v1/openapi.json", "", 200, want)
	}
	c.accept = "text/csv"
	get("top?below=10", 200, "n\n9\n8\n")
}

func TestEndpointDefinitions(t *testing.T) {
	c := newClient(t, session.Config{})
	create := func(head string, status int, want string) {
		t.Helper()
		c.query("CREATE FUNCTION "+head+" AS 'SELECT 1'", status, want)
	}
	create("f() RETURNS int"+published+"SET endpoint.cache_time = '30s'", 200, "")
	c.query("SELECT proconfig FROM pg_proc WHERE proname = 'f'", 200, `["endpoint.published=on","endpoint.cache_time=30s"]`)
	c.query("SELECT pg_get_functiondef(oid) FROM pg_proc WHERE proname = 'f'", 200, `SET endpoint.cache_time TO '30s'\nAS`)
	create("f(a int) RETURNS int LANGUAGE sql", 400, "cannot be overloaded")
	create("g(a int) RETURNS int LANGUAGE sql", 200, "")
	create("g() RETURNS int"+published, 400, "cannot be overloaded")
	create("h(int) RETURNS int"+published, 400, "must have a name")
	create("h() RETURNS int"+published+"SET endpoint.cache_time = '2h'", 400, "at most one hour")
	create("h() RETURNS int LANGUAGE sql SET endpoint.cache_time = '1s'", 400, "requires endpoint.published")
	create("h() RETURNS int LANGUAGE sql SET search_path = public", 400, "0A000")
}

func TestEndpointCacheExpires(t *testing.T) {
	var seconds atomic.Int64
	c := newClient(t, session.Config{Now: func() time.Time { return time.Unix(1e9+seconds.Load(), 0) }})
	get := func(query, cache, want string) {
		t.Helper()
		if got := c.expect("GET "+endpointsPath+"total?"+query, "", 200, `"total":`+want+"}").Header().Get(cacheHeader); got != cache {
			t.Errorf("%s at %d s: cache %s, want %s", query, seconds.Load(), got, cache)
		}
	}
	c.query("CREATE TABLE t (id int); CREATE FUNCTION total(a int DEFAULT 0, b int DEFAULT 0) RETURNS bigint"+published+
		"SET endpoint.cache_time = '30s' AS 'SELECT count(*) + a - b FROM t'", 200, "")
	get("a=1", "miss", "1")
	get("a=2", "miss", "2")
	get("b=1", "miss", "-1")
	c.query("INSERT INTO t VALUES (1)", 200, "")
	seconds.Store(29)
	get("a=1", "hit", "1")
	seconds.Store(30)
	get("a=1", "miss", "2")
	c.query("ALTER DATABASE alluvium SET max_staleness = '5s'", 200, "")
	get("a=1", "bypass", "2")
}
