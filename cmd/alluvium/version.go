package main

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/settings"
	"github.com/alluviumdb/alluvium/internal/simd"
)

func newVersion() *cobra.Command {
	var verbose bool
	cmd := &cobra.Command{
		Use: "version", Short: "Print the version", Args: cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) {
			fmt.Fprintln(cmd.OutOrStdout(), "alluvium", obs.BuildVersion())
			if verbose {
				printKernels(cmd.OutOrStdout())
			}
		},
	}
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "also print the CPU model and the SIMD kernels in use")
	return cmd
}

// printKernels prints the SIMD level chosen for each kernel and its speedup.
func printKernels(w io.Writer) {
	fmt.Fprintf(w, "processor  %s\ninstructions  %s\nkernels  %s\n", simd.Processor(), simd.Highest(), simd.Summary())
	for _, c := range simd.Choices() {
		fmt.Fprintf(w, "  %-20s %-7s", c.Name, c.Level)
		if c.Level != simd.Plain && c.Gain > 0 {
			fmt.Fprintf(w, " %.1f× faster than scalar code", c.Gain)
		}
		fmt.Fprintln(w)
	}
}

// chooseKernels makes every command start by timing the SIMD variants of each kernel and selecting
// the fastest. It is not part of newRoot, because the choice is global and tests run commands
// concurrently.
func chooseKernels(root *cobra.Command) {
	apply := root.PersistentPreRunE
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		if err := apply(cmd, args); err != nil {
			return err
		}
		limit, err := cmd.Flags().GetString("simd")
		if err != nil {
			return err
		}
		// Pass the --simd limit to child processes, such as those of `alluvium demo`, through the
		// environment.
		if err := os.Setenv(settings.EnvName("simd"), limit); err != nil {
			return err
		}
		return simd.Choose(limit)
	}
}
