package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/plural"
	"github.com/alluviumdb/alluvium/node"
)

func newRecover() *cobra.Command {
	var cfg node.Config
	cmd := &cobra.Command{
		Use: "recover", Short: "Recover a single controller whose Raft log is corrupt", Args: cobra.NoArgs,
		Long: `Reset a corrupt Raft log to its last intact state.

Use this command if a standalone process, or the only controller of a cluster, reports that its
log is damaged. The old files are moved aside, not deleted. Changes to the cluster state after the
damaged entry are lost, and the command lists them.

You do not need this command if the cluster has several controllers. In that case, the affected
controller copies the log from the others when it starts.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			log, err := obs.NewLogger("warn", "text")
			if err != nil {
				return err
			}
			cfg.Logger = log
			rec, err := node.RecoverController(cmd.Context(), cfg)
			if errors.Is(err, raft.ErrNothingDamaged) {
				fmt.Fprintln(cmd.OutOrStdout(), err)
				return nil
			}
			if err != nil {
				return err
			}
			printRecovery(cmd, rec)
			return nil
		},
	}
	cmd.Flags().StringVar(&cfg.DataDir, "data-dir", "data", "data directory of the stopped process")
	addEncryptionFlags(cmd, &cfg.Encryption)
	return cli.Destructive("discard all changes to the cluster state after the damaged log entry", cmd)
}

func printRecovery(cmd *cobra.Command, rec *raft.Recovery) {
	out := cmd.OutOrStdout()
	fmt.Fprintf(out, "Recovered the controller's state as of log entry %d.\n", rec.Index)
	fmt.Fprintf(out, "%d later %s lost:\n", len(rec.Lost), plural.Form(len(rec.Lost), "entry was", "entries were"))
	for _, l := range rec.Lost {
		if l.Command == "" {
			fmt.Fprintf(out, "  %d: unreadable\n", l.Index)
			continue
		}
		fmt.Fprintf(out, "  %d: %s at %s\n", l.Index, l.Command, l.Time.Format(time.RFC3339))
	}
	fmt.Fprintf(out, "The old files were moved to %s.\n", rec.OldDir)
}
