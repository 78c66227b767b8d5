package admincmd

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
)

// manifestFlags holds the flags of the backup, restore, clone and branch commands.
type manifestFlags struct {
	client     rest.Client
	sealedOnly bool
	paused     bool
	wait       time.Duration
	configFile string
}

func (m *manifestFlags) addFlags(cmd *cobra.Command, seals, makesTable bool) {
	f := cmd.Flags()
	f.DurationVar(&m.wait, "wait", 5*time.Minute, "maximum time to wait for the deep store and the servers")
	if seals {
		f.BoolVar(&m.sealedOnly, "sealed-only", false, "exclude consuming segments instead of sealing them first")
	}
	if makesTable {
		f.StringVar(&m.configFile, "table-config", "", "table config file for the new table; use it to change the tenant, retention, indexes or secrets")
	}
}

func (m *manifestFlags) waitSeconds() uint32 { return uint32(max(m.wait/time.Second, 1)) }

// tableConfig returns the contents of the --table-config file, or nil if the flag is not set.
func (m *manifestFlags) tableConfig() (json.RawMessage, error) {
	if m.configFile == "" {
		return nil, nil
	}
	return os.ReadFile(m.configFile)
}

func (m *manifestFlags) post(cmd *cobra.Command, path string, req, out any) error {
	m.client.HTTP.Timeout = 2*m.wait + time.Minute
	body, err := json.Marshal(req)
	if err != nil {
		return fmt.Errorf("%s is not valid JSON: %w", m.configFile, err)
	}
	return m.client.Do(cmd.Context(), "POST", path, body, out)
}

// createTable sends a restore, clone or branch request to path and prints a summary of the new
// table.
func (m *manifestFlags) createTable(cmd *cobra.Command, path string, req any) error {
	var res rest.CopyInfo
	if err := m.post(cmd, path, req, &res); err != nil {
		return err
	}
	status := fmt.Sprintf("Created table %s with %s in %s. No data was copied.", res.Table, cli.CountOf(res.Rows, "row"), cli.CountOf(res.Segments, "segment"))
	if res.Paused {
		status += " Ingestion is paused until you resume it."
	}
	if !res.Served {
		res.Warnings = append(res.Warnings, "servers are still loading the table; see system.segments for progress")
	}
	rest.Change{Status: status, Warnings: res.Warnings}.Print(cmd.OutOrStdout())
	return nil
}

func newBackup() *cobra.Command {
	cmd := &cobra.Command{
		Use: "backup", Short: "Create, list, restore and delete table backups",
		Long: `Create, list, restore and delete table backups.

A backup is a manifest in the deep store that records a table's definition, segments and stream
offsets. No data is copied. The segment files are retained until the backup is deleted, even if
the table is dropped.`,
	}
	m := &manifestFlags{}
	cli.AddClientFlags(cmd, &m.client)
	cmd.AddCommand(backupCreate(m), cli.WithOutput(backupList(&m.client)), backupRestore(m), cli.Destructive("permanently delete backup $1", &cobra.Command{
		Use: "delete BACKUP", Short: "Delete a backup and its files, except files that are still in use", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return sendAndPrint(cmd, &m.client, "DELETE", "/v1/backups/"+url.PathEscape(args[0]), nil)
		},
	}))
	return cmd
}

func backupCreate(m *manifestFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "create TABLE [BACKUP]", Short: "Create a backup of a table", Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := rest.BackupRequest{SealedOnly: m.sealedOnly, WaitSeconds: m.waitSeconds()}
			if len(args) > 1 {
				req.Name = args[1]
			}
			var b rest.BackupInfo
			if err := m.post(cmd, "/v1/tables/"+url.PathEscape(args[0])+"/backup", req, &b); err != nil {
				return err
			}
			for _, warning := range b.Warnings {
				cmd.PrintErrln("warning: " + warning)
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Created backup %s with %s of table %s in %s.\n",
				b.Name, cli.CountOf(b.Rows, "row"), b.Table, cli.CountOf(b.Segments, "segment"))
			return nil
		},
	}
	m.addFlags(cmd, true, false)
	return cmd
}

func backupList(c *rest.Client) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List backups", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			backups, err := c.Backups(cmd.Context())
			if err != nil {
				return err
			}
			l := cli.NewListing("name", "table", "created", "user", "segments", "rows", "size")
			for _, b := range backups {
				l.Add(b.Name, b.Table, time.UnixMilli(b.Created).UTC(), b.User, b.Segments, cli.RowCount(b.Rows), cli.ByteCount(b.Bytes))
			}
			return l.Print(cmd)
		},
	}
}

func backupRestore(m *manifestFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "restore BACKUP [TABLE]", Short: "Restore a backup as a table and resume ingestion from the saved stream offsets", Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			config, err := m.tableConfig()
			if err != nil {
				return err
			}
			req := rest.RestoreRequest{TableConfig: config, Paused: m.paused, WaitSeconds: m.waitSeconds()}
			if len(args) > 1 {
				req.Name = args[1]
			}
			return m.createTable(cmd, "/v1/backups/"+url.PathEscape(args[0])+"/restore", req)
		},
	}
	m.addFlags(cmd, false, true)
	cmd.Flags().BoolVar(&m.paused, "paused", false, "restore the table with ingestion paused")
	return cmd
}

func newClone() *cobra.Command {
	return copyCommand("clone", "Create a zero-copy clone of a table, with ingestion paused")
}

func newBranch() *cobra.Command {
	return copyCommand("branch", "Create a zero-copy clone of a table, with ingestion running")
}

func copyCommand(verb, short string) *cobra.Command {
	m := &manifestFlags{}
	cmd := &cobra.Command{
		Use: verb + " TABLE NEW", Short: short, Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			config, err := m.tableConfig()
			if err != nil {
				return err
			}
			req := rest.CloneRequest{Name: args[1], TableConfig: config, SealedOnly: m.sealedOnly, WaitSeconds: m.waitSeconds()}
			return m.createTable(cmd, "/v1/tables/"+url.PathEscape(args[0])+"/"+verb, req)
		},
	}
	cli.AddClientFlags(cmd, &m.client)
	m.addFlags(cmd, true, true)
	return cmd
}
