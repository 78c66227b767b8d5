package admincmd

import (
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
)

func newTenant() *cobra.Command {
	c := &rest.Client{}
	cmd := &cobra.Command{Use: "tenant", Short: "List and rebalance tenants"}
	cli.AddClientFlags(cmd, c)
	var wait bool
	rebalance := &cobra.Command{
		Use: "rebalance TENANT", Short: "Rebalance all tables of a tenant", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var res struct {
				JobID string `json:"jobId"`
			}
			if err := c.Do(cmd.Context(), "POST", "/tenants/"+url.PathEscape(args[0])+"/rebalance", nil, &res); err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), res.JobID)
			if !wait {
				return nil
			}
			return cli.WaitForJob(cmd, c, res.JobID)
		},
	}
	rebalance.Flags().BoolVar(&wait, "wait", false, "wait for the job to finish")
	cmd.AddCommand(rebalance, cli.WithOutput(&cobra.Command{
		Use: "list", Short: "List tenants", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := c.Overview(cmd.Context())
			if err != nil {
				return err
			}
			l := cli.NewListing("name", "brokers", "servers")
			for _, t := range res.Tenants {
				l.Add(t.Name, t.Brokers, t.Servers)
			}
			return l.Print(cmd)
		},
	}))
	return cmd
}
