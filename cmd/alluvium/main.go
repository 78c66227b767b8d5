// Command alluvium is every role and tool of the datastore in one binary.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	_ "time/tzdata" // zones work where the system has no database of them

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/internal/settings"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	cmd := newRoot()
	chooseKernels(cmd)
	if err := cmd.ExecuteContext(ctx); err != nil {
		var quiet *exitError
		if errors.As(err, &quiet) {
			os.Exit(quiet.code)
		}
		fmt.Fprintln(os.Stderr, "alluvium:", err)
		os.Exit(1)
	}
}

// exitError ends the process with a code after the command said why itself.
type exitError struct{ code int }

func (e *exitError) Error() string { return fmt.Sprintf("exit status %d", e.code) }

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:           "alluvium",
		Short:         "A real-time OLAP datastore: streams in, SQL out",
		SilenceUsage:  true,
		SilenceErrors: true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			path, _ := cmd.Flags().GetString("config")
			if path == "" {
				path = os.Getenv(settings.EnvName("config"))
			}
			for _, name := range settings.OnCommandLine(cmd.Flags()) {
				fmt.Fprintf(cmd.ErrOrStderr(), "alluvium: warning: every user of this machine can read --%s on the command line; use --%s-file or %s\n",
					name, name, settings.EnvName(name))
			}
			return settings.Apply(cmd.Flags(), path)
		},
	}
	root.PersistentFlags().String("config", "", "YAML file with the same settings as the flags")
	root.PersistentFlags().String("simd", "auto", "vector instructions that may be used: auto, off, avx2, avx512")
	root.AddCommand(
		newStandalone(), newController(), newBroker(), newServer(), newMinion(),
		newIngest(), newApply(), newImportPinot(), newCompare(), newTable(), newSchema(), newUser(), newJob(), newTask(), newRebalance(), newInstance(), newTenant(), newSegment(), newDemo(), newRestore(), newVersion(), newPreStop(), newSize(), newSQL(),
		newAudit(), newPrivacy(), newBackup(), newClone(), newBranch(),
	)
	root.AddCommand(newHealth(), newRollout(), newCerts(), newToken(), newEmergency())
	return root
}
