package admincmd

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/internal/plural"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// receipt is the JSON output of `privacy erase`: what was erased and what may remain. It contains
// none of the person's values.
type receipt struct {
	Finished time.Time     `json:"finished"`
	Tables   []erasedTable `json:"tables"`
	// DeletedBackups are the backups of the affected tables that were deleted.
	DeletedBackups []string `json:"deletedBackups"`
	// PurgedDroppedTables are the dropped tables that were deleted because they had one of the columns.
	PurgedDroppedTables []string `json:"purgedDroppedTables,omitempty"`
	// RefreshedViews are the materialized views that were recomputed because they depend on the
	// affected tables but have no column that identifies the person.
	RefreshedViews []string `json:"refreshedViews,omitempty"`
	// Wipe is the ID of the job that removed leftover copies of the rows from files shared by all
	// tables, such as the Raft log.
	Wipe string `json:"wipe,omitempty"`
	// Left lists the places where a query or a restore may still find the person's rows.
	Left       []string `json:"left"`
	NotChecked string   `json:"notChecked"`
}

const notChecked = "Streams, exports, statements in the audit log, old object versions, and the disks of instances that were removed from the cluster."

type erasedTable struct {
	Table   string            `json:"table"`
	Digests map[string]string `json:"digests"`
	Before  int64             `json:"rowsBefore"`
	After   int64             `json:"rowsAfter"`
	// Job is the ID of the job that rewrote the segments and deleted their old files.
	Job string `json:"job,omitempty"`
	// Filtered is true if the table now filters out the person's rows during ingestion, including
	// replays.
	Filtered bool `json:"filtered"`
	// DroppedColumns are the dropped columns whose values the job removes from all rows.
	DroppedColumns []string `json:"droppedColumns,omitempty"`
}

func privacyErase(c *rest.Client) *cobra.Command {
	var deleteBackups, refreshViews bool
	cmd := &cobra.Command{
		Use:   "erase COLUMN=VALUE...",
		Short: "Permanently erase a person's rows from all tables and print a receipt",
		Args:  cobra.MinimumNArgs(1),
		Long: "Permanently erase a person's rows from all tables and their files. Rows for that person\n" +
			"are also filtered out of future ingestion. The command prints a JSON receipt.\n\n" +
			"The command fails if any rows might remain. It is safe to run again.",
		RunE: func(cmd *cobra.Command, args []string) error {
			found, err := findTargets(cmd, c, args)
			if err != nil {
				return err
			}
			targets := found.targets
			out, r := cmd.OutOrStdout(), &receipt{
				Tables:         []erasedTable{},
				DeletedBackups: []string{},
				Left:           append([]string{}, found.unsearched...),
				NotChecked:     notChecked,
			}
			cmd.SetOut(cmd.ErrOrStderr()) // job progress is not part of the receipt
			r.purgeDropped(cmd, c, found.dropped)
			// Views come last, because rows that expire during the erasure move from a table to its live views.
			r.eraseTables(cmd, c, slices.DeleteFunc(slices.Clone(targets), func(t *target) bool { return t.isView }))
			r.eraseTables(cmd, c, slices.DeleteFunc(slices.Clone(targets), func(t *target) bool { return !t.isView }))
			person := valuePattern(args)
			// List backups after the purge, to include any that were taken while it ran.
			if err := errors.Join(r.handleViews(cmd, c, targets, found.tables, refreshViews),
				r.handleBackups(cmd, c, targets, deleteBackups), r.checkRejectedRecords(cmd, c, person)); err != nil {
				r.Left = append(r.Left, err.Error())
			}
			if r.Wipe, err = wipe(cmd, c); err != nil {
				r.Left = append(r.Left, err.Error())
			}
			// Redact the person's values, because error messages may quote SQL statements that
			// contain them.
			for i, note := range r.Left {
				r.Left[i] = person.ReplaceAllString(note, "${1}…${2}")
			}
			r.Finished = time.Now().UTC().Truncate(time.Second)
			e := json.NewEncoder(out)
			e.SetIndent("", "  ")
			if err := e.Encode(r); err != nil || len(r.Left) == 0 {
				return err
			}
			return errors.New("the erasure may be incomplete: the receipt's \"left\" field lists where rows might remain")
		},
	}
	cmd.Flags().BoolVar(&deleteBackups, "delete-backups", false, "delete all backups of tables that have any of the specified columns")
	cmd.Flags().BoolVar(&refreshViews, "refresh-views", false,
		"refresh a stored materialized view if it depends on an affected table but lacks or transforms the specified columns")
	return cmd
}

// purgeDropped deletes dropped tables, because UNDROP TABLE could bring back the person's rows with them.
func (r *receipt) purgeDropped(cmd *cobra.Command, c *rest.Client, names []string) {
	for _, name := range names {
		if _, err := rest.Query[json.RawMessage](cmd.Context(), c, "PURGE DROPPED TABLE "+sqlName(name)); err != nil {
			r.Left = append(r.Left, fmt.Sprintf("dropped table %s: %v", name, err))
		} else {
			r.PurgedDroppedTables = append(r.PurgedDroppedTables, name)
		}
	}
}

// eraseTables starts a purge job for each table, waits for all of them, and checks that no matching
// rows remain. A failure in one table does not stop the others.
func (r *receipt) eraseTables(cmd *cobra.Command, c *rest.Client, targets []*target) {
	erased, errs := make([]erasedTable, len(targets)), make([]error, len(targets))
	for i, t := range targets {
		erased[i] = erasedTable{Table: t.name, Digests: t.digests, DroppedColumns: t.droppedColumns}
		errs[i] = erased[i].begin(cmd, c, t)
	}
	for i, t := range targets {
		e, err := &erased[i], errs[i]
		if e.After = e.Before; err == nil {
			cmd.Printf("Erasing from %s (%d of %d)\n", t.name, i+1, len(targets))
			err = cli.WaitForJob(cmd, c, e.Job)
		}
		if err == nil {
			e.After, err = t.count(cmd, c)
		}
		if err == nil && e.After > 0 {
			err = fmt.Errorf("the erasure is incomplete: %d %s written while it was running",
				e.After, plural.Form(e.After, "matching row was", "matching rows were"))
		}
		if err != nil {
			r.Left = append(r.Left, fmt.Sprintf("table %s: %v", t.name, err))
		}
	}
	r.Tables = append(r.Tables, erased...)
}

// begin starts the table's purge job, even if no matching row is visible, because files retain
// deleted and updated rows.
func (e *erasedTable) begin(cmd *cobra.Command, c *rest.Client, t *target) (err error) {
	if e.Before, err = t.count(cmd, c); err != nil {
		return err
	}
	cfg := t.def.Config
	if t.where != "" && (cfg.Source().HasStream() || cfg.Batch != nil) {
		if err := t.addIngestionFilter(cmd, c); err != nil {
			return err
		}
		e.Filtered = true
	}
	if cfg.Model().KeepsHistory() {
		e.Job, err = t.eraseKeys(cmd, c)
		return err
	}
	e.Job, err = c.PurgeForErasure(cmd.Context(), t.name, t.hashed.job, e.Filtered, t.droppedColumns...)
	return err
}

// eraseKeys runs ERASE, and returns the job that deletes the files.
func (t *target) eraseKeys(cmd *cobra.Command, c *rest.Client) (string, error) {
	if _, err := rest.Query[json.RawMessage](cmd.Context(), c, "ERASE FROM "+sqlName(t.def.Name)+" WHERE "+t.hashed.job); err != nil {
		return "", err
	}
	jobs, err := c.Jobs(cmd.Context(), t.name, "purge")
	if err != nil {
		return "", err
	}
	if len(jobs) == 0 {
		return "", errors.New("ERASE did not start a purge job")
	}
	return jobs[0].ID, nil // jobs are listed newest first
}

// addIngestionFilter adds the digests of the erased values to the table's privacyConfigs, so that
// ingestion drops matching rows. The controller keeps the digests of concurrent erasures.
func (t *target) addIngestionFilter(cmd *cobra.Command, c *rest.Client) error {
	var rules []schema.Protection
	for _, name := range slices.Sorted(maps.Keys(t.digests)) {
		rules = append(rules, schema.Protection{Column: name, Erased: []string{t.digests[name]}})
	}
	tables, err := loadTables(cmd, c, t.def.Name) // t.config may be minutes old
	if err != nil {
		return err
	}
	at := slices.IndexFunc(tables, func(h *target) bool { return h.name == t.name })
	if at < 0 {
		return errors.New("the table no longer exists")
	}
	next, err := pinotconf.AddErased(tables[at].config, rules)
	if next == nil {
		return err
	}
	return c.Do(cmd.Context(), "PUT", "/tables/"+url.PathEscape(t.name), next, nil)
}

func (r *receipt) handleBackups(cmd *cobra.Command, c *rest.Client, targets []*target, deletes bool) error {
	backups, err := c.Backups(cmd.Context())
	if err != nil {
		return err
	}
	for _, b := range backups {
		switch affected := slices.ContainsFunc(targets, func(t *target) bool { return t.def.Name == b.Table }); {
		case affected && deletes:
			if err := c.Do(cmd.Context(), "DELETE", "/v1/backups/"+url.PathEscape(b.Name), nil, nil); err != nil {
				return err
			}
			r.DeletedBackups = append(r.DeletedBackups, b.Name)
		case affected:
			r.Left = append(r.Left, fmt.Sprintf("backup %q of table %q: use --delete-backups to delete it", b.Name, b.Table))
		case !b.TableExists:
			r.Left = append(r.Left,
				fmt.Sprintf("backup %q: table %q was dropped or renamed, so its columns are unknown; delete the backup, or restore it and erase again",
					b.Name, b.Table))
		}
	}
	return nil
}

// checkRejectedRecords searches system.ingestion_errors, which retains the beginning of each
// rejected record, for the person's values. It adds any matches to r.Left.
func (r *receipt) checkRejectedRecords(cmd *cobra.Command, c *rest.Client, person *regexp.Regexp) error {
	rows, err := rest.Query[[2]string](cmd.Context(), c, "SELECT DISTINCT table_name, record FROM system.ingestion_errors ORDER BY 1 LIMIT 2000000000")
	for _, row := range rows {
		note := fmt.Sprintf("table %q: a rejected record in system.ingestion_errors still contains the person's identifier; "+
			"the record remains until its segment is deleted", row[0])
		if record, _ := hex.DecodeString(row[1]); person.Match(record) && !slices.Contains(r.Left, note) {
			r.Left = append(r.Left, note)
		}
	}
	return err
}

// valuePattern matches any value of the COLUMN=VALUE pairs as a whole word, and captures the
// characters on both sides.
func valuePattern(pairs []string) *regexp.Regexp {
	var words []string
	for _, pair := range pairs {
		_, value, _ := strings.Cut(pair, "=")
		words = append(words, regexp.QuoteMeta(strings.ToValidUTF8(value, "")))
	}
	return regexp.MustCompile(`(^|[^[:alnum:]])(?:` + strings.Join(words, "|") + `)($|[^[:alnum:]])`)
}

func privacyWipe(c *rest.Client) *cobra.Command {
	return &cobra.Command{
		Use: "wipe", Short: "Remove leftover copies of purged rows from files shared by several tables", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := wipe(cmd, c)
			return err
		},
	}
}

// wipe removes leftover copies of purged rows from files that tables share: the servers' write
// blocks, the controllers' Raft logs and the archive of the cluster state. It waits for the job and
// returns its ID.
func wipe(cmd *cobra.Command, c *rest.Client) (string, error) {
	var j rest.JobInfo
	err := c.Do(cmd.Context(), "POST", "/v1/wipe", nil, &j)
	if err == nil {
		err = cli.WaitForJob(cmd, c, j.ID)
	}
	if err != nil {
		err = fmt.Errorf("could not wipe shared files: %w", err)
	}
	return j.ID, err
}
