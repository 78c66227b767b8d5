package main

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

func newRebalance() *cobra.Command {
	c := &client{}
	var dry, wait, keep bool
	cmd := &cobra.Command{
		Use:   "rebalance TABLE",
		Short: "Redistribute a table's segments evenly across its servers",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			q := url.Values{"includeConsuming": {fmt.Sprint(!keep)}}
			if dry {
				return printPreview(cmd, c, args[0], q)
			}
			if wantsJSON(cmd) {
				return errJSONNeedsDryRun
			}
			var res struct {
				JobID    string   `json:"jobId"`
				Status   string   `json:"description"`
				Warnings []string `json:"warnings"`
			}
			if err := c.do(cmd.Context(), "POST", "/tables/"+url.PathEscape(args[0])+"/rebalance?"+q.Encode(), nil, &res); err != nil {
				return err
			}
			Status{Status: res.JobID + ": " + res.Status, Warnings: res.Warnings}.print(cmd.OutOrStdout())
			if !wait {
				return nil
			}
			return waitForJob(cmd, c, res.JobID)
		},
	}
	addClientFlags(cmd, c)
	cmd.Flags().BoolVar(&dry, "dry-run", false, "show the planned moves without making them")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the job to finish")
	cmd.Flags().BoolVar(&keep, "keep-consuming", false, "do not move consuming segments")
	return withOutput(cmd)
}

func printPreview(cmd *cobra.Command, c *client, table string, q url.Values) error {
	var p struct {
		Moves []struct {
			Segment string `json:"segment"`
		} `json:"moves"`
		Bytes   int64 `json:"bytes"`
		Servers []struct {
			ID       string `json:"id"`
			Pool     string `json:"pool"`
			Before   int    `json:"segmentsBefore"`
			After    int    `json:"segmentsAfter"`
			Receives int    `json:"segmentsToReceive"`
			Bytes    int64  `json:"bytesToReceive"`
		} `json:"servers"`
		Checks []struct {
			OK      bool   `json:"ok"`
			Message string `json:"message"`
		} `json:"checks"`
	}
	if err := c.do(cmd.Context(), "GET", "/v1/tables/"+url.PathEscape(table)+"/rebalance?"+q.Encode(), nil, &p); err != nil {
		return err
	}
	fmt.Fprintf(noteWriter(cmd), "%d segments would move, %s\n", len(p.Moves), FormatBytes(p.Bytes))
	l := newListing("server", "pool", "segments_before", "segments_after", "incoming_segments", "incoming_size")
	for _, s := range p.Servers {
		l.add(s.ID, s.Pool, s.Before, s.After, s.Receives, byteCount(s.Bytes))
	}
	if err := l.print(cmd); err != nil {
		return err
	}
	for _, check := range p.Checks {
		if !check.OK {
			fmt.Fprintln(noteWriter(cmd), "note:", check.Message)
		}
	}
	return nil
}

// WaitForJob prints the progress of a job until it ends. It returns an error unless the job
// succeeded.
func waitForJob(cmd *cobra.Command, c *client, id string) error {
	last := ""
	for {
		var j job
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
		if err := Sleep(cmd.Context(), time.Second); err != nil {
			return err
		}
	}
}

// maxOutage is how long a waiting command tolerates unavailable controllers, for example during a
// restart or a leader election.
const maxOutage = 5 * time.Minute

// DoWithRetry sends an idempotent request without a body. It prints transient errors and retries
// every second for up to 5 minutes.
func DoWithRetry(cmd *cobra.Command, c *client, method, path string, out any) error {
	for began := time.Now(); ; {
		err := c.do(cmd.Context(), method, path, nil, out)
		if err == nil || !IsTransient(err) || time.Since(began) > maxOutage {
			return err
		}
		fmt.Fprintln(cmd.ErrOrStderr(), "retrying:", err)
		if Sleep(cmd.Context(), time.Second) != nil {
			return err
		}
	}
}

func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func newInstance() *cobra.Command {
	c := &client{}
	cmd := &cobra.Command{Use: "instance", Short: "List, tag, drain and remove instances"}
	addClientFlags(cmd, c)
	cmd.AddCommand(withOutput(instanceList(c)), instanceDrain(c),
		instanceCommand(c, "undrain INSTANCE", "Return a drained server to service", "DELETE", "/v1/instances/%s/drain", cobra.ExactArgs(1)),
		destructive("unregister instance $1",
			instanceCommand(c, "remove INSTANCE", "Unregister an instance that holds no segments", "DELETE", "/instances/%s", cobra.ExactArgs(1))),
		instanceCommand(c, "tag INSTANCE [TAG…]", "Replace the tags of an instance, or clear them if none are given", "PUT", "/instances/%s/updateTags?tags=%s", cobra.MinimumNArgs(1)))
	return cmd
}

func instanceList(c *client) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List instances", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := c.Overview(cmd.Context())
			if err != nil {
				return err
			}
			l := newListing("id", "alive", "tags", "version")
			for _, in := range slices.Concat(res.Controllers, res.Brokers, res.Servers, res.Minions) {
				l.add(in.ID, in.Alive, in.Tags, in.Build)
			}
			return l.print(cmd)
		},
	}
}

func instanceDrain(c *client) *cobra.Command {
	var wait bool
	cmd := &cobra.Command{
		Use: "drain INSTANCE", Short: "Move all segments off a server and stop assigning new ones to it", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return drain(cmd, c, args[0], wait)
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the server holds no segments")
	return cmd
}

// Drain starts a job that moves all segments off a server and, if wait is true, waits for it.
func drain(cmd *cobra.Command, c *client, instance string, wait bool) error {
	var j job
	path := "/v1/instances/" + url.PathEscape(instance) + "/drain"
	if !wait {
		err := c.do(cmd.Context(), "POST", path, nil, &j)
		if err == nil {
			fmt.Fprintln(cmd.OutOrStdout(), JobSummary(&j))
		}
		return err
	}
	if err := DoWithRetry(cmd, c, "POST", path, &j); err != nil {
		return err
	}
	fmt.Fprintln(cmd.OutOrStdout(), JobSummary(&j))
	return waitForJob(cmd, c, j.ID)
}

// instanceCommand returns a command that calls one endpoint. path is a format with %s for the
// instance and, optionally, a second %s for the tags.
func instanceCommand(c *client, use, short, method, path string, check cobra.PositionalArgs) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Args: check,
		RunE: func(cmd *cobra.Command, args []string) error {
			parts := []any{url.PathEscape(args[0])}
			if strings.Count(path, "%s") > 1 {
				parts = append(parts, url.QueryEscape(strings.Join(args[1:], ",")))
			}
			return sendAndPrint(cmd, c, method, fmt.Sprintf(path, parts...), nil)
		},
	}
}

func newTenant() *cobra.Command {
	c := &client{}
	cmd := &cobra.Command{Use: "tenant", Short: "List and rebalance tenants"}
	addClientFlags(cmd, c)
	var wait bool
	rebalance := &cobra.Command{
		Use: "rebalance TENANT", Short: "Rebalance all tables of a tenant", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var res struct {
				JobID string `json:"jobId"`
			}
			if err := c.do(cmd.Context(), "POST", "/tenants/"+url.PathEscape(args[0])+"/rebalance", nil, &res); err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), res.JobID)
			if !wait {
				return nil
			}
			return waitForJob(cmd, c, res.JobID)
		},
	}
	rebalance.Flags().BoolVar(&wait, "wait", false, "wait for the job to finish")
	cmd.AddCommand(rebalance, withOutput(&cobra.Command{
		Use: "list", Short: "List tenants", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := c.Overview(cmd.Context())
			if err != nil {
				return err
			}
			l := newListing("name", "brokers", "servers")
			for _, t := range res.Tenants {
				l.add(t.Name, t.Brokers, t.Servers)
			}
			return l.print(cmd)
		},
	}))
	return cmd
}
