package main

import (
	"context"
	"fmt"
	"io"
	"regexp"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/bench/adhoc"
)

func benchFamilies() *cobra.Command {
	var o adhoc.Options
	cmd := adhocCommand("families", "Run the workload families or TPC-DS with default tables and new constants", &o, 1, adhoc.Families)
	cmd.Flags().IntVar(&o.Runs, "runs", 3, "runs of each query with new constants")
	cmd.Flags().StringVar(&o.Maker, "maker", ".tools/tpcds/bin/python", "Python interpreter that generates the data for --family tpcds")
	return cmd
}

func benchFuzz() *cobra.Command {
	var o adhoc.Options
	cmd := adhocCommand("fuzz", "Run random analytical queries and rank them by CPU time relative to DuckDB", &o, 0.5, adhoc.Fuzz)
	cmd.Flags().IntVar(&o.Queries, "queries", 420, "number of queries, divided among the families")
	cmd.Flags().IntVar(&o.Top, "top", 40, "number of slow queries to print")
	return cmd
}

func adhocCommand(use, short string, o *adhoc.Options, scale float64, run func(context.Context, io.Writer, adhoc.Options) error) *cobra.Command {
	var match string
	cmd := &cobra.Command{
		Use: use, Short: short, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if o.Match, err = regexp.Compile(match); err != nil {
				return fmt.Errorf("--match: %w", err)
			}
			return run(cmd.Context(), cmd.OutOrStdout(), *o)
		},
	}
	f := cmd.Flags()
	addPeerFlags(f, &o.Options)
	f.Float64Var(&o.Scale, "sf", scale, "scale factor; 1 is 2 to 6 million rows per family")
	f.StringSliceVar(&o.Families, "family", nil, "families to run (default: product, ticks, metrics, h2o, logs, orders, social)")
	f.StringVar(&match, "match", "", "regular expression that selects queries by name")
	f.Uint64Var(&o.Seed, "seed", 1, "seed of the constants and random queries")
	f.StringVar(&o.JSON, "json", "", "file to write all measurements and queries to")
	return cmd
}
