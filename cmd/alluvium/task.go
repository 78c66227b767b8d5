package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// Subtask is a unit of work of a background task. Replaces names its input segments. State may be
// nil.
type Subtask struct {
	Replaces []string `json:"replaces"`
	Rows     uint64   `json:"rows"`
	Bytes    uint64   `json:"bytes"`
	Note     string   `json:"note"`
	State    *struct {
		Status   string          `json:"status"`
		Attempts int             `json:"attempts"`
		Worker   string          `json:"worker"`
		Error    string          `json:"error"`
		Result   json.RawMessage `json:"result"`
	} `json:"state"`
}

type Task struct {
	Job      *job      `json:"job"`
	Subtasks []Subtask `json:"pieces"`
}

func newTask() *cobra.Command {
	c := &client{}
	cmd := &cobra.Command{Use: "task", Short: "Start and inspect background tasks"}
	addClientFlags(cmd, c)
	cmd.AddCommand(taskRun(c), withOutput(taskShow(c)))
	return cmd
}

func taskRun(c *client) *cobra.Command {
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
			fmt.Fprintln(cmd.OutOrStdout(), JobSummary(res.Job))
			if !wait {
				return nil
			}
			if err := waitForJob(cmd, c, res.Job.ID); err != nil {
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

func taskShow(c *client) *cobra.Command {
	return &cobra.Command{
		Use: "show JOB", Short: "List the subtasks of a task", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return showTask(cmd, c, args[0]) },
	}
}

func showTask(cmd *cobra.Command, c *client, id string) error {
	res, err := c.Task(cmd.Context(), id)
	if err != nil {
		return err
	}
	return printSubtasks(cmd, res.Subtasks)
}

func printSubtasks(cmd *cobra.Command, pieces []Subtask) error {
	if len(pieces) == 0 && !wantsJSON(cmd) {
		_, err := fmt.Fprintln(cmd.OutOrStdout(), "nothing to do")
		return err
	}
	l := newListing("subtask", "segments", "rows", "size", "status", "worker", "details")
	for i, p := range pieces {
		status, worker, details := "", "", p.Note
		if s := p.State; s != nil {
			status, worker, details = s.Status, s.Worker, strings.TrimSpace(p.Note+" "+s.Error+" "+string(s.Result))
		}
		l.add(i, len(p.Replaces), rowCount(p.Rows), byteCount(p.Bytes), status, worker, details)
	}
	return l.print(cmd)
}

func tablePurge(c *client) *cobra.Command {
	var where string
	var dry, wait bool
	cmd := &cobra.Command{
		Use: "purge TABLE --where PREDICATE", Short: "Permanently remove matching rows from all of a table's files", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if where == "" {
				return errors.New("--where must not be empty")
			}
			if wantsJSON(cmd) && !dry {
				return errJSONNeedsDryRun
			}
			res, err := c.Purge(cmd.Context(), args[0], where, dry)
			if err != nil {
				return err
			}
			if len(res.HeldBy) > 0 {
				fmt.Fprintf(noteWriter(cmd), "warning: the rows remain in %s\n"+
					"Also purge each listed table and delete each listed backup. For a cluster that no longer exists, delete state/CLUSTER_ID/ in the deep store.\n", strings.Join(res.HeldBy, ", "))
			}
			if res.Job == nil {
				l := newListing("segment", "rows")
				for _, name := range slices.Sorted(maps.Keys(res.Segments)) {
					l.add(name, rowCount(res.Segments[name]))
				}
				if err := l.print(cmd); err != nil {
					return err
				}
				fmt.Fprintf(noteWriter(cmd), "%s rows in %d segments would be purged\n", FormatCount(int64(res.Rows)), len(res.Segments))
				return nil
			}
			fmt.Fprintln(cmd.OutOrStdout(), JobSummary(res.Job))
			if !wait {
				return nil
			}
			return waitForJob(cmd, c, res.Job.ID)
		},
	}
	cmd.Flags().StringVar(&where, "where", "", "SQL predicate that selects the rows to purge")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "count the matching rows without purging them")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until all files that contained the rows are deleted")
	cmd.MarkFlagRequired("where")
	return withOutput(destructive("permanently remove the matching rows from table $1", cmd))
}
