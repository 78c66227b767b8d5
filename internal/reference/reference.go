// Package reference holds the descriptions behind the pages in docs/reference. The catalog serves
// those of functions and system tables to clients as comments.
//
// The files in data/ consist of entries. An entry is an unindented heading followed by lines that
// are indented with a tab: a description in Markdown, then attributes that start with a colon. An
// attribute can be repeated. The first entry of a file holds the title and introduction of its page.
//
//	ceil(x)
//		Rounds `x` up to an integer.
//		:aliases ceiling
//		:example SELECT ceil(4.2);
//
// The attributes are:
//
//	aliases    other names, separated by spaces
//	example    a line of SQL; a statement ends with a semicolon at the end of a line
//	see        links to related pages
//	signature  "type, type -> type" of an aggregate or window function
//	planner    the same for a function that the planner implements and no registry lists
//	column     the name of a system table's column, followed by its description
//	syntax     a line of a statement's synopsis
//	type       the type of a setting or option
//	default    the default of a setting or option
//	constant   the file and name of the Go constant that defines a limit
//	unit       the unit of a limit
//	component  the component that serves an HTTP endpoint, or "all"
//
// `make reference` regenerates the pages. Its tests check the entries against the registries. The
// descriptions of system tables also appear in the golden files of broker/catalog.
package reference

import (
	"embed"
	"io/fs"
	"path"
	"strings"
	"sync"
)

//go:embed data
var data embed.FS

// SampleData is the SQL that creates the objects that the examples use.
//
//go:embed data/sample.sql
var SampleData string

// ScaleLimits is the Markdown of the measured sizes and costs, which ends the page of limits.
//
//go:embed data/limits-scale.md
var ScaleLimits string

// Entry describes one function, table, setting or other item.
type Entry struct {
	Heading     string
	Description string
	// Attributes holds the values of each attribute in the order of the file.
	Attributes map[string][]string
}

// Attribute returns the values of an attribute, joined with spaces.
func (e *Entry) Attribute(name string) string { return strings.Join(e.Attributes[name], " ") }

// Names returns the heading without its argument list, followed by the aliases.
func (e *Entry) Names() []string {
	name, _, _ := strings.Cut(e.Heading, "(")
	return append([]string{name}, strings.Fields(e.Attribute("aliases"))...)
}

// Column returns the description of a system table's column, or "" if there is none.
func (e *Entry) Column(name string) string {
	for _, line := range e.Attributes["column"] {
		if description, ok := strings.CutPrefix(line, name+" "); ok {
			return description
		}
	}
	return ""
}

// Signature lists the internal type names of a function's arguments and result. "any" stands for
// any type.
type Signature struct {
	Args   []string
	Result string
}

// Signatures parses the values of the attribute "signature" or "planner".
func (e *Entry) Signatures(attribute string) []Signature {
	var out []Signature
	for _, line := range e.Attributes[attribute] {
		args, result, _ := strings.Cut(line, "->")
		out = append(out, Signature{strings.Fields(strings.ReplaceAll(args, ",", " ")), strings.TrimSpace(result)})
	}
	return out
}

// Page is the content of one data file.
type Page struct {
	// Name is the path of the file below data/, without its extension.
	Name         string
	Title, Intro string
	Entries      []*Entry
}

// Load returns the pages whose names match a glob pattern, sorted by name. It panics if there are
// none, because the files are part of the program.
func Load(pattern string) []*Page {
	files, err := fs.Glob(data, path.Join("data", pattern+".txt"))
	if err != nil || len(files) == 0 {
		panic("reference: no data file matches " + pattern)
	}
	pages := make([]*Page, len(files))
	for i, file := range files {
		text, err := data.ReadFile(file)
		if err != nil {
			panic(err)
		}
		entries := parse(string(text))
		name := strings.TrimSuffix(strings.TrimPrefix(file, "data/"), ".txt")
		pages[i] = &Page{Name: name, Title: entries[0].Heading, Intro: entries[0].Description, Entries: entries[1:]}
	}
	return pages
}

func parse(text string) []*Entry {
	var entries []*Entry
	for line := range strings.SplitSeq(text, "\n") {
		if strings.TrimSpace(line) == "" {
			continue
		}
		body, indented := strings.CutPrefix(line, "\t")
		if !indented {
			entries = append(entries, &Entry{Heading: line, Attributes: map[string][]string{}})
			continue
		}
		e := entries[len(entries)-1]
		if attribute, ok := strings.CutPrefix(body, ":"); ok {
			name, value, _ := strings.Cut(attribute, " ")
			e.Attributes[name] = append(e.Attributes[name], value)
		} else {
			e.Description = strings.TrimSpace(e.Description + " " + body)
		}
	}
	return entries
}

func indexByName(pattern string) func() map[string]*Entry {
	return sync.OnceValue(func() map[string]*Entry {
		index := map[string]*Entry{}
		for _, page := range Load(pattern) {
			for _, e := range page.Entries {
				for _, name := range e.Names() {
					index[name] = e
				}
			}
		}
		return index
	})
}

var (
	functions    = indexByName("functions/*")
	systemTables = indexByName("system-tables/*")
)

// Function returns the entry of a function or operator, or nil if it is internal or unknown.
func Function(name string) *Entry { return functions()[name] }

// SystemTable returns the entry of a table in the system schema, or nil.
func SystemTable(name string) *Entry { return systemTables()[name] }

// PlainText removes the code markup from a description, for display in a terminal.
func PlainText(description string) string {
	return strings.ReplaceAll(description, "`", "")
}
