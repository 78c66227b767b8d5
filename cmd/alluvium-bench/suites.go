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
)

// suiteFunc runs a benchmark that compares engines.
type suiteFunc func(context.Context, io.Writer, bench.Options) error

// benchSuites are the benchmarks that load generated tables into Alluvium and its peers.
func benchSuites() []*cobra.Command {
	return []*cobra.Command{
		benchSSB(),
		benchSuite("dash", "12 dashboard queries over the same table, beside other engines", rowsOf(12_000_000, 240_000), bench.Dash),
		benchSuite("flat", "The queries of ssb and dash over a table loaded once", rowsOf(12_000_000, 240_000), bench.Flat),
		benchSuite("hits", "43 ClickBench-shaped queries over a generated table, beside other engines", rowsOf(5_000_000, 100_000), bench.Hits),
		benchSuite("tpch", "The 22 queries of TPC-H over its eight tables, beside other engines", scaleOf(1, 0.01), bench.TPCH),
		benchTPCDS(),
	}
}

func benchTPCDS() *cobra.Command {
	var maker string
	cmd := benchSuite("tpcds", "The 99 queries of TPC-DS, beside other engines", scaleOf(0.1, 0.1),
		func(ctx context.Context, w io.Writer, o bench.Options) error { return bench.TPCDS(ctx, w, maker, o) })
	cmd.Flags().StringVar(&maker, "maker", ".tools/tpcds/bin/python", "Python interpreter that makes the data: scripts/tpcds.sh installs it")
	return cmd
}

func benchSSB() *cobra.Command {
	var joined bool
	cmd := benchSuite("ssb", "The 13 queries of the star schema benchmark, beside other engines", rowsOf(12_000_000, 240_000),
		func(ctx context.Context, w io.Writer, o bench.Options) error {
			if joined {
				return bench.Joined(ctx, w, o)
			}
			return bench.SSB(ctx, w, o)
		})
	cmd.Flags().BoolVar(&joined, "joined", false, "join the five tables of the benchmark, instead of asking one table that holds all")
	return cmd
}

// sizeFlag is the flag that sets how much data a suite has.
type sizeFlag struct {
	add   func(f *pflag.FlagSet, o *bench.Options)
	name  string
	quick func(o *bench.Options)
}

func rowsOf(rows, quick int) sizeFlag {
	return sizeFlag{
		name: "rows", quick: func(o *bench.Options) { o.Rows = quick },
		add: func(f *pflag.FlagSet, o *bench.Options) { f.IntVar(&o.Rows, "rows", rows, "rows of the table") },
	}
}

func scaleOf(scale, quick float64) sizeFlag {
	return sizeFlag{
		name: "sf", quick: func(o *bench.Options) { o.Scale = quick },
		add: func(f *pflag.FlagSet, o *bench.Options) {
			f.Float64Var(&o.Scale, "sf", scale, "scale factor: 1 is a gigabyte of text, 8.7 million rows")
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
				quicken(cmd, &o, size)
			}
			return run(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	size.add(f, &o)
	f.IntVar(&o.Rounds, "rounds", 3, "how often each engine comes back to each query")
	f.IntVar(&o.Runs, "runs", 7, "timed runs of each query in a round")
	f.StringVar(&o.Python, "python", "python3", "Python interpreter with the packages duckdb, chdb and tableauhyperapi")
	f.StringVar(&o.Peers, "peers", "bench/peers", "folder of the peers' runners")
	f.StringSliceVar(&o.Only, "peer", nil, "peers that take part: duckdb, clickhouse, hyper, none; all by default")
	f.StringVar(&o.Cache, "cache", benchCache(), "folder of generated files and results")
	f.StringVar(&o.Scratch, "scratch", "", "folder of the peers' databases; the system's by default")
	f.BoolVar(&o.ReusePeers, "reuse-peers", false, "take the peers' figures from the last run on the same rows")
	f.StringVar(&o.Answers, "answers", "", "file for DuckDB's answers, which tests compare with")
	f.StringVar(&o.Docs, "docs", "", "Markdown file whose section of this benchmark is replaced, with its plot beside it")
	f.BoolVar(&quick, "quick", false, "few rows and runs: a check of answers rather than a measurement")
	return cmd
}

// quicken makes a run small, except where flags say otherwise.
func quicken(cmd *cobra.Command, o *bench.Options, size sizeFlag) {
	for name, set := range map[string]func(){
		size.name: func() { size.quick(o) }, "rounds": func() { o.Rounds = 1 }, "runs": func() { o.Runs = 2 },
	} {
		if !cmd.Flags().Changed(name) {
			set()
		}
	}
}

// benchCache is the folder of generated files unless one is given.
func benchCache() string {
	dir, err := os.UserCacheDir()
	if err != nil {
		dir = os.TempDir()
	}
	return filepath.Join(dir, "alluvium-bench")
}

// benchLevels compares the levels of vector instructions.
func benchLevels() *cobra.Command {
	var o bench.LevelOptions
	cmd := &cobra.Command{
		Use: "levels", Short: "The queries of flat with each level of the processor's vector instructions, and without", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Levels(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.Rows, "rows", 12_000_000, "rows of the table")
	f.IntVar(&o.Rounds, "rounds", 3, "how often each level comes back to each query")
	f.IntVar(&o.Runs, "runs", 7, "timed runs of each query in a round")
	f.StringVar(&o.Cache, "cache", benchCache(), "folder of generated files")
	f.StringVar(&o.Docs, "docs", "", "Markdown file whose section of this benchmark is replaced")
	return cmd
}

func benchKernels() *cobra.Command {
	var o bench.KernelOptions
	cmd := &cobra.Command{
		Use: "kernels", Short: "The loops over column data, beside the same loops in C", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Kernels(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	cmd.Flags().StringVar(&o.Peers, "peers", "bench/peers", "folder of the peers' sources")
	cmd.Flags().StringVar(&o.CC, "cc", "gcc", "C compiler; without one there are no figures to compare with")
	cmd.Flags().StringVar(&o.Docs, "docs", "", "Markdown file whose section of this benchmark is replaced")
	return cmd
}

func benchQPS() *cobra.Command {
	var o bench.QPSOptions
	var quick bool
	cmd := &cobra.Command{
		Use: "qps", Short: "Queries a second of many clients over HTTP and the PostgreSQL wire", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if quick {
				o.Rows, o.Clients, o.Length = min(o.Rows, 240_000), []int{1, 32}, time.Second
			}
			return bench.QPS(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.Rows, "rows", 12_000_000, "rows of the table")
	f.IntSliceVar(&o.Clients, "clients", []int{1, 8, 32, 128}, "numbers of concurrent clients")
	f.DurationVar(&o.Length, "length", 5*time.Second, "time of each measurement")
	f.BoolVar(&o.Alone, "alone", false, "each query is computed by itself, though all clients ask the same")
	f.StringVar(&o.Cache, "cache", benchCache(), "folder of generated files")
	f.StringVar(&o.Docs, "docs", "", "Markdown file whose section of this benchmark is replaced, with its plot beside it")
	f.BoolVar(&quick, "quick", false, "few rows and a second each")
	return cmd
}

// benchLoad is the load generator of benchQPS in a process of its own.
func benchLoad() *cobra.Command {
	return &cobra.Command{
		Use: "load", Short: "Run a load that is described on standard input", Hidden: true, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Load(cmd.Context(), cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
}

func benchLatest() *cobra.Command {
	var o bench.LatestOptions
	cmd := &cobra.Command{
		Use: "latest", Short: "The last row of one key among many, during ingestion", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Latest(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.Rows, "rows", 10_000_000, "rows of the table when queries begin")
	f.IntVar(&o.Keys, "keys", 1_000_000, "different keys")
	f.IntVar(&o.Clients, "clients", 32, "concurrent clients")
	f.IntVar(&o.Rate, "rate", 5000, "records per second while queries run")
	f.DurationVar(&o.Length, "length", 10*time.Second, "time of the measurement")
	f.StringVar(&o.Docs, "docs", "", "Markdown file whose section of this benchmark is replaced")
	return cmd
}

func benchTemporal() *cobra.Command {
	var o bench.TemporalOptions
	cmd := &cobra.Command{
		Use: "temporal", Short: "A bi-temporal table: periods, corrections, and what was known when", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Temporal(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.Instruments, "instruments", 50_000, "different keys")
	f.IntVar(&o.Periods, "periods", 70, "periods of each of them; there are a tenth as many corrections")
	f.IntVar(&o.Runs, "runs", 40, "runs of each question")
	f.StringVar(&o.Python, "python", "python3", "Python interpreter with the packages duckdb, chdb, deltalake and pyarrow: scripts/peers.sh tells one")
	f.StringVar(&o.Peers, "peers", "bench/peers", "folder of the peers' runners")
	f.StringSliceVar(&o.Only, "peer", nil, "peers that take part: duckdb, clickhouse, delta, postgres, none; all by default")
	f.StringVar(&o.Scratch, "scratch", "", "folder of files and databases; the system's by default")
	f.StringVar(&o.Docs, "docs", "", "Markdown file whose section of this benchmark is replaced")
	return cmd
}

func benchWide() *cobra.Command {
	var o bench.WideOptions
	cmd := &cobra.Command{
		Use: "wide", Short: "A table of thousands of columns and one with a dictionary of millions of values", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Wide(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.Columns, "columns", 5000, "columns of the first table")
	f.IntVar(&o.ColumnRows, "rows", 20_000, "rows of the first table")
	f.IntVar(&o.Values, "values", 10_000_000, "values and rows of the second table")
	f.IntVar(&o.Runs, "runs", 7, "warm runs of each query")
	f.StringVar(&o.Cache, "cache", benchCache(), "folder of generated files")
	f.StringVar(&o.Docs, "docs", "", "Markdown file whose section of this benchmark is replaced")
	return cmd
}

func benchControllers() *cobra.Command {
	o := bench.ControllersOptions{}
	cmd := &cobra.Command{
		Use: "cluster", Short: "Controllers with the state of a large cluster, and simulated servers: memory, delay of changes, failover", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if o.Program, err = bench.ServerBinary(); err != nil {
				return err
			}
			r, err := bench.Controllers(cmd.Context(), cmd.ErrOrStderr(), o)
			if r != nil {
				r.Print(cmd.OutOrStdout(), o)
			}
			return err
		},
	}
	fs := cmd.Flags()
	fs.IntVar(&o.Segments, "segments", 1_000_000, "segments in the deep store, two copies of each")
	fs.IntVar(&o.Tables, "tables", 1000, "tables")
	fs.IntVar(&o.Servers, "servers", 500, "simulated servers")
	fs.IntVar(&o.Columns, "columns", 20, "columns with statistics")
	fs.IntVar(&o.Changes, "changes", 200, "changes that are timed")
	fs.StringVar(&o.Beside, "beside", "", "command that runs while the cluster stands, with its console in UI_URL and UI_PASSWORD")
	fs.IntVar(&o.Port, "port", 19600, "first of thirty ports")
	return cmd
}

func benchScale() *cobra.Command {
	var o bench.ScaleOptions
	cmd := &cobra.Command{
		Use: "scale", Short: "What more servers bring, each with a part of a core (needs root, for control groups)", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Scale(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.Rows, "rows", 4_000_000, "records of the stream")
	f.IntSliceVar(&o.Servers, "servers", []int{1, 2, 4}, "sizes of the cluster")
	f.Float64Var(&o.Cores, "cores", 0.25, "cores of each server")
	f.DurationVar(&o.Length, "length", 10*time.Second, "time of each measurement of queries")
	f.IntSliceVar(&o.State, "state", []int{0, 1}, "gigabytes that the cluster holds when a server joins; 10 take some minutes and 30 GB of disk")
	f.IntVar(&o.Rate, "rate", 20_000, "records a second while a server joins")
	f.StringVar(&o.Docs, "docs", "", "Markdown file whose section of this benchmark is replaced")
	return cmd
}
