package admincmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
)

func newTask() *cobra.Command {
	c := &rest.Client{}
	cmd := &cobra.Command{Use: "task", Short: "Start and inspect background tasks"}
	cli.AddClientFlags(cmd, c)
	cmd.AddCommand(taskRun(c), cli.WithOutput(taskShow(c)))
	return cmd
}

func taskRun(c *rest.Client) *cobra.Command {
	var table string
	var sets []string
	var dry, wait bool
	cmd := &cobra.Command{
		Use: "run TYPE", Short: "Start a task, such as MergeRollupTask, RefreshSegmentTask or OrphanDeletionTask", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			settings := map[string]string{}
			for _, s := range sets {
				key, value, ok := strings.Cut(s, "=")
				if !ok {
					return fmt.Errorf("--set must have the form key=value, not %q", s)
				}
				settings[key] = value
			}
			res, err := c.RunTask(cmd.Context(), args[0], table, settings, dry)
			if err != nil {
				return err
			}
			if err := printSubtasks(cmd, res.Subtasks); err != nil || res.Job == nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), cli.JobSummary(res.Job))
			if !wait {
				return nil
			}
			if err := cli.WaitForJob(cmd, c, res.Job.ID); err != nil {
				return err
			}
			return showTask(cmd, c, res.Job.ID)
		},
	}
	cmd.Flags().StringVar(&table, "table", "", "table to run the task on")
	cmd.Flags().StringArrayVar(&sets, "set", nil, "task setting as key=value; overrides the table config (repeatable)")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "show the planned subtasks without running them")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the job to finish")
	return cmd
}

func taskShow(c *rest.Client) *cobra.Command {
	return &cobra.Command{
		Use: "show JOB", Short: "List the subtasks of a task", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return showTask(cmd, c, args[0]) },
	}
}

func showTask(cmd *cobra.Command, c *rest.Client, id string) error {
	res, err := c.Task(cmd.Context(), id)
	if err != nil {
		return err
	}
	return printSubtasks(cmd, res.Subtasks)
}

func printSubtasks(cmd *cobra.Command, pieces []rest.Subtask) error {
	if len(pieces) == 0 && !cli.WantsJSON(cmd) {
		_, err := fmt.Fprintln(cmd.OutOrStdout(), "nothing to do")
		return err
	}
	l := cli.NewListing("subtask", "segments", "rows", "size", "status", "worker", "details")
	for i, p := range pieces {
		status, worker, details := "", "", p.Note
		if s := p.State; s != nil {
			status, worker, details = s.Status, s.Worker, strings.TrimSpace(p.Note+" "+s.Error+" "+string(s.Result))
		}
		l.Add(i, len(p.Replaces), cli.RowCount(p.Rows), cli.ByteCount(p.Bytes), status, worker, details)
	}
	return l.Print(cmd)
}
