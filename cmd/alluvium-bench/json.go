package main

import (
	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/bench"
)

func benchJSON() *cobra.Command {
	o := bench.JSONOptions{}
	cmd := &cobra.Command{
		Use: "json", Short: "Compare a jsonb column with declared columns and with ClickHouse's JSON type", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return bench.JSON(cmd.Context(), cmd.OutOrStdout(), o) },
	}
	f := cmd.Flags()
	f.IntVar(&o.Rows, "rows", 5_000_000, "number of documents")
	f.IntVar(&o.Runs, "runs", 9, "number of timed runs per query")
	f.BoolVar(&o.CPU, "cpu", false, "report the CPU time of queries instead of their latency")
	f.StringVar(&o.Python, "python", "python3", "Python interpreter with chdb installed")
	f.StringVar(&o.Peers, "peers", "bench/peers", "directory of the scripts that run the other engines")
	f.StringVar(&o.Scratch, "scratch", "", "directory for the documents and ClickHouse's database (default: the system temporary directory)")
	return cmd
}
