package admincmd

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

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/security/privacy"
)

// This file implements `alluvium privacy`, which finds and erases one person's rows across tables,
// materialized views and backups. The command coordinates the controller's purge and wipe jobs, and
// is safe to rerun after a failure.

// NewPrivacy returns the `privacy` command.
func NewPrivacy() *cobra.Command {
	c := &rest.Client{}
	cmd := &cobra.Command{Use: "privacy", Short: "Find and erase one person's data across all tables"}
	cli.AddClientFlags(cmd, c)
	cmd.AddCommand(cli.WithOutput(privacyFind(c)), cli.Destructive("permanently erase the matching rows from all tables", privacyErase(c)), privacyWipe(c))
	return cmd
}

// target is a table with a column that identifies the person whose data is searched for or erased.
type target struct {
	name   string // has a type suffix if the table has a stream or is part of a hybrid table
	isView bool   // the table stores a materialized view
	def    *schema.Table
	config json.RawMessage
	// where is the predicate that selects the person's rows. digests maps each identifying column
	// to the digest of its stored value.
	where string
	// hashed holds two predicates that select the same rows as the field where, but compare SHA-256
	// hashes instead of the person's values. hashed.query is in Pinot's SQL dialect, and hashed.job
	// in PostgreSQL's. Only these predicates are sent to the cluster, because the audit log, the
	// job list and the server log would otherwise retain the values.
	hashed  struct{ query, job string }
	digests map[string]string
	// droppedColumns are the identifying columns that the table has dropped. The predicates are empty if it
	// has no others.
	droppedColumns []string
}

// search says where a person's rows can be.
type search struct {
	targets []*target // the tables that have one of the given columns
	dropped []string  // the names of the dropped tables that have one; they cannot be queried
	tables  []string  // the names of all tables
	// unsearched describes the columns that could hold a value but cannot be searched for it.
	unsearched []string
}

// findTargets finds the tables that have a column named in the COLUMN=VALUE pairs. It is an error if
// none of these columns can be searched.
func findTargets(cmd *cobra.Command, c *rest.Client, pairs []string) (found *search, err error) {
	values := map[string]string{}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		if name = strings.ToLower(name); value == "" || values[name] != "" {
			return nil, errors.New("arguments must have the form COLUMN=VALUE, and each column may appear only once")
		}
		values[name] = value
	}
	var list struct{ Tables []string }
	if err := c.Do(cmd.Context(), "GET", "/tables", nil, &list); err != nil {
		return nil, err
	}
	views, err := rest.Query[[1]string](cmd.Context(), c, "SELECT view_name FROM system.materialized_views LIMIT 2000000000")
	if err != nil {
		return nil, fmt.Errorf("could not list materialized views: %w", err)
	}
	found = &search{}
	used := map[string]bool{}
	for _, name := range list.Tables {
		parts, err := loadTables(cmd, c, name)
		if err != nil {
			return nil, err
		}
		for _, t := range parts {
			found.tables = append(found.tables, t.def.Name)
			t.isView = slices.Contains(views, [1]string{name})
			for _, err := range t.buildPredicates(values, used) {
				found.unsearched = append(found.unsearched, fmt.Sprintf("table %s: %v", t.name, err))
			}
			if err := found.addDroppedColumns(cmd, c, t, values, used); err != nil {
				return nil, err
			}
			if t.where != "" || len(t.droppedColumns) > 0 {
				found.targets = append(found.targets, t)
			}
		}
	}
	dropped, err := rest.Query[[2]string](cmd.Context(), c,
		"SELECT DISTINCT table_name, lower(c) FROM system.dropped_tables, unnest(column_names) AS c ORDER BY 1 LIMIT 2000000000")
	if err != nil {
		return nil, fmt.Errorf("could not list the dropped tables: %w", err)
	}
	for _, row := range dropped {
		if table, column := row[0], row[1]; values[column] != "" {
			found.dropped, used[column] = append(found.dropped, table), true
		}
	}
	found.tables, found.dropped = slices.Compact(found.tables), slices.Compact(found.dropped)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if !used[name] {
			return nil, fmt.Errorf("no table has a column %q", name)
		}
	}
	if len(found.targets) == 0 && len(found.unsearched) > 0 {
		return nil, errors.New(strings.Join(found.unsearched, "; "))
	}
	return found, nil
}

// addDroppedColumns finds the dropped columns of t that are named in values. Segments still store
// them, and a rollback or time travel can read them.
func (s *search) addDroppedColumns(cmd *cobra.Command, c *rest.Client, t *target, values map[string]string, used map[string]bool) error {
	var history struct{ DroppedColumns []string }
	if err := c.Do(cmd.Context(), "GET", rest.TablePath(t.name)+"/versions", nil, &history); err != nil {
		return err
	}
	for _, name := range history.DroppedColumns {
		if values[name] == "" {
			continue
		}
		used[name] = true
		if t.def.Model().KeepsHistory() { // the hashes of its commits cover the column
			s.unsearched = append(s.unsearched, fmt.Sprintf("table %s: its history has the dropped column %q; identify the person by a key column", t.name, name))
		} else {
			t.droppedColumns = append(t.droppedColumns, name)
		}
	}
	return nil
}

// loadTables returns the OFFLINE and REALTIME tables of the given name, whichever exist. For a
// stored materialized view, it returns the storage table.
func loadTables(cmd *cobra.Command, c *rest.Client, name string) (tables []*target, err error) {
	var docs struct {
		Schema, Offline, Realtime json.RawMessage
	}
	if err := c.Do(cmd.Context(), "GET", "/tableConfigs/"+url.PathEscape(name), nil, &docs); err != nil {
		return nil, err
	}
	s, _, err := pinotconf.ParsePinotSchema(docs.Schema)
	if err != nil {
		return nil, fmt.Errorf("invalid schema of table %q: %w", name, err)
	}
	for _, doc := range []json.RawMessage{docs.Offline, docs.Realtime} {
		if len(doc) == 0 || string(doc) == "null" {
			continue
		}
		cfg, _, typ, _, err := pinotconf.ParsePinotTable(doc)
		if err != nil {
			return nil, fmt.Errorf("invalid config of table %q: %w", name, err)
		}
		tables = append(tables, &target{name: name + "_" + string(typ), def: schema.NewTable(0, 0, name, typ, s, cfg), config: doc})
	}
	if len(tables) == 1 && tables[0].def.Type == schema.Offline {
		tables[0].name = name
	}
	return tables, nil
}

// buildPredicates builds the predicates and digests that identify the person's rows in the table.
// If a privacy rule hashes a column during ingestion, the predicates match both the hash and the
// plaintext value, because rows ingested before the rule was added contain the plaintext. It
// returns an error for each column that cannot be searched.
func (t *target) buildPredicates(values map[string]string, used map[string]bool) (unsearched []error) {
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
		// Skip a column whose type cannot hold the identifying value.
		if err != nil && !isDocument || f.Type.ID == schema.TypeBool {
			continue
		}
		if !schema.Erasable(f.Type) {
			unsearched = append(unsearched, fmt.Errorf("column %q has type %s; only string, integer and UUID columns can identify a person", f.Name, f.Type))
			continue
		}
		stored, err := t.storedValue(f.Name, value)
		if err != nil {
			unsearched = append(unsearched, err)
			continue
		}
		var forms, hashes []string
		for _, form := range slices.Compact([]string{textio.FormatValue(&fn.Context{}, value), textio.FormatValue(&fn.Context{}, stored)}) {
			forms, hashes = append(forms, sqlquote.Literal(form)), append(hashes, fmt.Sprintf("'%x'", sha256.Sum256([]byte(form))))
		}
		conditions = append(conditions, sqlquote.Ident(f.Name)+" IN ("+strings.Join(forms, ", ")+")")
		asText, among := "CAST("+sqlquote.Ident(f.Name)+" AS text)", " IN ("+strings.Join(hashes, ", ")+")"
		ofQuery = append(ofQuery, "sha256(toUtf8("+asText+"))"+among)
		ofJob = append(ofJob, "encode(sha256(convert_to("+asText+", 'UTF8')), 'hex')"+among)
		t.digests[f.Name] = privacy.Digest(stored)
	}
	t.where, t.hashed.query, t.hashed.job = strings.Join(conditions, " OR "), strings.Join(ofQuery, " OR "), strings.Join(ofJob, " OR ")
	return unsearched
}

// storedValue returns a value as the column stores it after its privacy rule is applied.
func (t *target) storedValue(name string, value column.Value) (column.Value, error) {
	for _, rule := range t.def.Config.Ingestion.Privacy {
		switch {
		case rule.Column != name || rule.Treatment == "":
		case rule.Treatment != schema.TreatHash:
			return value, fmt.Errorf("cannot search for a person by column %q because its values were altered at ingestion (privacy treatment %s)",
				name, rule.Treatment)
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

// from returns the table's FROM clause, which covers the entire history of a temporal table.
func (t *target) from() string {
	if t.def.Model().KeepsHistory() {
		return sqlName(t.def.Name) + " FOR SYSTEM_TIME ALL FOR VALID_TIME ALL"
	}
	// A table that an open transaction is creating has a temporary suffix, which SQL does not know.
	name, _, _ := strings.Cut(t.name, "~")
	return sqlName(name)
}

func sqlName(name string) string {
	if space, own := schema.SplitSchema(name); space != "" {
		return sqlquote.Ident(space) + "." + sqlquote.Ident(own)
	}
	return sqlquote.Ident(name)
}

// withNullHandling makes a Pinot query see NULLs instead of default values, which might equal the
// value searched for.
const withNullHandling = "SET enableNullHandling=true; "

func (t *target) count(cmd *cobra.Command, c *rest.Client) (int64, error) {
	if t.where == "" {
		return 0, nil
	}
	rows, err := rest.Query[[1]int64](cmd.Context(), c, withNullHandling+"SELECT count(*) FROM "+t.from()+" WHERE "+t.hashed.query)
	if err != nil || len(rows) != 1 {
		return 0, fmt.Errorf("could not count rows in %s: %w", t.name, cmp.Or(err, errors.New("the query returned no result")))
	}
	return rows[0][0], nil
}

func privacyFind(c *rest.Client) *cobra.Command {
	return &cobra.Command{
		Use: "find COLUMN=VALUE...", Short: "Count a person's rows in each table and print the queries that select them", Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			found, err := findTargets(cmd, c, args)
			if err != nil {
				return err
			}
			l := cli.NewListing("table", "rows", "query")
			for _, t := range found.targets {
				for _, name := range t.droppedColumns {
					cmd.PrintErrf("The dropped column %q of table %s was not searched, and `erase` will delete all of its values\n", name, t.name)
				}
				if t.where == "" {
					continue
				}
				n, err := t.count(cmd, c)
				if err != nil {
					return err
				}
				l.Add(t.name, cli.RowCount(n), "SELECT * FROM "+t.from()+" WHERE "+t.where)
			}
			if len(found.dropped) > 0 {
				cmd.PrintErrln("These dropped tables were not searched, and `erase` will delete them: " + strings.Join(found.dropped, ", "))
			}
			if err := l.Print(cmd); err != nil || len(found.unsearched) == 0 {
				return err
			}
			return errors.New("some columns were not searched: " + strings.Join(found.unsearched, "; "))
		},
	}
}
