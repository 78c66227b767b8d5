package admincmd

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/internal/plural"
)

func tablePurge(c *rest.Client) *cobra.Command {
	var where string
	var dry, wait bool
	cmd := &cobra.Command{
		Use: "purge TABLE --where PREDICATE", Short: "Permanently remove matching rows from all of a table's files", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if where == "" {
				return errors.New("--where must not be empty")
			}
			if cli.WantsJSON(cmd) && !dry {
				return cli.ErrJSONNeedsDryRun
			}
			res, err := c.Purge(cmd.Context(), args[0], where, dry)
			if err != nil {
				return err
			}
			if len(res.HeldBy) > 0 {
				fmt.Fprintf(cli.NoteWriter(cmd), "warning: the rows remain in %s\n"+
					"Also purge each listed table and delete each listed backup. For a dropped table, run PURGE DROPPED TABLE. "+
					"For a cluster that no longer exists, delete state/CLUSTER_ID/ in the deep store.\n",
					strings.Join(res.HeldBy, ", "))
			}
			if res.Job == nil {
				l := cli.NewListing("segment", "rows")
				for _, name := range slices.Sorted(maps.Keys(res.Segments)) {
					l.Add(name, cli.RowCount(res.Segments[name]))
				}
				if err := l.Print(cmd); err != nil {
					return err
				}
				fmt.Fprintf(cli.NoteWriter(cmd), "%s in %s would be purged\n", cli.CountOf(res.Rows, "row"), plural.Count(len(res.Segments), "segment"))
				return nil
			}
			fmt.Fprintln(cmd.OutOrStdout(), cli.JobSummary(res.Job))
			if !wait {
				return nil
			}
			return cli.WaitForJob(cmd, c, res.Job.ID)
		},
	}
	cmd.Flags().StringVar(&where, "where", "", "SQL predicate that selects the rows to purge")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "count the matching rows without purging them")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until all files that contained the rows are deleted")
	cmd.MarkFlagRequired("where")
	return cli.WithOutput(cli.Destructive("permanently remove the matching rows from table $1", cmd))
}
