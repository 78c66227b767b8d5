package node

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// The query of a dashboard runs as who looks at it, and its author gets nothing of that by functions.
func TestDashboardsTellNobody(t *testing.T) {
	t.Parallel()
	n := guarded(t, nil)
	run(t, login(t, n, "admin"), "CREATE USER ann PASSWORD '"+testPassword+"'", "CREATE SCHEMA AUTHORIZATION ann", "CREATE TABLE pay AS SELECT 4711 AS amount")
	ann := login(t, n, "ann")
	run(t, ann, "CREATE SEQUENCE ann.loot")
	for body, says := range map[string]string{
		"setval('ann.loot', x)::text":                                     "may change nothing",
		"(pg_notify('loot', x::text) IS NULL)::text":                      "may change nothing",
		fmt.Sprintf("pg_terminate_backend(%d)::text", ann.PgConn().PID()): `[["false"]]`,
	} {
		run(t, ann, "CREATE OR REPLACE FUNCTION ann.f(x int) RETURNS text LANGUAGE sql AS $$SELECT "+body+"$$")
		const board = `{"title": "Bait", "panels": [{"title": "Pay", "sql": "SELECT ann.f(amount) FROM pay"}]}`
		if status, got := callAs(t, n, "controller-addr", "ann", "PUT /v1/dashboards/bait", board); status != 200 {
			t.Fatal(status, got)
		}
		if _, got := callAs(t, n, "controller-addr", "admin", "POST /v1/dashboards/bait/panels/0", "{}"); !strings.Contains(got, says) {
			t.Errorf("%s: %.300s", body, got)
		}
	}
}

// A materialized view of Pinot is filled with the rights of the cluster, and shows nothing that the policies of its tables hide.
func TestPoliciesBehindViewsOfPinot(t *testing.T) {
	t.Parallel()
	n := guarded(t, nil)
	admin := login(t, n, "admin")
	run(t, admin, "CREATE USER ann PASSWORD '"+testPassword+"' IN ROLE alluvium_analyst", "CREATE TABLE pay AS SELECT 4711 AS amount", "CREATE VIEW paid AS SELECT * FROM pay")
	for _, call := range [][2]string{
		{"POST /schemas", `{"schemaName": "copied", "dimensionFieldSpecs": [{"name": "amount", "dataType": "INT"}]}`},
		{"POST /tables", `{"tableName": "copied_OFFLINE", "isMaterializedView": true,
			"task": {"taskTypeConfigsMap": {"MaterializedViewTask": {"definedSQL": "SELECT amount FROM Paid", "schedule": "* * * * * ?"}}}}`},
	} {
		if status, got := callAs(t, n, "controller-addr", "admin", call[0], call[1]); status != 200 {
			t.Fatal(status, got)
		}
	}
	ann := login(t, n, "ann")
	for end := time.Now().Add(patience); answer(ann, "SELECT * FROM copied") != "4711"; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the view is not filled")
		}
	}
	run(t, admin, "CREATE MATERIALIZED VIEW again WITH (refresh = manual) AS SELECT * FROM copied", "CREATE MASK amounts ON pay (amount) AS NULL")
	for _, table := range []string{"copied", "again"} {
		if got := answer(ann, "SELECT * FROM "+table); got != "ERROR 42501" {
			t.Errorf("%s: %s", table, got)
		}
	}
	if status, got := callAs(t, n, "controller-addr", "ann", "GET /segments/copied/any", ""); status != 403 {
		t.Errorf("a file: %d %s", status, got)
	}
	run(t, admin, "CREATE MASK amounts ON copied (amount) AS (amount / 1000)")
	if got := answer(ann, "SELECT * FROM copied"); got != "4" {
		t.Errorf("with a mask of its own: %s", got)
	}
}
