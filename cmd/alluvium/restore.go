package main

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/controller"
	"github.com/alluviumdb/alluvium/internal/node"
	"github.com/alluviumdb/alluvium/internal/settings"
)

// foundFlags are the flags of commands that make a cluster from the state of
// another one.
func foundFlags(cmd *cobra.Command, cfg *node.Config, dry *bool) {
	fs := cmd.Flags()
	fs.StringVar(&cfg.DataDir, "data-dir", "data", "empty data folder of the new cluster's first controller, or standalone")
	fs.StringVar(&cfg.DeepStore, "deep-store", "", "file:///dir or s3://bucket/prefix of the old cluster")
	fs.StringVar(&cfg.S3Endpoint, "s3-endpoint", "", "S3 endpoint other than AWS's")
	keyFlags(cmd, &cfg.Encryption)
	acceptClearFlag(cmd, &cfg.Encryption)
	fs.BoolVar(dry, "dry-run", false, "only say what there is")
}

func newRestore() *cobra.Command {
	var cfg node.Config
	var cluster string
	var dry bool
	cmd := &cobra.Command{
		Use: "restore --deep-store URI", Short: "Make a new cluster from what the deep store has of a lost one", Args: cobra.NoArgs,
		Long: `Make a new cluster from what the deep store has of a lost one.

The controllers keep the cluster's state in the deep store, at most seconds old. This writes it into an empty data
folder; a controller or standalone that is started with that folder, the same --deep-store and the same cluster secret
leads the new cluster. Its servers load the segments from the deep store and read from the streams what is behind them,
from where the segments end: no row is lost that a stream still has, and none comes twice.

The old cluster must be gone for good: both would change the same objects.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			f, err := node.Restore(cmd.Context(), cfg, cluster, dry)
			if err != nil {
				return err
			}
			printFounding(cmd.OutOrStdout(), f, cfg.DataDir, dry)
			return nil
		},
	}
	foundFlags(cmd, &cfg, &dry)
	settings.SecretVar(cmd.Flags(), &cfg.Secret, "cluster-secret", "the old cluster's secret, which opens the secrets of its streams")
	cmd.Flags().StringVar(&cluster, "cluster", "", "id of the lost cluster, where the deep store has several")
	return cmd
}

func newImport() *cobra.Command {
	var cfg node.Config
	var dry bool
	cmd := &cobra.Command{
		Use: "import FILE", Short: "Create a new cluster from the exported state of another cluster", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			in, err := os.Open(args[0])
			if err != nil {
				return err
			}
			defer in.Close()
			f, err := node.Import(cmd.Context(), cfg, in, dry)
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			printFounding(cmd.OutOrStdout(), f, cfg.DataDir, dry)
			return nil
		},
	}
	foundFlags(cmd, &cfg, &dry)
	return cmd
}

func newExport() *cobra.Command {
	c := &client{}
	var secrets bool
	cmd := &cobra.Command{
		Use: "export", Short: "Export the cluster state as JSON Lines", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return c.download(cmd.Context(), "POST", fmt.Sprintf("/v1/state/export?secrets=%v", secrets), cmd.OutOrStdout())
		},
	}
	addClientFlags(cmd, c)
	cmd.Flags().BoolVar(&secrets, "secrets", false, "include stream credentials and password verifiers")
	return cmd
}

func printFounding(out io.Writer, f *controller.Founding, dir string, dry bool) {
	fmt.Fprintf(out, "State of cluster %s as of entry %d of its log.\n", f.From, f.Index)
	for _, t := range f.Tables {
		fmt.Fprintf(out, "%s: %d segments with %s rows in the deep store\n", t.Name, t.Segments, grouped(int64(t.Rows)))
		if len(t.Gone) > 0 {
			fmt.Fprintf(out, "  %d segments are not there any more and are left out: %s\n", len(t.Gone), strings.Join(t.Gone[:min(len(t.Gone), 5)], ", "))
		}
		for _, o := range t.Owed {
			again := ""
			if o.Segments > 0 {
				again = fmt.Sprintf(", among it %s rows of %d ended segments", grouped(int64(o.Rows)), o.Segments)
			}
			fmt.Fprintf(out, "  partition %d: the stream owes all from offset %s on%s\n", o.Partition, o.From, again)
		}
		if t.Sealed {
			fmt.Fprintln(out, "  the secrets of its stream need the old cluster secret, or are to be set again in the table's config")
		}
	}
	if len(f.Users) > 0 {
		fmt.Fprintf(out, "These users need a new password: %s\n", strings.Join(f.Users, ", "))
		fmt.Fprintln(out, "  if no administrator is left, start the first controller with --admin-password-file: that is the password of admin")
	}
	if !dry {
		fmt.Fprintf(out, "%s holds the new cluster %s: start its first controller, or a standalone, with it.\n", dir, f.Cluster)
	}
}
