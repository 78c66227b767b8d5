package node

import "testing"

// TestPostgresCompatibility covers differences from PostgreSQL that need a session or a table.
func TestPostgresCompatibility(t *testing.T) {
	conn := connect(t, sharedNode(t))
	runScript(t, conn, `
CREATE TEMP TABLE compat (n int PRIMARY KEY, d date)
> CREATE TABLE
INSERT INTO compat VALUES (generate_series(1, 3), '2024-01-02')
> INSERT 0 3
INSERT INTO compat VALUES (generate_series(4, 3))
> INSERT 0 0
INSERT INTO compat VALUES ((SELECT max(g) FROM generate_series(1, 4) g), DEFAULT)
> INSERT 0 1
INSERT INTO compat VALUES (generate_series(5, 6)), (7)
> ERROR 0A000
INSERT INTO compat VALUES (generate_series(5, 6), DEFAULT)
> ERROR 0A000
WITH w AS (SELECT 9 AS n) INSERT INTO compat VALUES (1) ON CONFLICT (n) DO UPDATE SET n = (SELECT n FROM w)
> ERROR 0A000
CREATE TEMP TABLE compat_empty AS SELECT 1 AS n WITH NO DATA
> CREATE TABLE AS
CREATE TEMP TABLE compat_days (d interval day)
> ERROR 0A000
CREATE RECURSIVE VIEW compat_numbers (k) AS SELECT 64 UNION SELECT k / 2 FROM compat_numbers
> ERROR 0A000
SELECT pg_get_viewdef('compat_missing')
> ERROR 42P01
CREATE TEMP VIEW compat_view AS SELECT n FROM compat
> CREATE VIEW
DELETE FROM compat_view
> ERROR 0A000
CREATE TABLE compat_serial (id serial)
> CREATE TABLE
SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 'compat_serial'::regclass
> nextval('compat_serial_id_seq'::regclass)
DROP TABLE compat_serial
> DROP TABLE
SET DateStyle = 'SQL, DMY'
> SET
SET TIME ZONE 10.5
> SET
SELECT to_json(d), to_json(d::timestamptz) FROM compat WHERE n = 1
> "2024-01-02"|"2024-01-02T00:00:00+10:30"
SET search_path = compat_missing, pg_catalog
> SET
SELECT current_schema
> pg_catalog
`)
	for query, want := range map[string]string{
		"SELECT e FROM jsonb_array_elements('[1]') e":                       "e",
		"SELECT * FROM jsonb_array_elements('[1]') e":                       "value",
		"SELECT x FROM ((SELECT 1 AS a) l CROSS JOIN (SELECT 2) r) AS j(x)": "x",
	} {
		statement, err := conn.PgConn().Prepare(t.Context(), "", query, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := statement.Fields[0].Name; got != want {
			t.Errorf("%s: the column is named %q, want %q", query, got, want)
		}
	}
}
