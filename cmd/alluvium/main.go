// Command alluvium runs every role of the database and includes its command-line tools.
//
// This package builds the command tree and holds the commands that start or recover a node. The
// other commands are in its subpackages; see DESIGN.md.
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

	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/settings"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	cmd := newRoot()
	chooseKernels(cmd)
	cmd.InitDefaultCompletionCmd() // Cobra would add it too late for the next call.
	rejectUnknownSubcommands(cmd)
	if err := cmd.ExecuteContext(ctx); err != nil {
		var quiet *exitError
		if errors.As(err, &quiet) {
			os.Exit(quiet.code)
		}
		fmt.Fprintln(os.Stderr, "alluvium:", err)
		os.Exit(1)
	}
}

// ExitError makes the process exit with Code without printing a message. A command returns it after
// it has reported the outcome itself.
type exitError struct{ code int }

func (e *exitError) Error() string { return fmt.Sprintf("exit status %d", e.code) }

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:           "alluvium",
		Short:         "Alluvium is a real-time OLAP database",
		Version:       obs.BuildVersion(),
		SilenceUsage:  true,
		SilenceErrors: true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			path, _ := cmd.Flags().GetString("config")
			if path == "" {
				path = os.Getenv(settings.EnvName("config"))
			}
			for _, name := range settings.OnCommandLine(cmd.Flags()) {
				fmt.Fprintf(cmd.ErrOrStderr(), "alluvium: warning: --%s on the command line is visible to other users of this machine; use --%s-file or %s\n",
					name, name, settings.EnvName(name))
			}
			return settings.Apply(cmd.Flags(), path)
		},
	}
	root.PersistentFlags().String("config", "", "YAML file of settings, keyed by flag name")
	root.PersistentFlags().String("simd", "auto", "highest SIMD level to use: auto, off, avx2 or avx512")
	root.AddCommand(newStandalone(), newController(), newBroker(), newServer(), newMinion(), newRestore(), newEmergency(), newVersion())
	root.AddCommand(Commands(newTableSuggest())...)
	root.AddCommand(
		newSQL(), newIngest(), newSegment(), newImport(), newCompare(),
		newPrivacy(), newPreStop(), newRollout(), newDemo(prepareDemoNode),
	)
	root.SetVersionTemplate("alluvium {{.Version}}\n")
	applyConventions(root)
	return root
}
