package main

import (
	"context"
	"fmt"
	"regexp"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/alluviumdb/alluvium/bench"
	"github.com/alluviumdb/alluvium/bench/adhoc"
)

// benchAll is the command behind `make bench`.
func benchAll() *cobra.Command {
	var (
		o       = bench.AllOptions{Options: bench.Options{Rounds: 1}}
		quick   bool
		timeout time.Duration
	)
	cmd := &cobra.Command{
		Use: "all", Short: "Run the published benchmarks and update the benchmark page and its chart", Args: cobra.NoArgs,
		Long: `Run the published benchmarks and update the benchmark page and its chart.

The page is rewritten after each suite, so a failure or an interruption keeps the results of the
suites that finished. bench/scripts/bench.sh installs the peers, starts Kafka and runs this command.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if quick {
				if err := useQuickSizes(cmd); err != nil {
					return err
				}
			}
			ctx := cmd.Context()
			if timeout > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, timeout)
				defer cancel()
			}
			return bench.All(ctx, cmd.ErrOrStderr(), o)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Page, "page", "docs/benchmarks.md", "Markdown file to update; the chart is written next to it")
	f.StringVar(&o.Commit, "commit", "unknown", "commit of the binary under test, to record on the page")
	f.StringSliceVar(&o.Suites, "suites", nil, "suites to run: ingest, freshness, qps, tpch, flat, ssb-joined, hits, pinot, distributed, tpcds (default: all); "+
		"the others keep their last results if the binary is unchanged")
	f.DurationVar(&timeout, "timeout", 0, "stop after this long and keep the finished suites (default: no limit)")
	addWorkloadFlags(f, &o, "tpch", "flat", "ssb-joined", "hits", "product", "bitemporal", "tpch:10", "product:30", "product:30:1GB")
	f.IntVar(&o.IngestRows, "ingest-rows", 4_000_000, "number of records in the Kafka backlog")
	f.DurationVar(&o.Length, "length", 3*time.Second, "duration of each queries-per-second measurement")
	f.StringVar(&o.Kafka, "kafka", "", "Kafka broker address (default: start an in-memory broker)")
	addPeerFlags(f, &o.Options)
	addPinotFlags(f, &o.Pinot)
	f.BoolVar(&quick, "quick", false, "use few rows and runs, to test the command rather than measure performance")
	return cmd
}

func benchDistributed() *cobra.Command {
	var (
		o     bench.AllOptions
		match string
	)
	cmd := &cobra.Command{
		Use: "distributed", Short: "Compare the CPU time of queries on clusters of several sizes and on a standalone process", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if o.Distributed.Match, err = regexp.Compile(match); err != nil {
				return fmt.Errorf("--match: %w", err)
			}
			return bench.Distributed(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	addWorkloadFlags(f, &o, "tpch", "flat", "product")
	f.StringVar(&o.Cache, "cache", benchCache(), "directory for generated data")
	f.StringVar(&o.Peers, "peers", "bench/peers", "directory of the script that generates the TPC-DS data")
	f.StringVar(&match, "match", "", "regular expression that selects queries by name")
	f.BoolVar(&o.Distributed.Keep, "keep", false, "keep the loaded clusters in the directory clusters of --cache, and reuse them")
	return cmd
}

func benchPinot() *cobra.Command {
	var o bench.AllOptions
	cmd := &cobra.Command{
		Use: "pinot", Short: "Compare queries, ingestion, memory and startup with an Apache Pinot cluster", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Pinot(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr(), o)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Kafka, "kafka", "", "Kafka broker address (required)")
	f.IntVar(&o.SSBRows, "ssb-rows", 6_000_000, "number of rows in the SSB table")
	f.IntVar(&o.IngestRows, "ingest-rows", 4_000_000, "number of records in the Kafka backlog")
	f.IntVar(&o.Runs, "runs", 9, "maximum number of timed runs of each query in each of two passes")
	f.DurationVar(&o.Budget, "budget", 500*time.Millisecond, "approximate time limit for those runs; 0 means no limit")
	f.DurationVar(&o.Length, "length", 3*time.Second, "throughput is measured for three times this duration, and freshness for five times")
	addPinotFlags(f, &o.Pinot)
	return cmd
}

func addPinotFlags(f *pflag.FlagSet, o *bench.PinotOptions) {
	f.StringVar(&o.Script, "pinot-script", "scripts/services/pinot.sh", "script that starts and stops Apache Pinot")
	f.IntVar(&o.Port, "pinot-port", 21000, "first of the nine ports that Pinot listens on")
	f.DurationVar(&o.WarmUp, "pinot-warm-up", time.Minute, "how long Pinot runs the queries, and then the lookups, before they are timed")
}

// addWorkloadFlags adds the flags for the sizes of the query workloads and of the clusters.
func addWorkloadFlags(f *pflag.FlagSet, o *bench.AllOptions, defaultWorkloads ...string) {
	f.Float64Var(&o.TPCHScale, "tpch-sf", 1, "TPC-H scale factor")
	f.Float64Var(&o.TPCDSScale, "tpcds-sf", 1, "TPC-DS scale factor")
	f.IntVar(&o.SSBRows, "ssb-rows", 6_000_000, "number of rows in the SSB fact table")
	f.IntVar(&o.HitsRows, "hits-rows", 2_000_000, "number of rows in the web analytics table")
	f.IntVar(&o.Runs, "runs", 9, "maximum number of timed runs of each query")
	f.DurationVar(&o.Budget, "budget", 500*time.Millisecond, "approximate time limit for the timed runs of one query; 0 means no limit")
	f.StringVar(&o.Maker, "maker", ".tools/tpcds/bin/python", "Python interpreter that generates the TPC-DS data (installed by bench/scripts/tpcds.sh)")
	f.IntSliceVar(&o.Distributed.Servers, "servers", []int{1, 4, 8}, "cluster sizes to measure")
	f.StringSliceVar(&o.Distributed.Workloads, "workloads", defaultWorkloads,
		"workloads to run on clusters: tpch, flat, ssb-joined, hits, tpcds, bitemporal, or a workload family; "+
			"product:30 has 30 times the rows, and product:30:1GB also a memory limit")
	var families adhoc.Options
	f.Float64Var(&families.Scale, "family-sf", 1, "scale factor of the workload families; 1 is 2 to 6 million rows")
	f.IntVar(&families.Queries, "fuzz", 0, "run this many random queries of each workload family on the clusters, instead of its own")
	f.Uint64Var(&families.Seed, "seed", 1, "seed of the workload families' constants and random queries")
	o.Distributed.Family = families.Family
}

// useQuickSizes sets small values for the size flags that were not given.
func useQuickSizes(cmd *cobra.Command) error {
	for name, value := range map[string]string{
		"tpch-sf": "0.01", "tpcds-sf": "0.1", "ssb-rows": "60000", "hits-rows": "20000", "ingest-rows": "100000",
		"family-sf": "0.05", "runs": "1", "length": "200ms", "workloads": "tpch,flat,product:2:1GB", "pinot-warm-up": "1s",
	} {
		if cmd.Flags().Changed(name) {
			continue
		}
		if err := cmd.Flags().Set(name, value); err != nil {
			return err
		}
	}
	return nil
}
