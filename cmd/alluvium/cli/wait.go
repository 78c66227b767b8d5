package cli

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/internal/retry"
)

// JobSummary describes a job in one line.
func JobSummary(j *rest.JobInfo) string {
	s := fmt.Sprintf("job %s (%s): %s, %d of %d done, created %s", j.ID, j.Subject, j.Status, j.Done, j.Total, time.UnixMilli(j.Created).Format(time.DateTime))
	if j.Error != "" {
		s += ", error: " + j.Error
	}
	return s
}

// WaitForJob prints the progress of a job until it ends. It returns an error unless the job
// succeeded.
func WaitForJob(cmd *cobra.Command, c *rest.Client, id string) error {
	last := ""
	for {
		var j rest.JobInfo
		if err := DoWithRetry(cmd, c, "GET", "/v1/jobs/"+url.PathEscape(id), &j); err != nil {
			return err
		}
		if line := fmt.Sprintf("%s: %d of %d", strings.ToLower(j.Status), j.Done, j.Total); line != last {
			fmt.Fprintln(cmd.OutOrStdout(), line)
			last = line
		}
		if j.Finished > 0 {
			if j.Status != "DONE" {
				return fmt.Errorf("job %s ended with status %s: %s", id, j.Status, j.Error)
			}
			return nil
		}
		if err := retry.Wait(cmd.Context(), time.Second); err != nil {
			return err
		}
	}
}

// maxOutage is how long a waiting command tolerates unavailable controllers, for example during a
// restart or a leader election.
const maxOutage = 5 * time.Minute

// DoWithRetry sends an idempotent request without a body. It prints transient errors and retries
// every second for up to 5 minutes.
func DoWithRetry(cmd *cobra.Command, c *rest.Client, method, path string, out any) error {
	for began := time.Now(); ; {
		err := c.Do(cmd.Context(), method, path, nil, out)
		if err == nil || !rest.IsTransient(err) || time.Since(began) > maxOutage {
			return err
		}
		fmt.Fprintln(cmd.ErrOrStderr(), "retrying:", err)
		if retry.Wait(cmd.Context(), time.Second) != nil {
			return err
		}
	}
}

// Drain starts a job that moves all segments off a server and, if wait is true, waits for it.
func Drain(cmd *cobra.Command, c *rest.Client, instance string, wait bool) error {
	var j rest.JobInfo
	path := "/v1/instances/" + url.PathEscape(instance) + "/drain"
	if !wait {
		err := c.Do(cmd.Context(), "POST", path, nil, &j)
		if err == nil {
			fmt.Fprintln(cmd.OutOrStdout(), JobSummary(&j))
		}
		return err
	}
	if err := DoWithRetry(cmd, c, "POST", path, &j); err != nil {
		return err
	}
	fmt.Fprintln(cmd.OutOrStdout(), JobSummary(&j))
	return WaitForJob(cmd, c, j.ID)
}
