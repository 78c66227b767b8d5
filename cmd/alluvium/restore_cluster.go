package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/settings"
	"github.com/alluviumdb/alluvium/node"
)

// addBootstrapFlags adds the flags of the commands that create a cluster from another cluster's
// saved state.
func addBootstrapFlags(cmd *cobra.Command, cfg *node.Config, dry *bool) {
	fs := cmd.Flags()
	fs.StringVar(&cfg.DataDir, "data-dir", "data", "empty data directory for the new cluster's first controller or standalone process")
	fs.StringVar(&cfg.DeepStore, "deep-store", "", "deep store of the old cluster: file:///dir or s3://bucket/prefix")
	fs.StringVar(&cfg.S3Endpoint, "s3-endpoint", "", "endpoint of an S3-compatible store, if not AWS")
	addEncryptionFlags(cmd, &cfg.Encryption)
	addAcceptClearFlag(cmd, &cfg.Encryption)
	fs.BoolVar(dry, "dry-run", false, "verify and report what would be restored, without writing anything")
}

func newRestore() *cobra.Command {
	var cfg node.Config
	var cluster string
	var dry bool
	cmd := &cobra.Command{
		Use: "restore --deep-store URI", Short: "Restore a lost cluster from its deep store", Args: cobra.NoArgs,
		Long: `Restore a lost cluster from its deep store.

The command writes the latest archived cluster state to an empty data directory and prints the
recovery point, which is the time of that state. The state is transactionally consistent and
includes every commit before the recovery point. The recovery point is normally less than 10 seconds
before the failure. If the cluster was shut down cleanly, no commits are lost.

Start a controller or a standalone process with that directory, the same --deep-store and the same
cluster secret. Servers then load their data from the deep store, including SQL writes that were not
yet in a sealed segment. They resume each stream where its last sealed segment ends.

Stop the old cluster permanently first. Otherwise both clusters modify the same files.

Exit status:
  0  every row committed before the recovery point is in the deep store
  1  the restore failed
  2  committed rows are missing; the data directory is still written, unless --dry-run is set`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := node.Restore(cmd.Context(), cfg, cluster, dry)
			if err != nil {
				return err
			}
			printRestoreReport(cmd.OutOrStdout(), res, cfg.DataDir, dry)
			return checkComplete(cmd.ErrOrStderr(), res)
		},
	}
	addBootstrapFlags(cmd, &cfg, &dry)
	settings.SecretVar(cmd.Flags(), &cfg.Secret, "cluster-secret", "secret of the old cluster, which decrypts its stream credentials and user passwords")
	cmd.Flags().StringVar(&cluster, "cluster", "", "ID of the cluster to restore; needed if the deep store holds several clusters")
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
	for _, t := range res.Tables {
		printRestoredTable(out, t)
	}
	if len(res.Users) > 0 {
		fmt.Fprintf(out, "These users need a new password: %s\n", strings.Join(res.Users, ", "))
		fmt.Fprintln(out, "  If no administrator can log in, start the first controller with --admin-password-file to set the password of admin.")
	}
	if dry {
		fmt.Fprintln(out, "Dry run: nothing was written.")
	} else {
		fmt.Fprintf(out, "Wrote the new cluster %s to %s. Start a controller or a standalone process with this data directory.\n", res.Cluster, dir)
	}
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
	for _, r := range t.Resume {
		fmt.Fprintf(out, "  Partition %d resumes from stream offset %s.\n", r.Partition, r.Offset)
	}
	if t.Sealed {
		fmt.Fprintln(out, "  The stream credentials could not be decrypted. Restore with the old cluster secret, or set them again in the table config.")
	}
}
