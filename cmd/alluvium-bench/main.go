// Command alluvium-bench runs Alluvium's benchmarks and prints the results as Markdown.
//
// It is a separate binary so that the production binary contains no data generators, load
// generators or peer runners. Most benchmarks start alluvium as a child process; see
// bench.ServerBinary for how the binary is located.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	_ "time/tzdata" // for systems without a time zone database

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/internal/settings"
	"github.com/alluviumdb/alluvium/internal/simd"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := newRoot().ExecuteContext(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "alluvium-bench:", err)
		os.Exit(1)
	}
}

func newRoot() *cobra.Command {
	var simdLimit string
	root := &cobra.Command{
		Use:   "alluvium-bench",
		Short: "Benchmark Alluvium on this machine and print the results as Markdown",
		Long: `Benchmark Alluvium on this machine and print the results as Markdown.

The binary under test is the file named by the environment variable ALLUVIUM, or else the
alluvium binary in the same directory as alluvium-bench.`,
		SilenceUsage:  true,
		SilenceErrors: true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			if err := settings.Apply(cmd.Flags(), ""); err != nil {
				return err
			}
			// Pass the --simd limit to child processes through the environment.
			if err := os.Setenv(settings.EnvName("simd"), simdLimit); err != nil {
				return err
			}
			return simd.Choose(simdLimit)
		},
	}
	root.PersistentFlags().StringVar(&simdLimit, "simd", "auto", "highest SIMD level to use: auto, off, avx2, avx512")
	root.AddCommand(benchSuites()...)
	root.AddCommand(
		benchAll(), benchIngest(), benchFreshness(), benchMarketplace(), benchInsert(), benchDeepStoreWrites(), benchKernels(), benchLevels(), benchQPS(),
		benchLatest(), benchTemporal(), benchUpsert(), benchBurst(), benchWide(), benchSegments(), benchScale(),
		benchRemote(), benchJSON(), benchLoad(), benchKfake(), benchFamilies(), benchFuzz(),
	)
	root.AddCommand(benchIsolation(), benchIdleTables(), benchTenants(), benchDistributed(), benchPinot())
	return root
}
