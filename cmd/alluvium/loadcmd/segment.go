package loadcmd

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/internal/plural"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment/inspect"
)

// NewSegment returns the `segment` command, which works on local files without a cluster.
func NewSegment() *cobra.Command {
	cmd := &cobra.Command{Use: "segment", Short: "Inspect, verify, build and convert segment files"}
	cmd.AddCommand(segmentDump(), segmentVerify(), segmentBench(), segmentBuild(), segmentConvert())
	return cmd
}

func segmentDump() *cobra.Command {
	cmd := &cobra.Command{
		Use: "dump FILE…", Short: "Print the layout, properties and columns of segment files", Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, files []string) error {
			for _, f := range files {
				r, err := inspect.Describe(vfs.OS, f)
				if err != nil {
					return fmt.Errorf("%s: %w", f, err)
				}
				write := r.WriteText
				if cli.WantsJSON(cmd) {
					write = r.WriteJSON
				}
				if err := write(cmd.OutOrStdout()); err != nil {
					return err
				}
			}
			return nil
		},
	}
	return cli.WithOutput(cmd)
}

func segmentVerify() *cobra.Command {
	return &cobra.Command{
		Use: "verify FILE…", Short: "Verify the checksums and structure of segment files", Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, files []string) error {
			bad := 0
			for _, f := range files {
				v, err := inspect.Verify(cmd.Context(), vfs.OS, f)
				if err != nil {
					bad++
					fmt.Fprintf(os.Stderr, "%s: %v\n", f, err)
					continue
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s: ok, %s, %s, %d bytes, crc %08x\n",
					f, plural.Count(v.Docs, "document"), plural.Count(v.Columns, "column"), v.Bytes, v.CRC)
			}
			if bad > 0 {
				return &cli.ExitError{Code: 1}
			}
			return nil
		},
	}
}
