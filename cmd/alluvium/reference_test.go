package main

import (
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/alluviumdb/alluvium/broker/ddl"
	sessionsettings "github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/internal/reference"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan/sqlbind"
	"github.com/alluviumdb/alluvium/query/window"
)

// The tests in the reference_*_test.go files generate docs/reference. They live in package main
// because no other package can access the command tree.

var rewriteReference = flag.Bool("rewrite", false, "regenerate docs/reference")

const (
	repositoryRoot = "../.."
	referenceDir   = repositoryRoot + "/docs/reference"
	referenceData  = "internal/reference/data/"
	maxPageLines   = 400
)

// TestReferenceIsComplete checks that every registered type, option, setting and function is
// documented, and that everything documented exists.
func TestReferenceIsComplete(t *testing.T) {
	var types []string
	for _, typ := range pgtype.AllTypes() {
		if typ.ID != schema.TypeUnknown && typ.ID != schema.TypeVoid {
			types = append(types, typ.String())
		}
	}
	checkDescribed(t, "data-types", types)
	checkDescribed(t, "table-options", ddl.OptionNames(), "type", "default")
	checkDescribed(t, "cluster-settings", settings.Names(), "type", "default")
	checkFunctionsDescribed(t)
	for _, e := range loadEntries("sql-statements/*") {
		checkEntry(t, "sql-statements/*", e, "syntax", "example")
	}
	for _, s := range sessionsettings.Defaults() {
		if s.Doc == "" {
			t.Errorf("the session setting %s has no description: set its doc in broker/settings/definitions.go", s.Name)
		}
	}
	for _, cmd := range visibleCommands(newRoot()) {
		if cmd.Short == "" {
			t.Errorf("%q has no description: set Short in its cobra.Command", cmd.CommandPath())
		}
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Usage == "" {
				t.Errorf("%s --%s has no description: pass a usage string where the flag is defined", cmd.CommandPath(), f.Name)
			}
		})
	}
}

func loadEntries(pattern string) (entries []*reference.Entry) {
	for _, page := range reference.Load(pattern) {
		entries = append(entries, page.Entries...)
	}
	return entries
}

// checkEntry checks that a reference entry has a description and the given attributes.
func checkEntry(t *testing.T, pattern string, e *reference.Entry, attributes ...string) {
	t.Helper()
	if e.Description == "" {
		t.Errorf("%s has no description: add one in %s%s.txt", e.Heading, referenceData, pattern)
	}
	for _, name := range attributes {
		if e.Attribute(name) == "" {
			t.Errorf("%s has no :%s line: add one in %s%s.txt", e.Heading, name, referenceData, pattern)
		}
	}
}

// checkDescribed requires the files that match pattern to have exactly one entry for each name.
func checkDescribed(t *testing.T, pattern string, existing []string, attributes ...string) {
	t.Helper()
	var described []string
	for _, e := range loadEntries(pattern) {
		checkEntry(t, pattern, e, attributes...)
		described = append(described, e.Heading)
	}
	compareNames(t, "an entry in "+referenceData+pattern+".txt", existing, described)
}

func compareNames(t *testing.T, where string, existing, described []string) {
	t.Helper()
	for _, name := range existing {
		if !slices.Contains(described, name) {
			t.Errorf("%s has no description: add %s", name, where)
		}
	}
	for i, name := range described {
		if !slices.Contains(existing, name) {
			t.Errorf("%s does not exist but has %s", name, where)
		}
		if slices.Contains(described[:i], name) {
			t.Errorf("%s is described twice: remove %s", name, where)
		}
	}
}

func checkFunctionsDescribed(t *testing.T) {
	aggregates := slices.Concat(agg.Names(), sqlbind.ComposedAggregates(), window.Names())
	existing := slices.Clone(aggregates)
	for _, name := range builtins.Names() {
		if len(builtins.Overloads(name)) > 0 {
			existing = append(existing, name)
		}
	}
	var described []string
	for _, e := range loadEntries("internal-functions") {
		described = append(described, e.Names()...)
	}
	for _, e := range loadEntries("functions/*") {
		checkEntry(t, "functions/*", e, "example")
		name := e.Names()[0]
		if !strings.Contains(strings.ToLower(e.Attribute("example")), name) {
			t.Errorf("the example of %s does not use it", name)
		}
		if slices.Contains(aggregates, name) {
			checkEntry(t, "functions/*", e, "signature")
		}
		if slices.Contains(agg.Names(), name) {
			checkAggregateSignatures(t, name, e)
		}
		// Functions that the planner implements are in no registry, so exclude them from the
		// comparison. Running their examples verifies that they exist.
		if e.Attribute("planner") == "" {
			described = append(described, e.Names()...)
		}
	}
	compareNames(t, "an entry in "+referenceData+"functions/*.txt or internal-functions.txt", existing, described)
}

// checkAggregateSignatures checks that each documented signature of an aggregate resolves and has
// the documented result type. Constant arguments, such as a percentile's fraction, are not checked.
func checkAggregateSignatures(t *testing.T, name string, e *reference.Entry) {
	for _, sig := range e.Signatures("signature") {
		perRow := sig.Args[:len(sig.Args)-agg.ConstArgs(name, len(sig.Args))]
		if agg.OrderedSet(name) {
			perRow = sig.Args[len(sig.Args)-1:]
		}
		// Substitute int4 for the pseudo-type any.
		concrete := func(name string) schema.Type {
			typ, _ := pgtype.ParseTypeName(strings.Replace(name, "any", "int4", 1))
			return typ
		}
		var args []schema.Type
		for _, arg := range perRow {
			args = append(args, concrete(arg))
		}
		spec, _, err := agg.Resolve(name, args, false, fn.Postgres)
		if err != nil {
			t.Errorf("signature %v of %s: %v", sig, name, err)
		} else if got := spec.ResultType(); got != concrete(sig.Result) {
			t.Errorf("signature %v of %s: the result type is %s", sig, name, got)
		}
	}
}

// TestReferencePages checks the pages that can be generated without a running node.
func TestReferencePages(t *testing.T) {
	pages := pageSet{}
	writeCommandPages(pages, newRoot())
	writeServerFlagsPage(pages, newRoot())
	writeOptionsPage(pages, "table-options", "Option")
	writeOptionsPage(pages, "cluster-settings", "Setting")
	writeSessionSettingsPage(pages)
	writeLimitsPage(t, pages)
	pages.check(t)
}

// TestReferenceExamples checks the pages that come from a running node, and runs their examples.
func TestReferenceExamples(t *testing.T) {
	testutil.Slow(t)
	n := startReferenceNode(t)
	pages := pageSet{}
	writeFunctionPages(t, pages, n)
	writeDataTypesPage(t, pages, n)
	writeSystemTablePages(t, pages, n)
	writeStatementPages(t, pages, n)
	writeMetricsPage(t, pages, n)
	writeHTTPPages(t, pages, n)
	pages.check(t)
}

// pageSet holds generated pages by their path below docs/reference, without the extension.
type pageSet map[string]*markdownPage

type markdownPage struct{ strings.Builder }

func (s pageSet) add(name, title, intro string) *markdownPage {
	p := &markdownPage{}
	p.line("<!-- Generated by `make reference`. Do not edit. -->")
	p.paragraph("# " + title)
	p.paragraph(intro)
	s[name] = p
	return p
}

func (p *markdownPage) line(text string) { p.WriteString(text + "\n") }

func (p *markdownPage) paragraph(text string) {
	if text != "" {
		p.line("\n" + text)
	}
}

func (p *markdownPage) codeBlock(language, text string) {
	p.paragraph("```" + language + "\n" + strings.TrimRight(text, "\n") + "\n```")
}

// table writes the header of a Markdown table. Call row to add its rows.
func (p *markdownPage) table(headers ...string) {
	p.line("")
	p.row(headers...)
	p.line(strings.Repeat("|---", len(headers)) + "|")
}

func (p *markdownPage) row(cells ...string) { p.line("| " + strings.Join(cells, " | ") + " |") }

func inlineCode(text string) string {
	switch {
	case text == "":
		return ""
	case strings.Contains(text, "|"):
		// Use HTML, because GitHub and MkDocs disagree on how to escape a pipe in a code span
		// within a table.
		return "<code>" + escapeMarkdown(text) + "</code>"
	}
	return "`" + text + "`"
}

func inlineCodeList(names []string) string {
	var quoted []string
	for _, name := range names {
		quoted = append(quoted, inlineCode(name))
	}
	return strings.Join(quoted, ", ")
}

// escapeMarkdown turns plain text, such as the help of a flag, into one line of Markdown.
var escapeMarkdown = strings.NewReplacer(
	"&", "&amp;", "<", "&lt;", "|", "&#124;", "*", `\*`, "[", `\[`, `\`, `\\`, "\n", " ").Replace

// check compares the pages with the committed files, or replaces the files with -rewrite. A
// directory that is named after a page must contain only generated pages.
func (s pageSet) check(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		text, path := s[name].String(), filepath.Join(referenceDir, name+".md")
		if lines := strings.Count(text, "\n"); lines > maxPageLines {
			t.Errorf("docs/reference/%s.md has %d lines: split it into pages of at most %d", name, lines, maxPageLines)
		}
		committed, err := os.ReadFile(path)
		switch {
		case err == nil && string(committed) == text:
		case *rewriteReference:
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		default:
			t.Errorf("docs/reference/%s.md is stale: run `make reference`\n%s", name, firstDifference(string(committed), text))
		}
		s.checkNoObsoletePages(t, name)
	}
}

func (s pageSet) checkNoObsoletePages(t *testing.T, dir string) {
	files, err := fs.Glob(os.DirFS(referenceDir), dir+"/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		switch {
		case s[strings.TrimSuffix(file, ".md")] != nil:
		case *rewriteReference:
			if err := os.Remove(filepath.Join(referenceDir, file)); err != nil {
				t.Fatal(err)
			}
		default:
			t.Errorf("docs/reference/%s is obsolete: run `make reference`", file)
		}
	}
}

func firstDifference(committed, generated string) string {
	a, b := strings.Split(committed, "\n"), strings.Split(generated, "\n")
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return fmt.Sprintf("line %d\ncommitted: %s\ngenerated: %s", i+1, a[i], b[i])
		}
	}
	return fmt.Sprintf("%d lines are committed and %d generated", len(a), len(b))
}

// visibleCommands returns the commands below cmd that the help lists, depth first.
func visibleCommands(cmd *cobra.Command) (all []*cobra.Command) {
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			all = append(append(all, sub), visibleCommands(sub)...)
		}
	}
	return all
}
