package node

import (
	"strings"
	"testing"
)

func TestInspectionStatements(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE TABLE parents (id int PRIMARY KEY, name varchar(9) UNIQUE DEFAULT 'it''s')", "COMMENT ON COLUMN parents.id IS 'key'",
		"CREATE VIEW names AS SELECT name FROM parents", "CREATE SEQUENCE tickets", "GRANT SELECT (id) ON parents TO eve")

	f.expect(f.admin, "SHOW TABLES", "public|names|view\npublic|parents|table\npublic|vault|table")
	f.expect(f.eve, "show tables", "public|parents|table")
	f.expect(f.eve, "DESCRIBE vault", permissionDenied)
	f.expect(f.eve, "SHOW CREATE TABLE vault", permissionDenied)
	f.expect(f.admin, "DESCRIBE nothing", "ERROR 42P01")
	f.expect(f.admin, "SHOW CREATE TABLE names", "ERROR 42809")
	for sql, want := range map[string]string{
		"DESCRIBE public.parents": "id|integer|NO|",
		"DESCRIBE parents":        "|key\nname|character varying(9)|YES|'it''s'::",
		"DESCRIBE system.tables":  "table_name|text|",
	} {
		if got := answer(f.eve, sql); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want it to contain %s", sql, got, want)
		}
	}
	f.expectHTTP("eve", "POST /sql", `{"sql":"SHOW TABLES"}`, `[["public","parents","table"]]`, true)
	f.expectHTTP("eve", "POST /sql", `{"sql":"DESCRIBE parents"}`, `["id","integer","NO",null,"key"]`, true)
	f.expectHTTP("eve", "POST /sql", `{"sql":"SHOW CREATE TABLE parents"}`, "CREATE TABLE public.parents", true)

	// The output of SHOW CREATE TABLE recreates the table.
	for create, parts := range map[string][]string{
		`CREATE TABLE "T 1" (id serial PRIMARY KEY, n bigint GENERATED ALWAYS AS IDENTITY, a numeric(10,2) NOT NULL DEFAULT 1 CHECK (a > 0),
			g int GENERATED ALWAYS AS (id + 1) STORED, p int REFERENCES parents ON DELETE CASCADE, tags text[], s text UNIQUE DEFAULT 'it''s');
			CREATE INDEX ON "T 1" (a); CREATE UNIQUE INDEX ON "T 1" (n)`: {
			"id serial", "AS IDENTITY", "numeric(10,2) NOT NULL DEFAULT", "STORED", "PRIMARY KEY", "UNIQUE (s)",
			"CHECK", "ON DELETE CASCADE", "CREATE INDEX", "CREATE UNIQUE INDEX",
		},
		`CREATE TABLE "T 1" (at timestamptz, s text) WITH (time_column = at, retention = '9 days', inverted = 's')`: {"retention = '9 days'",
			"inverted = 's'"},
		`CREATE TABLE "T 1" (k text, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING`:        {"VALID_TIME (vf, vt)"},
		`CREATE TABLE "T 1" ("K" text, vf date, KEY ("K"), VALID_TIME FORWARD (vf)) WITH SYSTEM VERSIONING WITH (buckets = 2)`: {"FORWARD (vf)", "buckets"},
		`CREATE TABLE "T 1" (k text, f date, t date, PERIOD FOR "P" (f, t), PRIMARY KEY (k, "P" WITHOUT OVERLAPS)) WITH SYSTEM VERSIONING
			PARTITION BY (k, month(f)) RETAIN SYSTEM_TIME '7 years' VALID_TIME '3 days' WITH (inverted = k)`: {
			`PERIOD FOR "P" (f, t)`, "PARTITION BY (k, month(f)) RETAIN SYSTEM_TIME '7 years' VALID_TIME '3 days'",
		},
		`CREATE TABLE "T 1" (k int PRIMARY KEY, s timestamptz GENERATED ALWAYS AS ROW START, e timestamptz GENERATED ALWAYS AS ROW END,
			PERIOD FOR SYSTEM_TIME (s, e)) WITH SYSTEM VERSIONING`: {"KEY (k)", "AS ROW END", "SYSTEM_TIME (s, e)"},
		`CREATE TABLE "T 1" (k int PRIMARY KEY, "V" int) WITH (mode = partial_upsert, compare_by = 'V', snapshot_retention = '1 min')`: {
			"mode = 'partial_upsert'", "compare_by = 'V'", "'60 seconds'",
		},
	} {
		const show, drop = `SHOW CREATE TABLE "T 1"`, `DROP TABLE "T 1"`
		run(t, f.admin, create)
		var shown string
		if err := f.admin.QueryRow(t.Context(), show).Scan(&shown); err != nil {
			t.Fatal(err)
		}
		for _, part := range parts {
			if !strings.Contains(shown, part) {
				t.Errorf("%q is missing from\n%s", part, shown)
			}
		}
		run(t, f.admin, drop, shown)
		f.expect(f.admin, show, shown)
		run(t, f.admin, drop)
	}
}
