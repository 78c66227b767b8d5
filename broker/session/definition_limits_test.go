package session_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/auth"
)

func intColumns(n int) string {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprintf("c%d int", i)
	}
	return strings.Join(list, ", ")
}

func TestDefinitionLimits(t *testing.T) {
	e := testengine.NewWritable(t, session.Config{})
	mustAsk(t, openSession(t, e, session.Options{}), "CREATE USER root SUPERUSER; CREATE USER ann; CREATE SCHEMA s AUTHORIZATION ann")
	s, err := e.Open(session.Options{User: "ann", Principal: &auth.Principal{User: "ann"}, Database: testengine.Database})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	mustAsk(t, s, "CREATE TABLE s.widest ("+intColumns(1600)+")")
	mustAsk(t, s, "CREATE TEMP TABLE own (c int)")
	long := "'" + strings.Repeat("a", 1<<20) + "'"
	for text, want := range map[string]string{
		"CREATE TABLE s.t (LIKE s.widest, more int)":          "54011",
		"CREATE VIEW s.v AS SELECT " + long + " a":            "54000",
		"CREATE TABLE s.t (c text CHECK (c <> " + long + "))": "54000",

		// The limits apply before the definition is built, which would report the invalid option.
		"CREATE TABLE t (LIKE s.widest, more int) WITH (x = 1)":           "54011",
		"CREATE TABLE t WITH (x = 1) AS SELECT " + numbered(1601, "1 c#"): "54011",
		"CREATE TABLE t (c int) WITH (tiers = " + long + ")":              "54000",
		"CREATE TABLE t WITH (config = " + long + ") AS SELECT 1":         "54000",

		"CREATE INDEX ON own (" + numbered(1601, "c") + ")":                                     "54011",
		"CREATE MATERIALIZED VIEW m WITH (refresh = manual, config = " + long + ") AS SELECT 1": "54000",
	} {
		if _, err := ask(s, text); sqlerr.Code(err) != want {
			t.Errorf("%.40s: got %.200v, want SQLSTATE %s", text, err, want)
		}
	}
}

func TestLocalCatalogIsCharged(t *testing.T) {
	s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(64 << 20)}), session.Options{})
	mustAsk(t, s, "CREATE TABLE wide ("+intColumns(1000)+"); CREATE TEMP TABLE t (n int)")
	before := s.HeldBytes()
	mustAsk(t, s, "SELECT count(*) FROM information_schema.columns")
	mustAsk(t, s, "SELECT 1")
	if grown := s.HeldBytes() - before; grown < 100<<10 {
		t.Errorf("the session is charged %d bytes for its copy of the rows", grown)
	}
}

func TestPrintedDefinitionIsBounded(t *testing.T) {
	s := openSession(t, testengine.NewWritable(t, session.Config{}), session.Options{})
	mustAsk(t, s, "CREATE TABLE t ("+numbered(500, strings.Repeat("c", 55)+"# int")+")")
	mustAsk(t, s, "CREATE VIEW v AS WITH "+numbered(200, "w# AS (SELECT FROM t)")+" SELECT * FROM t")
	mustAsk(t, s, "ALTER TABLE t ADD more int")
	text := mustAsk(t, s, "SELECT definition FROM pg_views WHERE viewname = 'v'")
	if len(text) > 2<<20 {
		t.Errorf("the definition has %d bytes", len(text))
	}
	if _, err := ask(s, text); sqlerr.Code(err) != sqlerr.SyntaxError {
		t.Errorf("running the shortened definition: %.200v", err)
	}
}

func TestSelectListLimits(t *testing.T) {
	s := openSession(t, testengine.NewWritable(t, session.Config{}), session.Options{})
	mustAsk(t, s, "CREATE TABLE wide ("+intColumns(2000)+"); CREATE TABLE narrow (n int)")
	for _, c := range []struct{ text, want string }{
		{"SELECT " + numbered(1664, "#"), ""},
		{"SELECT " + numbered(1665, "#"), "54011"},
		{"SELECT 1 FROM (SELECT *, * FROM (SELECT " + numbered(900, "n + #") + " FROM narrow) a) b", "54011"},
		{"SELECT greatest(" + numbered(3329, "sum(n + #)") + ") FROM narrow", sqlerr.StatementTooComplex},
		{"SELECT greatest(" + numbered(3329, "sum(n + #) OVER ()") + ") FROM narrow", sqlerr.StatementTooComplex},
		{"INSERT INTO narrow VALUES " + numbered(2000, "(# + 1)"), ""},

		{"CREATE TABLE versioned (k int PRIMARY KEY) WITH SYSTEM VERSIONING; CREATE VIEW derived AS SELECT k, " + numbered(900, "k + # c#") + " FROM versioned", ""},
		{"CREATE VIEW changes AS SELECT 1 FROM (SELECT * FROM diff(derived, VERSION 1, COMMITTED, KEY (k))) d", ""},

		{"INSERT INTO wide SELECT " + numbered(2000, "#"), ""},
		{"UPDATE wide SET c0 = 1 RETURNING *", ""},
		{"SELECT * FROM wide a, wide b", ""},
		{"SELECT * FROM wide a, wide b, wide c", "54011"},
	} {
		if _, err := ask(s, c.text); (err == nil) != (c.want == "") || err != nil && sqlerr.Code(err) != c.want {
			t.Errorf("%.60s: got %.200v, want SQLSTATE %q", c.text, err, c.want)
		}
	}
}
