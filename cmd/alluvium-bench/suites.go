package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/alluviumdb/alluvium/bench"
	"github.com/alluviumdb/alluvium/bench/kernels"
)

// suiteFunc runs a benchmark that compares engines.
type suiteFunc func(context.Context, io.Writer, bench.Options) error

// benchSuites returns the benchmarks that load generated tables into Alluvium and into the engines
// that it is compared with.
func benchSuites() []*cobra.Command {
	return []*cobra.Command{
		benchSSB(),
		benchSuite("dash", "Run 12 dashboard queries on the SSB table and compare with other engines", rowsFlag(12_000_000, 240_000), bench.Dash),
		benchSuite("flat", "Run the ssb and dash queries on a table that is loaded once", rowsFlag(12_000_000, 240_000), bench.Flat),
		benchSuite("hits", "Run 43 ClickBench-style queries on generated data and compare with other engines", rowsFlag(5_000_000, 100_000), bench.Hits),
		benchSuite("tpch", "Run the 22 TPC-H queries and compare with other engines", scaleFlag(1, 0.01), bench.TPCH),
		benchTPCDS(),
	}
}

func benchTPCDS() *cobra.Command {
	var maker string
	cmd := benchSuite("tpcds", "Run the 99 TPC-DS queries and compare with other engines", scaleFlag(0.1, 0.1),
		func(ctx context.Context, w io.Writer, o bench.Options) error { return bench.TPCDS(ctx, w, maker, o) })
	cmd.Flags().StringVar(&maker, "maker", ".tools/tpcds/bin/python", "Python interpreter that generates the data (installed by bench/scripts/tpcds.sh)")
	return cmd
}

func benchSSB() *cobra.Command {
	var joined bool
	cmd := benchSuite("ssb", "Run the 13 Star Schema Benchmark queries and compare with other engines", rowsFlag(12_000_000, 240_000),
		func(ctx context.Context, w io.Writer, o bench.Options) error {
			if joined {
				return bench.Joined(ctx, w, o)
			}
			return bench.SSB(ctx, w, o)
		})
	cmd.Flags().BoolVar(&joined, "joined", false, "join the five tables instead of querying one denormalized table")
	return cmd
}

// sizeFlag is the flag that sets how much data a suite has.
type sizeFlag struct {
	add   func(f *pflag.FlagSet, o *bench.Options)
	name  string
	quick func(o *bench.Options)
}

func rowsFlag(rows, quick int) sizeFlag {
	return sizeFlag{
		name: "rows", quick: func(o *bench.Options) { o.Rows = quick },
		add: func(f *pflag.FlagSet, o *bench.Options) {
			f.IntVar(&o.Rows, "rows", rows, "number of rows in the table")
		},
	}
}

func scaleFlag(scale, quick float64) sizeFlag {
	return sizeFlag{
		name: "sf", quick: func(o *bench.Options) { o.Scale = quick },
		add: func(f *pflag.FlagSet, o *bench.Options) {
			f.Float64Var(&o.Scale, "sf", scale, "scale factor; 1 is about 1 GB of text, or 8.7 million rows")
		},
	}
}

func benchSuite(use, short string, size sizeFlag, run suiteFunc) *cobra.Command {
	var o bench.Options
	var quick bool
	cmd := &cobra.Command{
		Use: use, Short: short, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if quick {
				applyQuickDefaults(cmd, &o, size)
			}
			return run(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	size.add(f, &o)
	f.IntVar(&o.Rounds, "rounds", 3, "number of rounds per engine")
	f.IntVar(&o.Runs, "runs", 7, "timed runs of each query per round")
	addPeerFlags(f, &o)
	f.BoolVar(&o.ReusePeers, "reuse-peers", false, "reuse the other engines' results from the last run on the same data")
	f.StringVar(&o.Answers, "answers", "", "file to write DuckDB's results to, as expected output for tests")
	f.BoolVar(&quick, "quick", false, "use few rows and runs, to check results rather than measure performance")
	return cmd
}

// addPeerFlags adds the flags that select the other engines and locate their files.
func addPeerFlags(f *pflag.FlagSet, o *bench.Options) {
	f.StringVar(&o.Python, "python", "python3", "Python interpreter with duckdb, chdb and tableauhyperapi installed")
	f.StringVar(&o.Peers, "peers", "bench/peers", "directory of the scripts that run the other engines")
	f.StringSliceVar(&o.Only, "peer", nil, "engines to compare with: duckdb, clickhouse, hyper or none (default: all)")
	f.StringVar(&o.Cache, "cache", benchCache(), "directory for generated data and results")
	f.StringVar(&o.Scratch, "scratch", "", "directory for the other engines' databases (default: the system temporary directory)")
}

// applyQuickDefaults reduces the data size, rounds and runs, unless their flags were given.
func applyQuickDefaults(cmd *cobra.Command, o *bench.Options, size sizeFlag) {
	for name, set := range map[string]func(){
		size.name: func() { size.quick(o) }, "rounds": func() { o.Rounds = 1 }, "runs": func() { o.Runs = 2 },
	} {
		if !cmd.Flags().Changed(name) {
			set()
		}
	}
}

// benchCache returns the default directory for generated data.
func benchCache() string {
	dir, err := os.UserCacheDir()
	if err != nil {
		dir = os.TempDir()
	}
	return filepath.Join(dir, "alluvium-bench")
}

func benchLevels() *cobra.Command {
	var o bench.LevelOptions
	cmd := &cobra.Command{
		Use: "levels", Short: "Run the flat queries at each SIMD level", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Levels(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.Rows, "rows", 12_000_000, "number of rows in the table")
	f.IntVar(&o.Rounds, "rounds", 3, "number of rounds per SIMD level")
	f.IntVar(&o.Runs, "runs", 7, "timed runs of each query per round")
	f.StringVar(&o.Cache, "cache", benchCache(), "directory for generated data")
	return cmd
}

func benchKernels() *cobra.Command {
	var o kernels.Options
	cmd := &cobra.Command{
		Use: "kernels", Short: "Compare the column kernels with equivalent C code", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return kernels.Run(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	cmd.Flags().StringVar(&o.Peers, "peers", "bench/peers", "directory of the C sources")
	cmd.Flags().StringVar(&o.CC, "cc", "gcc", "C compiler; the comparison is skipped if it is not installed")
	return cmd
}

func benchQPS() *cobra.Command {
	var o bench.QPSOptions
	var quick bool
	cmd := &cobra.Command{
		Use: "qps", Short: "Measure query throughput over HTTP and the PostgreSQL protocol", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if quick {
				o.Rows, o.Clients, o.Length = min(o.Rows, 240_000), []int{1, 32}, time.Second
			}
			return bench.QPS(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.Rows, "rows", 12_000_000, "number of rows in the table")
	f.IntSliceVar(&o.Clients, "clients", []int{1, 8, 32, 128}, "numbers of concurrent clients")
	f.DurationVar(&o.Length, "length", 5*time.Second, "duration of each measurement")
	f.BoolVar(&o.Alone, "alone", false, "execute every query separately instead of sharing work between identical queries")
	f.StringVar(&o.Cache, "cache", benchCache(), "directory for generated data")
	f.BoolVar(&quick, "quick", false, "use few rows and one-second measurements")
	return cmd
}

// benchLoad runs the load generator of benchQPS as a separate process.
func benchLoad() *cobra.Command {
	return &cobra.Command{
		Use: "load", Short: "Run the workload described on standard input", Hidden: true, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.ServeLoadJob(cmd.Context(), cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
}

func benchLatest() *cobra.Command {
	var o bench.LatestOptions
	cmd := &cobra.Command{
		Use: "latest", Short: "Measure latest-row lookups by key during ingestion", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Latest(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.Rows, "rows", 10_000_000, "number of rows in the table when queries start")
	f.IntVar(&o.Keys, "keys", 1_000_000, "number of distinct keys")
	f.IntVar(&o.Clients, "clients", 32, "concurrent clients")
	f.IntVar(&o.Rate, "rate", 5000, "records per second while queries run")
	f.DurationVar(&o.Length, "length", 10*time.Second, "duration of the measurement")
	return cmd
}

func benchTemporal() *cobra.Command {
	var o bench.TemporalOptions
	cmd := &cobra.Command{
		Use: "temporal", Short: "Measure writes and time travel queries on a bitemporal table", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Temporal(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.Instruments, "instruments", 50_000, "number of distinct keys")
	f.IntVar(&o.Periods, "periods", 70, "periods per key; corrections add another 10%")
	f.IntVar(&o.Commits, "commits", 1_000_000, "compare query times after this many commits with those after 100; 0 skips the comparison")
	f.IntVar(&o.Runs, "runs", 40, "runs of each query")
	f.StringVar(&o.Python, "python", "python3", "Python interpreter with duckdb, chdb, deltalake and pyarrow installed (see bench/scripts/peers.sh)")
	f.StringVar(&o.Peers, "peers", "bench/peers", "directory of the scripts that run the other engines")
	f.StringSliceVar(&o.Only, "peer", nil, "engines to compare with: duckdb, clickhouse, delta, postgres or none (default: all)")
	f.StringVar(&o.Scratch, "scratch", "", "directory for files and databases (default: the system temporary directory)")
	return cmd
}

func benchWide() *cobra.Command {
	var o bench.WideOptions
	cmd := &cobra.Command{
		Use: "wide", Short: "Measure a table with thousands of columns and one with a very large dictionary", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Wide(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.Columns, "columns", 5000, "number of columns in the wide table")
	f.IntVar(&o.ColumnRows, "rows", 20_000, "number of rows in the wide table")
	f.IntVar(&o.Values, "values", 10_000_000, "number of rows and distinct values in the dictionary table")
	f.IntVar(&o.Runs, "runs", 7, "warm runs of each query")
	f.StringVar(&o.Cache, "cache", benchCache(), "directory for generated data")
	return cmd
}

func benchSegments() *cobra.Command {
	var o bench.SegmentsOptions
	cmd := &cobra.Command{
		Use: "segments", Short: "Measure how CPU time, memory, startup and S3 requests grow with the number of segments", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return bench.Segments(cmd.Context(), cmd.OutOrStdout(), o) },
	}
	f := cmd.Flags()
	f.IntSliceVar(&o.Segments, "segments", []int{1000, 100_000, 1_000_000}, "number of segments of each cluster; the first is the baseline")
	f.IntVar(&o.Local, "local", 100_000, "maximum number of a cluster's segments on local disks; the others are only in S3")
	f.IntVar(&o.PerServer, "per-server", 250_000, "maximum number of segments on one server")
	f.IntVar(&o.Controllers, "controllers", 1, "controllers of each cluster; with 3 or more, the benchmark also measures a failover")
	f.DurationVar(&o.Idle, "idle", 5*time.Minute, "how long to watch the idle clusters; the default includes one periodic pass over all segments")
	f.IntVar(&o.Runs, "runs", 21, "runs of each operation")
	f.IntVar(&o.Tables, "tables", 200, "tables to add to the first cluster, to measure the cost of a table and a partition; 0 skips that")
	f.Float64Var(&o.MaxGrowth, "max-growth", 0, "fail if a figure that is shown with its growth exceeds this multiple of the baseline; 0 never fails")
	f.StringVar(&o.Beside, "beside", "", "command to run at the end; UI_URL and UI_PASSWORD give it access to the console of the first cluster")
	return cmd
}

func benchScale() *cobra.Command {
	var o bench.ScaleOptions
	cmd := &cobra.Command{
		Use: "scale", Short: "Measure scale-out with CPU-limited servers (requires root for cgroups)", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Scale(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.Rows, "rows", 4_000_000, "number of records in the stream")
	f.IntSliceVar(&o.Servers, "servers", []int{1, 2, 4}, "cluster sizes to measure")
	f.Float64Var(&o.Cores, "cores", 0.25, "CPU cores per server")
	f.DurationVar(&o.Length, "length", 10*time.Second, "duration of each query measurement")
	f.IntSliceVar(&o.State, "state", []int{0, 1}, "data sizes in GB at which to add a server; 10 takes several minutes and 30 GB of disk")
	f.IntVar(&o.Rate, "rate", 20_000, "records per second while a server joins")
	return cmd
}
