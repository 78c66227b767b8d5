package main

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/privacy"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

func newPrivacy() *cobra.Command {
	c := &client{}
	cmd := &cobra.Command{Use: "privacy", Short: "Find and erase one person's data across all tables"}
	addClientFlags(cmd, c)
	cmd.AddCommand(withOutput(privacyFind(c)), destructive("permanently erase the matching rows from all tables", privacyErase(c)), privacyWipe(c))
	return cmd
}

// trace is a table that has a column by which a person is known.
type trace struct {
	name   string // with its type
	def    *schema.Table
	config json.RawMessage
	// where is the condition of the person's rows, and digests has those of the stored values by column.
	where string
	// veiled says the same by hashes of the values, in Pinot's dialect for queries and in PostgreSQL's for
	// jobs. Only these are sent: the audit trail, the list of jobs and the log keep conditions.
	veiled  struct{ query, job string }
	digests map[string]string
}

// tracesOf returns the tables that have one of the columns of COLUMN=VALUE, and the names of all.
// unsearched describes the columns that could hold a value but cannot be searched for it. It is an
// error if there are only such columns.
func tracesOf(cmd *cobra.Command, c *client, pairs []string) (traces []*trace, tables, unsearched []string, err error) {
	values := map[string]string{}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		if name = strings.ToLower(name); value == "" || values[name] != "" {
			return nil, nil, nil, errors.New("arguments must have the form COLUMN=VALUE, and each column may appear only once")
		}
		values[name] = value
	}
	var list struct{ Tables []string }
	if err := c.do(cmd.Context(), "GET", "/tables", nil, &list); err != nil {
		return nil, nil, nil, err
	}
	used := map[string]bool{}
	for _, name := range list.Tables {
		halves, err := halvesOf(cmd, c, name)
		if err != nil {
			return nil, nil, nil, err
		}
		for _, t := range halves {
			for _, err := range t.match(values, used) {
				unsearched = append(unsearched, fmt.Sprintf("table %s: %v", t.name, err))
			}
			if t.where != "" {
				traces = append(traces, t)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if !used[name] {
			return nil, nil, nil, fmt.Errorf("no table has a column %q", name)
		}
	}
	if len(traces) == 0 && len(unsearched) > 0 {
		return nil, nil, nil, errors.New(strings.Join(unsearched, "; "))
	}
	return traces, list.Tables, unsearched, nil
}

// halvesOf returns a table, or both of a hybrid one.
func halvesOf(cmd *cobra.Command, c *client, name string) (halves []*trace, err error) {
	var docs struct{ Schema, Offline, Realtime json.RawMessage }
	if err := c.do(cmd.Context(), "GET", "/tableConfigs/"+url.PathEscape(name), nil, &docs); err != nil {
		return nil, err
	}
	s, _, err := schema.ParsePinotSchema(docs.Schema)
	if err != nil {
		return nil, fmt.Errorf("invalid schema of table %q: %w", name, err)
	}
	for _, doc := range []json.RawMessage{docs.Offline, docs.Realtime} {
		if len(doc) == 0 || string(doc) == "null" {
			continue
		}
		cfg, _, typ, _, err := schema.ParsePinotTable(doc)
		if err != nil {
			return nil, fmt.Errorf("invalid config of table %q: %w", name, err)
		}
		halves = append(halves, &trace{name: name + "_" + string(typ), def: schema.NewTable(0, 0, name, typ, s, cfg), config: doc})
	}
	return halves, nil
}

func quoteName(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
func quoteText(text string) string { return `'` + strings.ReplaceAll(text, `'`, `''`) + `'` }

// match makes the condition of a table. In a hashed column it also looks for the value itself, which rows
// have that are older than the rule. It returns an error for each column that it had to leave out.
func (t *trace) match(values map[string]string, used map[string]bool) (unsearched []error) {
	var conditions, ofQuery, ofJob []string
	t.digests = map[string]string{}
	for _, f := range t.def.Schema.Fields {
		text, named := values[strings.ToLower(f.Name)]
		if !named {
			continue
		}
		used[strings.ToLower(f.Name)] = true
		value, err := textio.ParseText(&fn.Context{}, []byte(text), schema.Type{ID: f.Type.ID})
		isDocument := f.Type.ID == schema.TypeJSON || f.Type.ID == schema.TypeJSONB
		if err != nil && !isDocument || f.Type.ID == schema.TypeBool { // no row can have the value
			continue
		}
		if !schema.NamesPeople(f.Type) {
			unsearched = append(unsearched, fmt.Errorf("column %q has type %s; only string, integer and UUID columns can identify a person", f.Name, f.Type))
			continue
		}
		stored, err := t.stored(f.Name, value)
		if err != nil {
			unsearched = append(unsearched, err)
			continue
		}
		var forms, hashes []string
		for _, form := range slices.Compact([]string{textio.FormatValue(&fn.Context{}, value), textio.FormatValue(&fn.Context{}, stored)}) {
			forms, hashes = append(forms, quoteText(form)), append(hashes, fmt.Sprintf("'%x'", sha256.Sum256([]byte(form))))
		}
		conditions = append(conditions, quoteName(f.Name)+" IN ("+strings.Join(forms, ", ")+")")
		asText, among := "CAST("+quoteName(f.Name)+" AS text)", " IN ("+strings.Join(hashes, ", ")+")"
		ofQuery = append(ofQuery, "sha256(toUtf8("+asText+"))"+among)
		ofJob = append(ofJob, "encode(sha256(convert_to("+asText+", 'UTF8')), 'hex')"+among)
		t.digests[f.Name] = privacy.Digest(stored)
	}
	t.where, t.veiled.query, t.veiled.job = strings.Join(conditions, " OR "), strings.Join(ofQuery, " OR "), strings.Join(ofJob, " OR ")
	return unsearched
}

// stored returns a value as a column has it.
func (t *trace) stored(name string, value column.Value) (column.Value, error) {
	for _, rule := range t.def.Config.Ingestion.Privacy {
		switch {
		case rule.Column != name || rule.Treatment == "":
		case rule.Treatment != schema.TreatHash:
			return value, fmt.Errorf("column %q is stored with treatment %s and cannot identify a person", name, rule.Treatment)
		default:
			columns, err := privacy.Columns(&schema.TableConfig{Ingestion: schema.Ingestion{Privacy: []schema.Protection{rule}}}, t.def.Schema)
			if err != nil {
				return value, err
			}
			return columns[0].Stored(value), nil
		}
	}
	return value, nil
}

// from names the table in a query; a temporal one with all of its past.
func (t *trace) from() string {
	if t.def.Config.Temporal != nil {
		return sqlName(t.def.Name) + " FOR SYSTEM_TIME ALL FOR VALID_TIME ALL"
	}
	if view, _, keepsRows := strings.Cut(t.def.Name, "~"); keepsRows { // SQL knows the table of a materialized view only as that
		return sqlName(view)
	}
	return sqlName(t.name)
}

func sqlName(name string) string {
	if space, own := schema.SplitSchema(name); space != "" {
		return quoteName(space) + "." + quoteName(own)
	}
	return quoteName(name)
}

// asStored has a query of Pinot's endpoint see NULLs, and not the defaults that might equal a value.
const asStored = "SET enableNullHandling=true; "

func (t *trace) count(cmd *cobra.Command, c *client) (int64, error) {
	rows, err := querySQL[[1]int64](cmd, c, asStored+"SELECT count(*) FROM "+t.from()+" WHERE "+t.veiled.query)
	if err != nil || len(rows) != 1 {
		return 0, fmt.Errorf("could not count rows in %s: %w", t.name, cmp.Or(err, errors.New("the query returned no result")))
	}
	return rows[0][0], nil
}

func privacyFind(c *client) *cobra.Command {
	return &cobra.Command{
		Use: "find COLUMN=VALUE...", Short: "Count a person's rows in each table and print the queries that select them", Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			traces, _, unsearched, err := tracesOf(cmd, c, args)
			if err != nil {
				return err
			}
			l := newListing("table", "rows", "query")
			for _, t := range traces {
				n, err := t.count(cmd, c)
				if err != nil {
					return err
				}
				l.add(t.name, rowCount(n), "SELECT * FROM "+t.from()+" WHERE "+t.where)
			}
			if err := l.print(cmd); err != nil || len(unsearched) == 0 {
				return err
			}
			return errors.New("some columns were not searched: " + strings.Join(unsearched, "; "))
		},
	}
}
