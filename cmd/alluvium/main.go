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
	_ "time/tzdata" // for systems without a time zone database

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/cmd/alluvium/admincmd"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/cmd/alluvium/loadcmd"
	"github.com/alluviumdb/alluvium/cmd/alluvium/pinotcmd"
	"github.com/alluviumdb/alluvium/cmd/alluvium/sqlcmd"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/settings"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	cmd := newRoot()
	chooseKernels(cmd)
	// Cobra adds the completion command only during Execute. Add it now, so that
	// rejectUnknownSubcommands covers it.
	cmd.InitDefaultCompletionCmd()
	rejectUnknownSubcommands(cmd)
	rejectUnknownHelpTopics(cmd)
	if err := cmd.ExecuteContext(ctx); err != nil {
		var quiet *cli.ExitError
		if errors.As(err, &quiet) {
			os.Exit(quiet.Code)
		}
		fmt.Fprintln(os.Stderr, "alluvium:", err)
		os.Exit(1)
	}
}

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
	root.AddCommand(newStandalone(), newController(), newBroker(), newServer(), newMinion(), newRestore(), newVerify(), newEmergency(), newVersion())
	root.AddCommand(admincmd.Commands(loadcmd.NewTableSuggest())...)
	root.AddCommand(
		sqlcmd.NewSQL(), loadcmd.NewIngest(), loadcmd.NewSegment(), pinotcmd.NewImport(), pinotcmd.NewCompare(),
		admincmd.NewPrivacy(), admincmd.NewPreStop(), admincmd.NewRollout(), newDemo(prepareDemoNode),
	)
	root.SetVersionTemplate("alluvium {{.Version}}\n")
	applyConventions(root)
	return root
}
