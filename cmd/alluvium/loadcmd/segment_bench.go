package loadcmd

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment/inspect"
)

func segmentBench() *cobra.Command {
	opt := inspect.BenchOptions{}
	cmd := &cobra.Command{
		Use: "bench FILE…", Short: "Measure the size and scan speed of columns in segment files", Args: cobra.MinimumNArgs(1),
		Long: `Report the encoding and size of each column in segment files. Also measure how many rows per second
one core can read from each column. Three access patterns are measured: a sequential scan, a sparse
read (1 row in 61) and a range filter.`,
		RunE: func(cmd *cobra.Command, files []string) error {
			for _, f := range files {
				cols, err := inspect.Bench(cmd.Context(), vfs.OS, f, opt)
				if err != nil {
					return fmt.Errorf("%s: %w", f, err)
				}
				if cli.WantsJSON(cmd) {
					err = json.NewEncoder(cmd.OutOrStdout()).Encode(cols)
				} else {
					err = inspect.WriteBench(cmd.OutOrStdout(), cols)
				}
				if err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().StringSliceVar(&opt.Columns, "columns", nil, "columns to measure (default: all)")
	cmd.Flags().DurationVar(&opt.Time, "time", 50*time.Millisecond, "minimum duration of each measurement")
	return cli.WithOutput(cmd)
}
