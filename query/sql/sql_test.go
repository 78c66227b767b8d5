package sql

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestParseSplitsStatements(t *testing.T) {
	f := func(text string, want ...string) {
		t.Helper()
		stmts, err := Parse(text, false)
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		var got []string
		for _, s := range stmts {
			got = append(got, s.Text[s.Offset:s.End])
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
	f("")
	f("-- ping")
	f(";")
	f("select 1", "select 1")
	f("  select 1 ; ", "select 1")
	f("begin; /* c */ select ';' ;commit", "begin", "select ';'", "commit")
	f("select $$a;b$$; select E'\\';' , 2", "select $$a;b$$", "select E'\\';' , 2")
	f("set x = 1; select 2", "set x = 1", "select 2")
}

func TestParsePinotOptions(t *testing.T) {
	f := func(text string, n int, want map[string]string) {
		t.Helper()
		stmts, err := Parse(text, true)
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		if len(stmts) != n {
			t.Fatalf("%q: %d statements, want %d", text, len(stmts), n)
		}
		if got := stmts[n-1].Options; !reflect.DeepEqual(got, want) {
			t.Errorf("%q: options %v, want %v", text, got, want)
		}
	}
	f("select 1", 1, nil)
	f("SET timeoutMs = 1000; SET useMultistageEngine = true; SELECT 1", 1,
		map[string]string{"timeoutms": "1000", "usemultistageengine": "true"})
	f("SET a = 'x'; SELECT 1 OPTION(timeoutMs=5, b='y z')", 1, map[string]string{"a": "x", "timeoutMs": "5", "b": "y z"})
	f("SELECT a FROM t OPTION ( k = 1 ) LIMIT 3", 1, map[string]string{"k": "1"})
	f("set a = 1", 1, nil)
	f("select option from t", 1, nil)
}

func TestParsePinotLimit(t *testing.T) {
	text := "SELECT a FROM t LIMIT 20, 10"
	stmts, err := Parse(text, true)
	if err != nil {
		t.Fatal(err)
	}
	sel := stmts[0].Node.GetSelectStmt()
	loc := int(sel.LimitCount.GetAConst().Location)
	if text[loc:] != "10" {
		t.Fatalf("limit at %d", loc)
	}
	if e := stmts[0].extensions[loc]; e.Kind != extLimitOffset || e.Text != "20" {
		t.Fatalf("extension %+v", e)
	}
	if _, err := Parse(text, false); sqlerr.Code(err) != sqlerr.SyntaxError {
		t.Fatalf("outside the dialect: %v", err)
	}
}

// IGNORE NULLS is recorded under the offset of the token after OVER. Outside a window function
// call, the words remain usable as identifiers.
func TestParseNullTreatment(t *testing.T) {
	f := func(text string, ignored ...string) {
		t.Helper()
		stmts, err := Parse(text, false)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if n := len(stmts[0].extensions); n != len(ignored) {
			t.Errorf("%s: %d extensions", text, n)
		}
		for _, at := range ignored {
			if e := stmts[0].extensions[strings.Index(text, at)]; e.Kind != extIgnoreNulls {
				t.Errorf("%s: nothing at %q", text, at)
			}
		}
	}
	f("select lag(a) ignore nulls over (order by b), lag(a) respect nulls over w from t window w as (order by b)", "(order by b), lag")
	f("select lag(a, 2 ignore nulls) over (order by b), first_value(a) IGNORE NULLS OVER w from t window w as (order by b)", "(order by b), first", "w from")
	f("select ignore, nulls, respect as ignore from t")
}

func TestParseJoinWords(t *testing.T) {
	f := func(text, join, word string) {
		t.Helper()
		stmts, err := Parse(text, false)
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		e := stmts[0].extensions[strings.Index(text, join)]
		if word == "" && len(stmts[0].extensions) > 0 || e.Text != word {
			t.Errorf("%q: extensions %+v", text, stmts[0].extensions)
		}
	}
	f("select * from t asof join p on true", "join", "asof")
	f("select * from t ASOF LEFT JOIN p on true", "JOIN", "asof")
	f("select * from t left semi join p on true", "join", "semi")
	f("select * from t Anti Join p on true", "Join", "anti")
	f("select * from t as anti join p on true", "join", "")
	f("select t.asof from t join s on true", "join", "")
}

// The nodes of a QUALIFY condition keep their source locations, and "qualify" remains usable as an
// identifier.
func TestParseQualify(t *testing.T) {
	f := func(text, target, condition string) {
		t.Helper()
		stmts, err := Parse(text, false)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		e := stmts[0].extensions[strings.Index(text, target)]
		switch {
		case condition == "":
			if len(stmts[0].extensions) > 0 {
				t.Errorf("%s: an extension", text)
			}
		case e.Kind != extQualify || int(e.Condition.GetAExpr().Lexpr.GetColumnRef().GetLocation()) != strings.Index(text, condition):
			t.Errorf("%s: %+v", text, e)
		}
	}
	f("select a, 'é' from t qualify n = 1 order by a", "a, 'é'", "n = 1")
	f("select distinct on (a) a, b from t where (b) qualify n = 1", "a, b", "n = 1")
	f("select 1 from (select all c from t qualify n = 1) x limit 1", "c from", "n = 1")
	f("select qualify, qualify a from t qualify where qualify = 1", "", "")
	f("select 1 from t as qualify join u qualify on true", "", "")
}

func TestParseErrors(t *testing.T) {
	f := func(text, code, message, hint string, position int) {
		t.Helper()
		_, err := Parse(text, false)
		var e *sqlerr.Error
		if !errors.As(err, &e) {
			t.Fatalf("%.60q: %v", text, err)
		}
		if e.Code != code || !strings.Contains(e.Message, message) || e.Hint != hint || e.Position != position {
			t.Errorf("%.60q: %s %q hint %q at %d", text, e.Code, e.Message, e.Hint, e.Position)
		}
	}
	f("SELEC 1", "42601", `syntax error at or near "SELEC"`, `Did you mean "SELECT"?`, 1)
	f("select 1; insrt into t", "42601", `near "insrt"`, `Did you mean "INSERT"?`, 11)
	f("select a form t", "42601", `near "t"`, `Did you mean "FROM"?`, 15)
	f("select a from t wehre b = 1", "42601", `near "b"`, `Did you mean "WHERE"?`, 23)
	f("select 'é' from from", "42601", `near "from"`, "", 18)
	f("select 'abc", "42601", "unterminated quoted string", "", 8)
	f("select (1", "42601", "at end of input", "", 10)
	f("select \xff", invalidByteSequence, "invalid byte sequence", "", 0)
	f("select \x00", invalidByteSequence, "invalid byte sequence", "", 0)
	f("select sum(a) over (rows between current row and 1 preceding) from t", "42P20", "frame starting from current row", "", 50)
	f("select * from t as of snapshot x", "42601", "AS OF SNAPSHOT requires", "Use SHOW last_snapshot to get the snapshot of the most recent query.", 17)
	f("erase from t", "42601", "requires a WHERE clause", "Use DROP TABLE and PURGE DROPPED TABLE to erase all keys.", 13)
	f("select a from t group by valid_time every '1 day'", "22023", "VALID_TIME EVERY requires",
		"Add FOR VALID_TIME FROM <start> TO <end> after the table name.", 26)
	f("select a from t group by valid_time every '1 day' at time zone x", "42601", "the time zone of VALID_TIME EVERY", "", 51)
	f("select * from diff(t, version 1)", "42601", "DIFF requires a table and two points in time",
		"The arguments can be followed by VALID_TIME FROM a TO b, and by KEYS WHERE with a condition on the key.", 32)
	f("select * from diff(t, version 1, version 2, keys where , 1)", "42601", "DIFF requires a table and two points in time",
		"The arguments can be followed by VALID_TIME FROM a TO b, and by KEYS WHERE with a condition on the key.", 45)
	f("select * from t with shadowed", "42601", "WITH SHADOWED is only allowed after HISTORY(table)", "", 17)
	f("put into t values (1); select 1 skip unchanged", "42601", "SKIP UNCHANGED is only allowed after the VALUES list or query of PUT INTO", "", 33)
	f("select valid_time from t where a within period (b)", "42601", "WITHIN requires a period as its right operand",
		"Use PERIOD (a, b), or the VALID_TIME of another table.", 34)
	f("select valid_time from t where period (a) contains b", "42601", "CONTAINS requires VALID_TIME",
		"Use PERIOD (a, b), or the VALID_TIME of another table.", 43)
	f("select a from t where valid_time overlaps 1", "42601", "OVERLAPS requires VALID_TIME", "Use PERIOD (a, b), or the VALID_TIME of another table.", 34)
}

func TestParseKeepsExtensionWordsAsNames(t *testing.T) {
	for _, text := range []string{
		"select every, tag, snapshot, portion, put, erase, message, asof from t as semi",
		"select valid_time, system_time from limits where option = 1 limit 5",
		"select t.asof from t join s on true for update",
		"select tolerance, shadowed, unchanged, history, keys, skip, within, period, valid_time * 2 from t asof join s on t.tolerance >= s.tolerance",
		"select diff(a, b), history(a) from t, diff(1, 2)",
	} {
		if _, err := Parse(text, false); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestParseLimits(t *testing.T) {
	f := func(name, text string) {
		t.Helper()
		_, err := Parse(text, false)
		if sqlerr.Code(err) != sqlerr.StatementTooComplex {
			t.Errorf("%s: %v", name, err)
		}
	}
	n := testutil.Scale(20_000, 200_000)
	f("parentheses", "select "+strings.Repeat("(", n)+"1"+strings.Repeat(")", n))
	f("brackets", "select array"+strings.Repeat("[", n)+strings.Repeat("]", n))
	f("case", "select "+strings.Repeat("case when 1 then ", n))
	// These inputs could trick the nesting counter into undercounting: they use keywords as names,
	// or separators that do not end the enclosing expression.
	for _, unit := range []string{
		"(t.end + ", "(select 1 end, ", "case when t.end then ", "not t.and = ", "not t.or = ", "not f(1, 2) = ", "@ f(1, 2) + ",
		"not a between (b and c) and ", "not a is distinct from ",
	} {
		f(unit, "select "+strings.Repeat(unit, n)+"1")
	}
	f("joins with a column named on", "select from a "+strings.Repeat("join (select t.on) b ", n+1))
	f("function bodies", strings.Repeat("create function f() returns int begin atomic select 1; ", n+1))
	f("not", "select "+strings.Repeat("not ", n)+"true")
	f("nested not", "select "+strings.Repeat("a = not ", n)+"true")
	f("attached signs", "select "+strings.Repeat("+-", 200)+"1")
	f("retried calls", "select "+strings.Repeat("substring(", 22)+"'a'"+strings.Repeat(", 1)", 22))
	f("retried subqueries", "select "+strings.Repeat("((select ", 22)+"1"+strings.Repeat(") + 1)", 22))
	f("many retries", "select 1"+strings.Repeat(", substring(a is distinct from b)", 20_000))
	f("retried names", "select 1"+strings.Repeat(", (values)", 30_000))
	f("keywords attached to parameters", "select "+strings.Repeat("1, $1union select ", 3000)+"1, 1")
	f("nested periods", "select "+strings.Repeat("period (1, 2) contains (", 12)+"1"+strings.Repeat(")", 12))
	f("nested intersections", "select "+strings.Repeat("valid_time * period (1, (select ", 6)+"1"+strings.Repeat("))", 6))
	f("sampled tables", "select from t for valid_time from 1 to 2"+strings.Repeat(", t", 1000)+" group by valid_time every '1 day'")
	f("minus", "select "+strings.Repeat("- ", n)+"1")
	f("prefix operators", "select "+strings.Repeat("@ a + ", n)+"1")
	f("joins", "select 1 from "+strings.Repeat("t join ", n)+"t")
	f("joins of functions", "select 1 from "+strings.Repeat("f(1,2) join ", n)+"t")
	f("subqueries", strings.Repeat("select * from (", n))
	f("plus", "select 1"+strings.Repeat("+1", n))
	f("casts", "select 1"+strings.Repeat("::int", n))
	f("time zones", "select x"+strings.Repeat(" at time zone 'a'", n))
	f("union", "select 1"+strings.Repeat(" union select 1", 20_000))
	f("size", "select '"+strings.Repeat("x", MaxTextBytes)+"'")
}

func TestParseQuickLimitsFragments(t *testing.T) {
	for _, text := range []string{
		"select 1 from t" + strings.Repeat(", t for system_time as of a", 300),
		"select 1" + strings.Repeat(" union all select 1 qualify a", 300),
	} {
		if _, err := ParseQuick(text, false, nil); !errors.Is(err, ErrSlow) {
			t.Errorf("%.50s: got %v, want ErrSlow", text, err)
		}
		if _, err := Parse(text, false); err != nil {
			t.Errorf("%.50s: %v", text, err)
		}
	}
}

func TestParseQuick(t *testing.T) {
	for open, slow := range map[string]bool{"concat(": false, "substring(": true, "substring option() (": true} {
		text := "select " + strings.Repeat(open, 12) + "a" + strings.Repeat(", 1)", 12)
		if _, err := ParseQuick(text, true, nil); errors.Is(err, ErrSlow) != slow {
			t.Errorf("%s: got %v, want slow = %t", open, err, slow)
		}
		if _, err := Parse(text, true); err != nil {
			t.Errorf("%s: %v", open, err)
		}
	}
}

func TestParseSharesNoNodes(t *testing.T) {
	stmts, err := Parse("update t set x = 0, (a, b, c) = (1, 2, 3)", false)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[*pg.Node]bool{}
	Walk(stmts[0].Node, func(n *pg.Node) {
		if seen[n] {
			t.Errorf("visited twice: %v", n)
		}
		seen[n] = true
	})
}

// A long statement can have any number of calls that the parser would read twice, with the same result.
func TestParseManySubstrings(t *testing.T) {
	const calls = "SUBSTRING(substring(a, 1), b[1], 2), overlay(a, b, 1), substring(a from 1 for 2), overlay(a placing b from 1), "
	padding := "/*" + strings.Repeat(" ", 1<<20) + "*/"
	for _, format := range []string{"select %s 1", "select 1 from t qualify f(%s 1)"} {
		if _, err := Parse(padding+fmt.Sprintf(format, strings.Repeat(calls, 5000)), false); err != nil {
			t.Errorf("%s: %v", format, err)
		}
	}
	text := "select " + strings.Repeat(calls, 50)
	want, _ := pg.Parse(text + "1")
	if got, err := Parse(text+"1"+padding, false); err != nil || !proto.Equal(got[0].Node, want.Stmts[0].Stmt) {
		t.Errorf("the tree differs from that of the parser (error: %v)", err)
	}
	for end, want := range map[string]string{
		"1 as a substring(a, 1)":               `syntax error at or near "substring"`,
		"1; insert into overlay (a, b) select": "statement is too complex to parse",
	} {
		if _, err := Parse(text+end+padding, false); fmt.Sprint(err) != want {
			t.Errorf("%s: got %v, want %s", end, err, want)
		}
	}
}

// Query builders put parentheses around every operand.
func TestParseGeneratedParentheses(t *testing.T) {
	query := "(select t.a" + strings.Repeat(", t.a", 20) + " from t)"
	wrap := func(n int, before, after string) string {
		return strings.Repeat(before, n) + query + strings.Repeat(after, n)
	}
	for name, text := range map[string]string{
		"unions":        wrap(60, "(", " union "+query+")"),
		"sums":          "select " + wrap(60, "(", " + "+query+")"),
		"joins":         "select 1 from " + wrap(60, "(", " join "+query+" on true)"),
		"nested unions": wrap(9, "(select * from (", " union all "+query+") x)"),
	} {
		if _, err := Parse(text, false); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestParseWideStatements(t *testing.T) {
	for _, text := range []string{
		"select 1 where a in (1" + strings.Repeat(",1", 20_000) + ")",
		"select 1 where a = 1" + strings.Repeat(" or a = -1 and not b", 5_000),
		"select 1" + strings.Repeat(", t.case, 1 as case, case when a then 1. end", 1000),
		strings.Repeat("select 1 from a join b on true join c on true;", 100),
		"select -1" + strings.Repeat(" + -1", 400),
		"values (1)" + strings.Repeat(", (1)", 10_000),
		"select 1 from a" + strings.Repeat(" join b on x = y", 300),
		"select " + strings.Repeat("(", 200) + "1" + strings.Repeat(")", 200),
	} {
		if _, err := Parse(text, false); err != nil {
			t.Errorf("%.60q…: %v", text, err)
		}
	}
}

// TestParseComparisonRuns checks that long AND and OR chains of comparisons are collapsed. It
// counts the comparisons left in the syntax tree and the constants stored outside it.
func TestParseComparisonRuns(t *testing.T) {
	const n = 100
	row := func(format, by string) string {
		var b strings.Builder
		for i := range n {
			if i > 0 {
				b.WriteString(" " + by + " ")
			}
			b.WriteString(strings.ReplaceAll(format, "#", fmt.Sprint(i)))
		}
		return b.String()
	}
	f := func(cond string, kept int, want ...int) {
		t.Helper()
		stmts, err := Parse("SELECT 1 FROM t WHERE "+cond, false)
		if err != nil {
			t.Errorf("%.60s…: %v", cond, err)
			return
		}
		var got []int
		for _, e := range stmts[0].extensions {
			got = append(got, len(e.Constants.Integers)+len(e.Constants.Texts))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%.60s…: constants beside the tree: %v, want %v", cond, got, want)
		}
		if args := len(stmts[0].Node.GetSelectStmt().WhereClause.GetBoolExpr().GetArgs()); args != kept {
			t.Errorf("%.60s…: %d conditions in the tree, want %d", cond, args, kept)
		}
	}
	f(row("a = #", "OR"), 0, n)
	f(row("a <> -#", "AND"), 0, n)
	f(row("a<>-#", "and"), 0, n)
	f(row("x.a = 'v#'", "OR"), 0, n)
	f(row("a = # AND b = 'v#'", "AND"), 2, n, n)
	f(row("a = # AND a = '#'", "AND"), 2, n, n)
	f(row("1 = 1", "AND"), 0)
	f(row("a > 0.5", "AND"), 0)
	f(row("a > #.5", "AND"), n)
	f("NOT "+row("a = #", "OR"), 2, n-1)
	f("b > 0 AND "+row("a = #", "OR"), 2, n-1)
	f(row("a = #", "OR")+" AND b > 0", 2, n-1)
	f("b BETWEEN 1 AND "+row("a = #", "AND"), 2, n-1)
	f("b BETWEEN (CASE WHEN c AND d THEN 1 END) AND "+row("a = #", "AND"), 2, n-1)
	f(row("a = #", "AND")+" + 1", 2, n-1)
	f(row("a = # + 1", "AND"), n)
	f(row("a = b", "AND"), n)
	f(row("f(a) = #", "AND"), n)
	f(row("a = E'#'", "AND"), n)
	f(strings.Repeat("a = 1 OR a = 2 AND ", n)+"b", n+1)
}

func TestStatementIdents(t *testing.T) {
	f := func(text, at string, want ...Ident) {
		t.Helper()
		s := Statement{Text: text}
		if got := s.Idents(strings.Index(text, at)); !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %v, want %v", text, got, want)
		}
	}
	f("select Foo from t", "Foo", Ident{"Foo", false})
	f(`select T . "Fo""o" /* x */ . c`, "T", Ident{"T", false}, Ident{`Fo"o`, true}, Ident{"c", false})
	f("select T.*", "T", Ident{"T", false})
	f(`select U&"a"`, "U&", nil...)
	f("select 1", "1", nil...)
}

func TestStatementAliasSpelling(t *testing.T) {
	f := func(text, at, folded, want string) {
		t.Helper()
		s := Statement{Text: text}
		if got := s.AliasSpelling(strings.Index(text, at), folded); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
	f("select count(*) as Total from t", "count", "total", "Total")
	f("select total + 1 AS ToTal, b", "total", "total", "ToTal")
	f("select f(Total) Total", "f", "total", "Total")
	f("select (select 1 Abc)", "1", "abc", "Abc")
	f("select x", "x", "y", "y")
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		"select 1", "SET a=1; SELECT a, b FROM t WHERE x LIKE 'a%' LIMIT 1, 2 OPTION(k=v)",
		"select * from t for system_time as of 3", `select "a"."B", E'\'x', $1, $$q$$ /* /* */ */ -- x`,
		"with recursive a as (select 1 union all select n+1 from a) select case when not -1 then array[1] end",
	} {
		f.Add(seed, true)
		f.Add(seed, false)
	}
	f.Fuzz(func(t *testing.T, text string, pinot bool) {
		stmts, err := Parse(text, pinot)
		if err != nil {
			var e *sqlerr.Error
			if !errors.As(err, &e) {
				t.Fatalf("error of type %T", err)
			}
			if e.Position < 0 || e.Position > len(text)+1 {
				t.Fatalf("position %d of %d", e.Position, len(text))
			}
			return
		}
		for i := range stmts {
			s := &stmts[i]
			if s.Node == nil || s.Offset < 0 || s.End < s.Offset || s.End > len(text) {
				t.Fatalf("statement %d: %d..%d of %d", i, s.Offset, s.End, len(text))
			}
			s.Idents(s.Offset)
			s.AliasSpelling(s.Offset, "a")
		}
	})
}

func BenchmarkParse(b *testing.B) {
	const q = "SELECT country, count(*), sum(price) FROM web_transactions WHERE ts >= '2024-01-01' AND status = 'ok' GROUP BY country ORDER BY 2 DESC LIMIT 10"
	b.ReportAllocs()
	for b.Loop() {
		if _, err := Parse(q, false); err != nil {
			b.Fatal(err)
		}
	}
}

// Pinot-only syntax must fail in the PostgreSQL dialect and must not break standard syntax.
func TestPinotForms(t *testing.T) {
	for _, text := range []string{`SELECT 1 WHERE AND(a, b)`, `SELECT a AS 'b' FROM t`, `SELECT 1 FROM default.t`} {
		if _, err := Parse(text, true); err != nil {
			t.Errorf("%s: %v", text, err)
		}
		if _, err := Parse(text, false); err == nil {
			t.Errorf("%s was accepted in the PostgreSQL dialect", text)
		}
	}
	if _, err := Parse(`CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT 1'`, true); err != nil {
		t.Error(err)
	}
}

func TestDeparsedExpressionsKeepLongLists(t *testing.T) {
	for _, statement := range []string{
		"create table t (a int check (_))", "copy t from stdin where _", "create function f(x bool default _) returns int as ''",
		"prepare p as insert into t values (1) on conflict (a) where _ do nothing",
	} {
		stmts, err := Parse(strings.Replace(statement, "_", "a in ("+strings.Repeat("1, ", 3000)+"4711)", 1), false)
		if err != nil {
			t.Fatal(err)
		}
		if text, err := pg.Deparse(&pg.ParseResult{Stmts: []*pg.RawStmt{{Stmt: stmts[0].Node}}}); !strings.Contains(text, "4711") {
			t.Errorf("%s: got %.100s (%v)", statement, text, err)
		}
	}
}
