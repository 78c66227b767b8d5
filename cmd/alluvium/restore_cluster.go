package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/settings"
	"github.com/alluviumdb/alluvium/node"
)

// addBootstrapFlags adds the flags of the commands that create a cluster from another cluster's
// saved state.
func addBootstrapFlags(cmd *cobra.Command, cfg *node.Config, dry *bool) {
	fs := cmd.Flags()
	fs.StringVar(&cfg.DeepStore, "deep-store", "", "deep store of the old cluster: file:///dir or s3://bucket/prefix")
	fs.StringVar(&cfg.S3Endpoint, "s3-endpoint", "", "endpoint of an S3-compatible store, if not AWS")
	addEncryptionFlags(cmd, &cfg.Encryption)
	addAcceptClearFlag(cmd, &cfg.Encryption)
	fs.BoolVar(dry, "dry-run", false, "verify and report what would be restored, without writing anything")
}

// restoreTimeFormats are the formats of --to: RFC 3339, and the forms in which SQL prints a timestamptz.
var restoreTimeFormats = []string{time.RFC3339, "2006-01-02 15:04:05Z07", "2006-01-02 15:04:05Z07:00"}

func newRestore() *cobra.Command {
	var cfg node.Config
	var opts recovery.RestoreOptions
	cmd := &cobra.Command{
		Use: "restore", Short: "Recover a cluster from a mistake, or from lost, damaged or reverted disks", Args: cobra.NoArgs,
		Long: `Recover a cluster from a mistake, or from lost, damaged or reverted disks.

The command makes --data-dir the data directory of the only controller of a new timeline: a cluster
with a new ID that continues from an old state. Stop all controllers of the old cluster first.

If --data-dir is empty, the state comes from the archive in the deep store. It is normally less than
10 seconds older than the failure, and complete after a clean shutdown. If --data-dir belongs to a
surviving controller, the state comes from its Raft log or from the archive, whichever is newer, and
the servers keep their disks. The command prints the recovery point, which is the time of that
state. The state is transactionally consistent and includes every commit before the recovery point.

With --to, the cluster returns to the last commit at or before that time, which must be within the
restore window (the cluster setting alluvium.restore.window).

If the archive has a hole or a fork, the command stops and lists the points that it can restore.

Afterwards, start a controller or a standalone process with that directory, the same --deep-store
and the same cluster secret. Then restart all servers, brokers and minions, and add the other
controllers with empty data directories.

Exit status:
  0  no row committed before the recovery point is known to be lost
  1  the restore failed
  2  committed rows are missing; the data directory is still written, unless --dry-run is set`,
		Example: `  # Verify the archive and show its recovery point
  alluvium restore --deep-store s3://my-bucket/alluvium --dry-run

  # Restore into an empty directory, or recover from a surviving controller
  alluvium restore --deep-store s3://my-bucket/alluvium --data-dir /var/lib/alluvium

  # Undo everything after a point in time
  alluvium restore --deep-store s3://my-bucket/alluvium --data-dir /var/lib/alluvium --to 2026-03-01T11:59:00Z

  # Continue from an older copy of the data directory
  alluvium restore --deep-store s3://my-bucket/alluvium --data-dir /var/lib/alluvium --from log`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if cfg.Logger, err = obs.NewLogger("warn", "text"); err != nil {
				return err
			}
			if !opts.DryRun && node.HasControllerState(cfg.DataDir) {
				if err := cli.Confirm(cmd, "make this the only controller of the cluster and discard all changes after the recovery point"); err != nil {
					return err
				}
			}
			res, err := node.Restore(cmd.Context(), cfg, opts)
			if ambiguous := (*archive.AmbiguousError)(nil); errors.As(err, &ambiguous) && len(ambiguous.Points) > 0 {
				return fmt.Errorf("%w\nTo choose a point, pass its ID, as in --point %s", err, ambiguous.Points[0].ID)
			} else if err != nil {
				return err
			}
			printRestoreReport(cmd.OutOrStdout(), res, cfg.DataDir, opts.DryRun)
			return checkComplete(cmd.ErrOrStderr(), res)
		},
	}
	addBootstrapFlags(cmd, &cfg, &opts.DryRun)
	cli.AddYesFlag(cmd)
	fs := cmd.Flags()
	fs.StringVar(&cfg.DataDir, "data-dir", "", "an empty directory, or the data directory of a stopped controller or standalone process")
	settings.SecretVar(fs, &cfg.Secret, "cluster-secret", "secret of the old cluster, which decrypts its stream credentials and user passwords")
	fs.StringVar(&opts.Cluster, "cluster", "", "ID of the cluster to restore; needed if --data-dir is empty and the deep store holds several clusters")
	fs.StringVar((*string)(&opts.From), "from", "", "the state to restore: log (the Raft log in --data-dir) or archive (default: the newer one)")
	fs.StringVar(&opts.Point, "point", "", "ID of the archived point to restore; a restore that meets a hole or a fork lists the IDs")
	fs.TimeVar(&opts.To, "to", time.Time{}, restoreTimeFormats, "return to the last commit at or before this time, such as 2026-03-01T11:59:00Z")
	fs.BoolVar(&opts.KeepServers, "keep-servers", false, "let the servers rejoin with their disks although --data-dir is empty")
	return cmd
}

func newStateImport() *cobra.Command {
	var cfg node.Config
	var dry bool
	cmd := &cobra.Command{
		Use: "import FILE", Short: "Create a new cluster from the exported state of another cluster", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			in, err := os.Open(args[0])
			if err != nil {
				return err
			}
			defer in.Close()
			res, err := node.Import(cmd.Context(), cfg, in, dry)
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			printRestoreReport(cmd.OutOrStdout(), res, cfg.DataDir, dry)
			return checkComplete(cmd.ErrOrStderr(), res)
		},
	}
	addBootstrapFlags(cmd, &cfg, &dry)
	cmd.Flags().StringVar(&cfg.DataDir, "data-dir", "data", "empty data directory for the new cluster's first controller or standalone process")
	return cmd
}

// exitRowsMissing is the exit status of a restore that succeeded but lacks committed rows.
const exitRowsMissing = 2

// checkComplete fails with exitRowsMissing if committed rows are not in the deep store.
func checkComplete(stderr io.Writer, res *recovery.Restored) error {
	rows := res.MissingRows()
	if rows == 0 {
		return nil
	}
	fmt.Fprintf(stderr, "alluvium: restore is incomplete: the deep store lacks %s\n", cli.CountOf(rows, "committed row"))
	return &cli.ExitError{Code: exitRowsMissing}
}

func printRestoreReport(out io.Writer, res *recovery.Restored, dir string, dry bool) {
	point := "unknown"
	if !res.Time.IsZero() {
		point = res.Time.UTC().Format(time.RFC3339)
	}
	fmt.Fprintf(out, "Recovery point: %s (cluster %s, log index %d)\n", point, res.From, res.Index)
	if res.Log.Index != 0 {
		printSources(out, res)
	}
	for _, e := range res.LostEntries {
		if e.Command == "" {
			fmt.Fprintf(out, "Lost log entry %d: unreadable\n", e.Index)
		} else {
			fmt.Fprintf(out, "Lost log entry %d: %s at %s\n", e.Index, e.Command, e.Time.Format(time.RFC3339))
		}
	}
	for _, t := range res.Tables {
		printRestoredTable(out, t)
	}
	for _, cluster := range slices.Sorted(maps.Keys(res.LostCheckpoints)) {
		fmt.Fprintf(out, "WARNING: cluster %s has signed commit %d, which is not part of the restored history.\n", cluster, res.LostCheckpoints[cluster])
		fmt.Fprintf(out, "  alluvium verify will fail unless the auditor passes --allow-fork %s.\n", cluster)
	}
	if res.CheckpointsError != nil {
		fmt.Fprintf(out, "WARNING: could not compare the restored history with all checkpoints: %v\n", res.CheckpointsError)
	}
	if len(res.Users) > 0 {
		fmt.Fprintf(out, "These users need a new password: %s\n", strings.Join(res.Users, ", "))
		fmt.Fprintln(out, "  If no administrator can log in, start the first controller with --admin-password-file to set the password of admin.")
	}
	if len(res.Servers) > 0 {
		fmt.Fprintf(out, "These servers keep their disks: %s\n", strings.Join(res.Servers, ", "))
		fmt.Fprintln(out, "  Restart all servers, brokers and minions, and check /health on each server.")
	}
	if dry {
		fmt.Fprintln(out, "Dry run: nothing was written.")
		return
	}
	if res.OldDir != "" {
		fmt.Fprintf(out, "The old Raft log was moved to %s.\n", res.OldDir)
	}
	fmt.Fprintf(out, "Wrote the new cluster %s to %s. Start a controller or a standalone process with this data directory.\n", res.Cluster, dir)
}

// printSources shows how far the Raft log and the archive reach, and which of them was used.
func printSources(out io.Writer, res *recovery.Restored) {
	fmt.Fprintf(out, "  Raft log: %s\n", res.Log)
	if res.Archive.Index != 0 {
		fmt.Fprintf(out, "  Archive:  %s\n", res.Archive)
	}
	fmt.Fprintf(out, "  The state comes from the %s. Changes after the recovery point are lost.\n", res.Source)
}

func printRestoredTable(out io.Writer, t recovery.RestoredTable) {
	fmt.Fprintf(out, "%s: %s in %s", t.Name, cli.CountOf(t.Rows, "row"), cli.CountOf(t.Segments, "sealed segment"))
	if t.UnsealedRows > 0 {
		fmt.Fprintf(out, ", %s", cli.CountOf(t.UnsealedRows, "unsealed row"))
	}
	fmt.Fprintln(out)
	if names := t.MissingSegments; len(names) > 0 {
		const maxNames = 5
		if len(names) > maxNames {
			names = append(names[:maxNames:maxNames], "...")
		}
		fmt.Fprintf(out, "  MISSING: %s in %s, which the new cluster omits: %s\n",
			cli.CountOf(t.MissingSegmentRows, "row"), cli.CountOf(len(t.MissingSegments), "sealed segment"), strings.Join(names, ", "))
	}
	if t.MissingUnsealedRows > 0 {
		fmt.Fprintf(out, "  MISSING: %s. Queries on this table fail until you accept the loss; their error message explains how.\n",
			cli.CountOf(t.MissingUnsealedRows, "unsealed row"))
	}
	if t.ServerOnlyRows > 0 {
		fmt.Fprintf(out, "  The deep store lacks %s. The servers upload them again if they still have them.\n", cli.CountOf(t.ServerOnlyRows, "row"))
	}
	for _, r := range t.Resume {
		fmt.Fprintf(out, "  Partition %d resumes from stream offset %s.\n", r.Partition, r.Offset)
	}
	if t.Sealed {
		fmt.Fprintln(out, "  The stream credentials could not be decrypted. Restore with the old cluster secret, or set them again in the table config.")
	}
}
