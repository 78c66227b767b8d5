package sql

import (
	"fmt"
	"strings"
	"testing"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// showTimes formats temporal clauses with the locations of their expressions.
func showTimes(t *Times) string {
	if t == nil {
		return "none"
	}
	point := func(p TimePoint) string {
		loc := int32(-1)
		switch n := p.Node.GetNode().(type) {
		case *pg.Node_AConst:
			loc = n.AConst.Location
		case *pg.Node_ParamRef:
			loc = n.ParamRef.Location
		case *pg.Node_TypeCast:
			loc = n.TypeCast.Location
		case *pg.Node_FuncCall:
			loc = n.FuncCall.Location
		case *pg.Node_AExpr:
			loc = n.AExpr.Location
		}
		return fmt.Sprintf("%d@%d", p.Kind, loc)
	}
	one := func(name string, c *TimeClause) string {
		if c == nil {
			return ""
		}
		out := fmt.Sprintf(" %s %d", name, c.Kind)
		if c.From.Node != nil {
			out += " " + point(c.From)
		}
		if c.To.Node != nil {
			out += " " + point(c.To)
		}
		return out
	}
	return strings.TrimSpace(one("system", t.System) + one("valid", t.Valid))
}

func TestParseTimes(t *testing.T) {
	f := func(text, table, want string) {
		t.Helper()
		list, err := Parse(text, false)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			return
		}
		if got := showTimes(list[0].TimesOf(&pg.RangeVar{Location: int32(strings.Index(text, table))})); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
	f("select * from px for system_time as of version 3 where a = 1", "px", "system 0 1@47")
	f("select * from px as p for valid_time as of date '2024-01-01'", "px", "valid 0 0@-1")
	f("select * from px for system_time as of now() - interval '1 day' as p, q", "px", "system 0 0@45")
	f("select * from q, px FOR SYSTEM_TIME AS OF $1 FOR VALID_TIME FROM $2 TO $3 p", "px", "system 0 0@42 valid 1 0@65 0@71")
	f("select * from px for valid_time between '2024-01-01' and '2024-02-01'::date for system_time all", "px", "system 3 valid 2 0@40 0@69")
	f("select * from px for tag 'x y' join q on true", "px", "system 0 2@25 valid 0 2@25")
	f("select (select 1 from a.px for system_time as of tag 'x')", "a.px", "system 0 2@53")
	f("delete from px for portion of valid_time from '2024-01-01' to $1 where k = 1", "px", "valid 1 0@46 0@62")
	f("update px p for portion of valid_time from current_date to 'infinity' set v = 1", "px", "valid 1 0@-1 0@59")
	f("select * from px for update", "px", "none")

	for text, code := range map[string]string{
		"select * from px for system_time":                                                                                 "42601",
		"select * from px for system_time as of":                                                                           "42601",
		"select * from px for valid_time from 1":                                                                           "42601",
		"select * from px for system_time all for system_time all":                                                         "42601",
		"select * from (select 1) x for system_time all":                                                                   "0A000",
		"select * from px as of snapshot 'x' for system_time all":                                                          "0A000",
		"delete from px for portion of valid_time as of '2024-01-01'":                                                      "42601",
		"select * from px for portion of valid_time from 1 to 2":                                                           "42601",
		"create table x (a int, vf date, period for valid_time (vf), key (a)) with system versioning":                      "42601",
		"create table x (a int, vf date, key (a), valid_time forward (vf))":                                                "42601",
		"create table x (a int, vf date, key (a), valid_time forward (vf)) with system versioning retain system_time 7":    "42601",
		"create table x (a int, vf date, key (a), valid_time forward (vf)) with system versioning partition by range (vf)": "42601",
		"create tag 'x' on px at version (select max(n) from px for system_time all)":                                      "0A000",
		"copy px for system_time as of (select max(t) from px for system_time all) to 'x'":                                 "0A000",
		"select * from px for system_time as of (select max(t) from px for system_time all)":                               "",
		"select * from px for system_time as of all":                                                                       "42601",
		"select * from px for valid_time as of limit '1'":                                                                  "42601",
		"select * from px for valid_time as of where(true)":                                                                "42601",
		"verify":                           "42601",
		"verify px from x":                 "42601",
		"rollback table px":                "42601",
		"rollback table px to version 3 x": "42601",
		"create tag x on px":               "42601",
		"create hold x":                    "42601",
		"create hold x on px":              "42601",
		"create hold x on px reason ''":    "",
		"expire px now":                    "42601",
		"erase from px":                    "42601",
		"alter table px retain":            "42601",
		"commit if head = x":               "42601",
	} {
		if _, err := Parse(text, false); err == nil && code != "" || err != nil && sqlerr.Code(err) != code {
			t.Errorf("%s: %v, want the state %q", text, err, code)
		}
	}
}

func TestParseVersioning(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		list, err := Parse(text, false)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			return
		}
		v, cols := list[0].Versioning(), ""
		for _, e := range list[0].Node.GetCreateStmt().GetTableElts() {
			cols += e.GetColumnDef().GetColname() + " "
		}
		if got := fmt.Sprint(cols, v != nil && v.Forward, v); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
	f("create table px (id int, vf date, vt date, key (id, \"B\"), period for valid_time (vf, vt)) with system versioning",
		"id vf vt false &{[id B] false vf vt")
	f("create table px (KEY (id), period for valid_time (vf, vt), id int, vf date, vt date) WITH SYSTEM VERSIONING", "id vf vt false &{[id] false vf vt")
	f("create table px (id int, key (id), vf date, valid_time forward (vf), b int) with system versioning with (replication = 1) ",
		"id vf b true &{[id] true vf  ")
	f("create table px (id int, vf date, key (id), valid_time forward (vf)) with system versioning partition by (id, Month(\"vf\")) with (replication = 1)",
		"id vf true &{[id] true vf  44 {<nil> <nil>} [{ id 106} {month vf 110}]")
	for _, clause := range []string{"", "range (vf)", "(", "(vf", "(vf,)", "(month(vf, id))", "(month())", "(vf id)", "(1)"} {
		if _, err := Parse("alter table px partition by "+clause, false); sqlerr.Code(err) != sqlerr.SyntaxError {
			t.Errorf("PARTITION BY %s: %v", clause, err)
		}
	}
	f("create table px (id int, key text, valid_time int)", "id key valid_time false <nil>")
}

// TestParseHold covers CREATE HOLD, ERASE and ALTER TABLE … RETAIN.
func TestParseHold(t *testing.T) {
	list, err := Parse("create hold \"Case\" on a.px where (k = 1 or f in (select 'from version')) and x valid_time from '2024-01-01' to $1 from version 3 to 5 reason 'it''s'; erase from px where k = 2 ;select 1", false)
	if err != nil || len(list) != 3 {
		t.Fatal(list, err)
	}
	c, e := list[0].Command, list[1].Command
	if c.Tag != "Case" || c.Table.Schemaname != "a" || c.Where != "(k = 1 or f in (select 'from version')) and x" ||
		c.Until.Node == nil || c.From != 3 || c.To != 5 || c.Message != "it's" {
		t.Errorf("the hold is %+v", c)
	}
	if e.Name != "ERASE" || e.Where != "k = 2" {
		t.Errorf("ERASE was parsed as %+v", e)
	}
	for text, want := range map[string]string{
		"alter table px retain system_time '7 years'":                     "7 years -",
		"alter table a.px retain valid_time '1 year' system_time forever": " 1 year",
	} {
		list, err := Parse(text, false)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		r := list[0].Command.Retain
		of := func(p *string) string {
			if p == nil {
				return "-"
			}
			return *p
		}
		if got := of(r.System) + " " + of(r.Valid); got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}

func TestParsePut(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		list, err := Parse(text, false)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			return
		}
		st := &list[len(list)-1]
		n := st.Node.GetInsertStmt()
		if p := st.Node.GetPrepareStmt(); p != nil {
			n = p.Query.GetInsertStmt()
		}
		got := fmt.Sprint(st.IsPut(), " ", n.GetRelation().GetSchemaname(), ".", n.GetRelation().GetRelname(),
			" ", len(n.GetCols()), " ", n.GetSelectStmt().GetSelectStmt() != nil)
		if got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
	f("put into px values (1, default)", "true .px 0 true")
	f("PUT INTO a.Px (b, \"C\") SELECT 1, 2", "true a.px 2 true")
	f("put into px (select 1)", "true .px 0 true")
	f("select 1; put into px with x as (select 1) select * from x;", "true .px 0 true")
	f("prepare p as put into px values ($1)", "true .px 0 true")
	f("insert into px values (1)", "false .px 0 true")
}

func TestParseCommands(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		list, err := Parse(text, false)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			return
		}
		c := list[len(list)-1].Command
		if c == nil {
			t.Errorf("%s: no command", text)
			return
		}
		got := fmt.Sprint(c.Name, " ", c.Table.GetSchemaname(), ".", c.Table.GetRelname(), " ", c.Tag,
			" ", c.At.Kind, c.At.Node != nil, c.Valid.Node != nil, " ", c.Message, " ", c.From, c.To)
		if got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
	f("create tag 'a''b' on px at version 3 valid_time date '2024-01-01' message 'm'", "CREATE TAG .px a'b 1 true true m 0 0")
	f("create tag 'x'", "CREATE TAG . x 0 false false  0 0")
	f("drop tag 'x';", "DROP TAG . x 0 false false  0 0")
	f("select 1; rollback table a.px to tag 'x' message 'm'", "ROLLBACK TABLE a.px  2 true false m 0 0")
	f("verify px from 2 to 7", "VERIFY .px  0 false false  2 7")

	list, err := Parse("commit message 'it''s' token 't' if head = 47", false)
	if err != nil || *list[0].CommitClause() != (CommitClause{nil, "it's", "t", true, 47}) || list[0].Node.GetTransactionStmt() == nil {
		t.Errorf("COMMIT: %v %v", list, err)
	}
	for text, want := range map[string]string{
		"set system_time = version 47":              "version 47",
		"set local valid_time to date '2024-01-01'": "date '2024-01-01'",
		"set system_time = 'x'":                     "",
		"commit":                                    "",
	} {
		if list, err := Parse(text, false); err != nil || list[0].TimeSetting() != want {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

// Temporal clauses in an ASOF JOIN condition apply to the right table.
func TestParseAsOfJoin(t *testing.T) {
	f := func(text, table, times string, tolerance int) {
		t.Helper()
		list, err := Parse(text, false)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			return
		}
		if got := showTimes(list[0].TimesOf(&pg.RangeVar{Location: int32(strings.Index(text, table))})); got != times {
			t.Errorf("%s: %s, want %s", text, got, times)
		}
		at := -1
		if e := list[0].extensions[strings.Index(text, "join")]; e.Tolerance != nil {
			at = int(e.Tolerance.Node.GetAConst().GetLocation())
		}
		if at != tolerance {
			t.Errorf("%s: a tolerance at %d, want %d", text, at, tolerance)
		}
	}
	f("select 1 from t asof join p on t.k = p.k and t.d within p.valid_time for system_time as of version 7 tolerance '3 days' where true",
		"p on", "system 0 1@99", 111)
	f("select 1 from t asof join p on t.k = p.k and t.d within p.valid_time tolerance 3 for valid_time all", "p on", "valid 3", 79)
	f("select 1 from t asof join p for valid_time all on t.d >= p.d for system_time as of version 7", "p for", "system 0 1@91 valid 3", -1)
}

func TestCommitMessageQuoting(t *testing.T) {
	for _, literal := range []string{`'it''s'`, `E'it\'s'`, `$$it's$$`, `$x$it's$x$`} {
		list, err := Parse("commit message "+literal, false)
		if err != nil {
			t.Fatal(err)
		}
		if got := list[0].CommitClause().Message; got != "it's" {
			t.Errorf("%s: got %q", literal, got)
		}
	}
}
