package main

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/internal/reference"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// exampleSession runs the SQL examples of the reference documentation. Each example has its own
// session.
type exampleSession struct {
	t    *testing.T
	conn *pgconn.PgConn
}

func openExampleSession(t *testing.T, n *node.Node) *exampleSession {
	conn, err := pgconn.Connect(t.Context(), "postgres://admin@"+n.Addr("pg-addr")+"/alluvium?sslmode=disable&timezone=UTC")
	if err != nil {
		t.Fatal(err)
	}
	return &exampleSession{t, conn}
}

func (s *exampleSession) close() { _ = s.conn.Close(context.Background()) }

// query returns the column names and the rows of a statement as text. A void result has neither.
func (s *exampleSession) query(sql string) (columns []string, rows [][]string) {
	results := s.conn.Exec(s.t.Context(), sql)
	for results.NextResult() {
		r := results.ResultReader()
		fields := r.FieldDescriptions()
		if len(fields) == 1 && fields[0].DataTypeOID == (schema.Type{ID: schema.TypeVoid}).OID() {
			_, _ = r.Close() // results.Close returns the error.
			continue
		}
		for _, field := range fields {
			columns = append(columns, field.Name)
		}
		for r.NextRow() {
			var row []string
			for _, value := range r.Values() {
				if value == nil {
					value = []byte("NULL")
				}
				row = append(row, string(value))
			}
			rows = append(rows, row)
		}
	}
	if err := results.Close(); err != nil {
		s.t.Errorf("%s: %v", sql, err)
	}
	return columns, rows
}

// output runs a statement and formats its result, with a header if it has several columns.
func (s *exampleSession) output(sql string) string {
	var out strings.Builder
	if strings.Contains(sql, "TO STDOUT") {
		if _, err := s.conn.CopyTo(s.t.Context(), &out, sql); err != nil {
			s.t.Errorf("%s: %v", sql, err)
		}
		return out.String()
	}
	columns, rows := s.query(sql)
	switch {
	case len(columns) > 0 && len(rows) == 0:
		return "(no rows)\n"
	case len(columns) > 1 && !slices.Contains(columns, "?column?"):
		rows = slices.Insert(rows, 0, columns)
	}
	for _, row := range rows {
		out.WriteString(strings.Join(row, " | ") + "\n")
	}
	return out.String()
}

// runExample runs a script in a new session. It returns the script with each statement's result
// appended as comments, and the results alone.
func runExample(t *testing.T, n *node.Node, script string) (annotated, results string) {
	s := openExampleSession(t, n)
	defer s.close()
	for statement := range strings.SplitSeq(strings.TrimSuffix(strings.TrimSpace(script), ";"), ";\n") {
		output := s.output(statement)
		annotated += statement + ";\n"
		for line := range strings.Lines(output) {
			annotated += "-- " + line
		}
		results += output
	}
	return annotated, results
}

func exampleOf(e *reference.Entry) string { return strings.Join(e.Attributes["example"], "\n") }

func seeAlso(e *reference.Entry) string {
	if links := e.Attribute("see"); links != "" {
		return " See: " + links + "."
	}
	return ""
}

// headingAnchor returns the anchor that both GitHub and the documentation site give a heading.
func headingAnchor(heading string) string {
	return strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

var notInAnchor = regexp.MustCompile(`[^\w\- ]`)

// addCategory starts the page of a category and its section in the index. heading returns the
// heading of an entry on that page.
func addCategory(pages pageSet, index *markdownPage, source *reference.Page, heading func(*reference.Entry) string) *markdownPage {
	index.paragraph("## [" + source.Title + "](" + source.Name + ".md)")
	var links []string
	for _, e := range source.Entries {
		name := heading(e)
		// A heading that consists only of symbols has no anchor to link to.
		if isOperator(name) {
			links = append(links, inlineCode(name))
		} else {
			links = append(links, fmt.Sprintf("[%s](%s.md#%s)", inlineCode(name), source.Name, headingAnchor(name)))
		}
	}
	index.paragraph(strings.Join(links, " · "))
	return pages.add(source.Name, source.Title, source.Intro)
}

func isOperator(name string) bool { return strings.ContainsAny(name[:1], "+-*/<>=~!@#%^&|?") }

func writeFunctionPages(t *testing.T, pages pageSet, n *node.Node) {
	index := pages.add("functions", "Functions and operators",
		"These are the functions and operators of the PostgreSQL dialect. "+
			"Unless [noted otherwise](../migration/postgresql-differences.md), a function that also exists in PostgreSQL 15 is intended to behave as it does there. "+
			"The Pinot dialect has [additional functions](../migration/pinot-compatibility.md#functions). "+
			"In psql, `\\df+ name` shows a function's arguments and description.\n\n"+
			"Arguments in brackets are optional, `…` marks an argument that can be repeated, and `→ rows` marks a set-returning function. "+
			"The comment after an example is its result on the [sample data](#sample-data), in the time zone UTC.")
	for _, source := range reference.Load("functions/*") {
		p := addCategory(pages, index, source, func(e *reference.Entry) string { return e.Names()[0] })
		for _, e := range source.Entries {
			writeFunction(t, p, n, e)
		}
	}
	index.paragraph("## Sample data")
	index.codeBlock("sql", reference.SampleData)
}

func writeFunction(t *testing.T, p *markdownPage, n *node.Node, e *reference.Entry) {
	name, aliases := e.Names()[0], e.Names()[1:]
	example, result := runExample(t, n, exampleOf(e))
	description := e.Description
	if len(aliases) > 0 {
		description += " Also available as " + inlineCodeList(aliases) + "."
	}
	for _, alias := range aliases {
		if _, got := runExample(t, n, strings.ReplaceAll(exampleOf(e), name, alias)); got != result {
			t.Errorf("the example of %s returns %q, but %q with its alias %s", name, result, got, alias)
		}
	}
	if isOperator(name) {
		p.paragraph("## " + inlineCode(name))
	} else {
		p.paragraph("## " + name)
		description = inlineCode(e.Heading) + "<br>" + description
	}
	p.paragraph(description + seeAlso(e))
	p.paragraph("Types: " + inlineCodeList(functionSignatures(e)))
	p.codeBlock("sql", example)
}

var shortenTypeNames = strings.NewReplacer(" without time zone", "", " with time zone", "tz").Replace

func functionSignatures(e *reference.Entry) (forms []string) {
	add := func(args []string, result string) {
		form := shortenTypeNames("(" + strings.Join(args, ", ") + ")" + result)
		if !slices.Contains(forms, form) {
			forms = append(forms, form)
		}
	}
	sqlName := func(name string) string {
		if typ, ok := pgtype.ParseTypeName(name); ok {
			return typ.String()
		}
		return strings.Replace(name, "setof record", "rows", 1)
	}
	for _, sig := range append(e.Signatures("signature"), e.Signatures("planner")...) {
		for i, arg := range sig.Args {
			sig.Args[i] = sqlName(arg)
		}
		add(sig.Args, " → "+sqlName(sig.Result))
	}
	for _, f := range builtins.Overloads(e.Names()[0]) {
		var args []string
		for _, arg := range f.Args {
			args = append(args, argumentTypeName(arg))
		}
		if f.Variadic {
			args = append(args, "…")
		}
		switch {
		case f.Set && len(f.SetCols) > 1:
			add(args, " → rows")
		case f.Set:
			add(args, " → rows of "+argumentTypeName(f.Ret))
		case f.RetType != nil: // The result type depends on the arguments.
			add(args, "")
		default:
			add(args, " → "+argumentTypeName(f.Ret))
		}
	}
	return forms
}

func argumentTypeName(t schema.Type) string {
	switch {
	case t.ID != schema.TypeInvalid:
		return t.String()
	case t.List:
		return "any[]"
	}
	return "any"
}

func writeDataTypesPage(t *testing.T, pages pageSet, n *node.Node) {
	s := openExampleSession(t, n)
	defer s.close()
	source := reference.Load("data-types")[0]
	p := pages.add(source.Name, source.Title, source.Intro)
	p.table("Type", "Aliases", "Description", "Example", "Result")
	for _, e := range source.Entries {
		aliases := e.Names()[1:]
		for _, alias := range aliases {
			if got := s.output("SELECT pg_typeof(NULL::" + alias + ")"); got != e.Heading+"\n" {
				t.Errorf("%s is an alias of %q, not of %s", alias, got, e.Heading)
			}
		}
		example, result := exampleOf(e), ""
		if example != "" {
			result = strings.TrimSpace(s.output("SELECT " + example))
		}
		p.row(inlineCode(e.Heading), inlineCodeList(aliases), e.Description, inlineCode(example), inlineCode(result))
	}
}

func writeStatementPages(t *testing.T, pages pageSet, n *node.Node) {
	index := pages.add("sql-statements", "SQL statements",
		"Alluvium implements the statements of PostgreSQL 15, with [some differences](../migration/postgresql-differences.md), "+
			"and adds statements for column masks and bitemporal tables.\n\n"+
			"A synopsis shows the common forms of a statement. Brackets enclose optional parts, braces enclose alternatives, and `…` marks repetition. "+
			"The examples on a page build on each other and use the [sample data](functions.md#sample-data). "+
			"The comment after a statement is its result.")
	for _, source := range reference.Load("sql-statements/*") {
		p := addCategory(pages, index, source, func(e *reference.Entry) string { return e.Heading })
		for _, e := range source.Entries {
			example := exampleOf(e)
			// The RECEIPT example is not run, because its output contains a signature that differs
			// every time.
			if e.Heading != "RECEIPT" {
				example, _ = runExample(t, n, example)
			}
			p.paragraph("## " + e.Heading)
			p.paragraph(e.Description + seeAlso(e))
			p.codeBlock("text", strings.Join(e.Attributes["syntax"], "\n"))
			p.codeBlock("sql", example)
		}
	}
}

// writeSystemTablePages generates the reference pages for the system tables from the catalog, and
// checks that the catalog includes their descriptions.
func writeSystemTablePages(t *testing.T, pages pageSet, n *node.Node) {
	s := openExampleSession(t, n)
	defer s.close()
	_, rows := s.query(`SELECT c.relname, a.attname, format_type(a.atttypid, a.atttypmod), col_description(c.oid, a.attnum)
		FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
		WHERE c.relnamespace = 'system'::regnamespace AND a.attnum > 0 ORDER BY c.relname, a.attnum`)
	columnsByTable := map[string][][]string{}
	var tables []string
	for _, row := range rows {
		tables = append(tables, row[0])
		columnsByTable[row[0]] = append(columnsByTable[row[0]], row[1:])
	}
	checkDescribed(t, "system-tables/*", slices.Compact(tables))

	index := pages.add("system-tables", "System tables",
		"The read-only tables in the `system` schema describe the state of the cluster. You can filter and join them like any other table. "+
			"In psql, `\\dv+ system.*` lists them and `\\d+ system.segments` describes the columns of a single table. "+
			"PostgreSQL's `pg_catalog` and `information_schema` are also available.")
	index.table("Table", "Description")
	for _, source := range reference.Load("system-tables/*") {
		p := pages.add(source.Name, source.Title, source.Intro)
		for _, e := range source.Entries {
			name := "system." + e.Heading
			index.row(fmt.Sprintf("[%s](%s.md#%s)", inlineCode(name), source.Name, headingAnchor(name)), e.Description)
			p.paragraph("## " + name)
			p.paragraph(e.Description + seeAlso(e))
			p.table("Column", "Type", "Description")
			var existing, described []string
			for _, column := range columnsByTable[e.Heading] {
				description := e.Column(column[0])
				if want := cmp.Or(reference.PlainText(description), "NULL"); column[2] != want {
					t.Errorf("the comment on %s.%s is %q, want %q", name, column[0], column[2], want)
				}
				existing = append(existing, name+"."+column[0])
				p.row(inlineCode(column[0]), shortenTypeNames(column[1]), description)
			}
			for _, line := range e.Attributes["column"] {
				described = append(described, name+"."+strings.Fields(line)[0])
			}
			compareNames(t, "a :column line in "+path.Join(referenceData, source.Name+".txt"), existing, described)
		}
	}
}
