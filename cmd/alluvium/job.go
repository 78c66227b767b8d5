package main

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"
)

// Job is a long-running operation of the controller. Created and Finished are in Unix milliseconds,
// and Finished is 0 until the job ends. The format of Progress depends on Kind.
type job struct {
	ID       string          `json:"id"`
	Kind     string          `json:"kind"`
	Subject  string          `json:"subject"`
	Status   string          `json:"status"`
	Owner    string          `json:"owner"`
	Done     uint64          `json:"done"`
	Total    uint64          `json:"total"`
	Error    string          `json:"error"`
	Created  int64           `json:"createdMillis"`
	Finished int64           `json:"finishedMillis"`
	Progress json.RawMessage `json:"progress"`
}

var jobColumns = []string{"id", "kind", "target", "status", "done", "total", "created", "error"}

// jobRow returns the job's values for jobColumns.
func jobRow(j *job) []any {
	return []any{j.ID, j.Kind, j.Subject, j.Status, j.Done, j.Total, time.UnixMilli(j.Created).UTC(), j.Error}
}

// JobSummary describes a job in one line.
func JobSummary(j *job) string {
	s := fmt.Sprintf("job %s (%s): %s, %d of %d done, created %s", j.ID, j.Subject, j.Status, j.Done, j.Total, time.UnixMilli(j.Created).Format(time.DateTime))
	if j.Error != "" {
		s += ", error: " + j.Error
	}
	return s
}

func newJob() *cobra.Command {
	c := &client{}
	cmd := &cobra.Command{Use: "job", Short: "List, inspect, pause, resume and cancel background jobs"}
	addClientFlags(cmd, c)
	var table, kind string
	list := &cobra.Command{
		Use: "list", Short: "List jobs, newest first", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			jobs, err := c.Jobs(cmd.Context(), table, kind)
			if err != nil {
				return err
			}
			l := newListing(jobColumns...)
			for i := range jobs {
				l.add(jobRow(&jobs[i])...)
			}
			return l.print(cmd)
		},
	}
	list.Flags().StringVar(&table, "table", "", "list only jobs for this table")
	list.Flags().StringVar(&kind, "kind", "", "list only jobs of this kind, such as rebalance")
	cmd.AddCommand(withOutput(list),
		jobCommand(c, "show JOB", "Show a job and its progress", "GET", ""),
		jobCommand(c, "pause JOB", "Pause a job after its current step", "POST", "/pause"),
		jobCommand(c, "resume JOB", "Resume a paused job", "POST", "/resume"),
		jobCommand(c, "cancel JOB", "Cancel a job", "POST", "/cancel"))
	return cmd
}

func jobCommand(c *client, use, short, method, verb string) *cobra.Command {
	return withOutput(&cobra.Command{
		Use: use, Short: short, Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var j job
			if err := c.do(cmd.Context(), method, "/v1/jobs/"+url.PathEscape(args[0])+verb, nil, &j); err != nil {
				return err
			}
			l := newListing(slices.Concat(jobColumns, []string{"progress"})...)
			l.add(append(jobRow(&j), j.Progress)...)
			return l.print(cmd)
		},
	})
}
