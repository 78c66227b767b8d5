package admincmd

import (
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/internal/plural"
)

func newRebalance() *cobra.Command {
	c := &rest.Client{}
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
			if cli.WantsJSON(cmd) {
				return cli.ErrJSONNeedsDryRun
			}
			var res struct {
				JobID    string   `json:"jobId"`
				Status   string   `json:"description"`
				Warnings []string `json:"warnings"`
			}
			if err := c.Do(cmd.Context(), "POST", "/tables/"+url.PathEscape(args[0])+"/rebalance?"+q.Encode(), nil, &res); err != nil {
				return err
			}
			rest.Change{Status: res.JobID + ": " + res.Status, Warnings: res.Warnings}.Print(cmd.OutOrStdout())
			if !wait {
				return nil
			}
			return cli.WaitForJob(cmd, c, res.JobID)
		},
	}
	cli.AddClientFlags(cmd, c)
	cmd.Flags().BoolVar(&dry, "dry-run", false, "show the planned moves without making them")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the job to finish")
	cmd.Flags().BoolVar(&keep, "keep-consuming", false, "do not move consuming segments")
	return cli.WithOutput(cmd)
}

func printPreview(cmd *cobra.Command, c *rest.Client, table string, q url.Values) error {
	var p rest.Preview
	if err := c.Do(cmd.Context(), "GET", "/v1/tables/"+url.PathEscape(table)+"/rebalance?"+q.Encode(), nil, &p); err != nil {
		return err
	}
	fmt.Fprintf(cli.NoteWriter(cmd), "%s would move, %s\n", plural.Count(len(p.Moves), "segment"), cli.FormatBytes(p.Bytes))
	l := cli.NewListing("server", "pool", "segments_before", "segments_after", "incoming_segments", "incoming_size")
	for _, s := range p.Servers {
		l.Add(s.ID, s.Pool, s.Before, s.After, s.Receives, cli.ByteCount(s.Bytes))
	}
	if err := l.Print(cmd); err != nil {
		return err
	}
	for _, check := range p.Checks {
		if !check.OK {
			fmt.Fprintln(cli.NoteWriter(cmd), "note:", check.Message)
		}
	}
	return nil
}
