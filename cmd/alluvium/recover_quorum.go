package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/settings"
	"github.com/alluviumdb/alluvium/node"
)

func newRecoverQuorum() *cobra.Command {
	var cfg node.Config
	var cluster string
	var dryRun bool
	cmd := &cobra.Command{
		Use: "recover-quorum", Short: "Recover a cluster that has permanently lost a majority of its controllers", Args: cobra.NoArgs,
		Long: `Recover a cluster that has permanently lost a majority of its controllers.

The command turns --data-dir into the data directory of the cluster's only controller. It looks for
the cluster state in two places: the deep store, and the Raft log in --data-dir if that directory
belongs to a surviving controller. The newer of the two states becomes the recovery point. Changes
after the recovery point are lost. Servers keep their data directories and their rows.

Stop all controllers first. Afterwards, start this controller, restart every server, broker and
minion, and add the other controllers with empty data directories. If a server has rows that were
written after the recovery point, it discards them and reports the loss in /health.

If the servers' disks are lost too, use "alluvium restore" instead.`,
		Example: `  # Show the recovery point of a surviving controller without changing it
  alluvium controller recover-quorum --data-dir /var/lib/alluvium --deep-store s3://my-bucket/alluvium --dry-run

  # Recover from that controller
  alluvium controller recover-quorum --data-dir /var/lib/alluvium --deep-store s3://my-bucket/alluvium

  # Recover into an empty directory if no controller survived
  alluvium controller recover-quorum --data-dir /var/lib/alluvium-new --deep-store s3://my-bucket/alluvium`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if cfg.Logger, err = obs.NewLogger("warn", "text"); err != nil {
				return err
			}
			rec, err := node.RecoverQuorum(cmd.Context(), cfg, cluster, dryRun)
			if err != nil {
				return err
			}
			printQuorumRecovery(cmd.OutOrStdout(), rec, dryRun)
			return nil
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&cfg.DataDir, "data-dir", "data", "data directory of a surviving controller (stop it first), or an empty directory")
	fs.StringVar(&cfg.DeepStore, "deep-store", "",
		"the cluster's deep store, as file:///dir or s3://bucket/prefix; omit this flag only if the deep store is unavailable")
	fs.StringVar(&cfg.S3Endpoint, "s3-endpoint", "", "endpoint of an S3-compatible object store")
	fs.StringVar(&cluster, "cluster", "", "ID of the cluster to recover; needed if no controller survived and the deep store holds several clusters")
	fs.BoolVar(&dryRun, "dry-run", false, "print the recovery point without recovering")
	settings.SecretVar(fs, &cfg.Secret, "cluster-secret", "the cluster secret, which decrypts the credentials in the deep store")
	addEncryptionFlags(cmd, &cfg.Encryption)
	addAcceptClearFlag(cmd, &cfg.Encryption)
	return cli.Destructive("make this the only controller of the cluster and discard all changes after the recovery point", cmd)
}

func printQuorumRecovery(out io.Writer, rec *recovery.QuorumRecovery, dryRun bool) {
	source, point := "this controller", rec.Survivor
	if rec.Archive.After(point) {
		source, point = "the deep store", rec.Archive
	}
	fmt.Fprintf(out, "Cluster:          %s\n", rec.OldCluster)
	fmt.Fprintf(out, "This controller:  %s\n", formatRecoveryPoint(rec.Survivor))
	fmt.Fprintf(out, "Deep store:       %s\n", formatRecoveryPoint(rec.Archive))
	fmt.Fprintf(out, "Recovery point:   %s, from %s\n", formatRecoveryPoint(point), source)
	fmt.Fprintf(out, "Servers:          %s\n", strings.Join(rec.Servers, ", "))
	for _, name := range rec.Dropped {
		fmt.Fprintf(out, "Lost segment:     %s (its file is no longer in the deep store)\n", name)
	}
	fmt.Fprintln(out, "Transactions, DDL and other changes after the recovery point are lost.")
	if dryRun {
		return
	}
	fmt.Fprintf(out, "\nThe recovered cluster has the ID %s.\n", rec.NewCluster)
	if rec.OldDir != "" {
		fmt.Fprintf(out, "The old Raft log was moved to %s.\n", rec.OldDir)
	}
	fmt.Fprintln(out, "Start this controller, restart all servers, brokers and minions, and check /health on each server.")
}

func formatRecoveryPoint(p recovery.Point) string {
	if p.Index == 0 {
		return "none"
	}
	text := fmt.Sprintf("log entry %d", p.Index)
	if p.Term != 0 {
		text += fmt.Sprintf(" of term %d", p.Term)
	}
	if !p.Time.IsZero() {
		text += fmt.Sprintf(" (%s)", p.Time.UTC().Format(time.RFC3339))
	}
	return text
}
