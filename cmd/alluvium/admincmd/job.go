package admincmd

import (
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
)

var jobColumns = []string{"id", "kind", "target", "status", "done", "total", "created", "error"}

// jobRow returns the job's values for jobColumns.
func jobRow(j *rest.JobInfo) []any {
	return []any{j.ID, j.Kind, j.Subject, j.Status, j.Done, j.Total, time.UnixMilli(j.Created).UTC(), j.Error}
}

func newJob() *cobra.Command {
	c := &rest.Client{}
	cmd := &cobra.Command{Use: "job", Short: "List, inspect, pause, resume and cancel background jobs"}
	cli.AddClientFlags(cmd, c)
	var table, kind string
	list := &cobra.Command{
		Use: "list", Short: "List jobs, newest first", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			jobs, err := c.Jobs(cmd.Context(), table, kind)
			if err != nil {
				return err
			}
			l := cli.NewListing(jobColumns...)
			for i := range jobs {
				l.Add(jobRow(&jobs[i])...)
			}
			return l.Print(cmd)
		},
	}
	list.Flags().StringVar(&table, "table", "", "list only jobs for this table")
	list.Flags().StringVar(&kind, "kind", "", "list only jobs of this kind, such as rebalance")
	cmd.AddCommand(cli.WithOutput(list),
		jobCommand(c, "show JOB", "Show a job and its progress", "GET", ""),
		jobCommand(c, "pause JOB", "Pause a job after its current step", "POST", "/pause"),
		jobCommand(c, "resume JOB", "Resume a paused job", "POST", "/resume"),
		jobCommand(c, "cancel JOB", "Cancel a job", "POST", "/cancel"))
	return cmd
}

func jobCommand(c *rest.Client, use, short, method, verb string) *cobra.Command {
	return cli.WithOutput(&cobra.Command{
		Use: use, Short: short, Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var j rest.JobInfo
			if err := c.Do(cmd.Context(), method, "/v1/jobs/"+url.PathEscape(args[0])+verb, nil, &j); err != nil {
				return err
			}
			l := cli.NewListing(slices.Concat(jobColumns, []string{"progress"})...)
			l.Add(append(jobRow(&j), j.Progress)...)
			return l.Print(cmd)
		},
	})
}
