package admincmd

import (
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
)

// AddControllerCommands adds the subcommands of `alluvium controller` that call a running cluster:
// export, and those that list and change the Raft membership.
func AddControllerCommands(parent *cobra.Command) {
	parent.AddCommand(newStateExport())
	c := &rest.Client{}
	change := func(use, short string, args int, method string, path func(args []string) string) *cobra.Command {
		cmd := &cobra.Command{Use: use, Short: short, Args: cobra.ExactArgs(args), RunE: func(cmd *cobra.Command, args []string) error {
			return printControllers(cmd, c, method, path(args))
		}}
		cli.AddClientFlags(cmd, c)
		parent.AddCommand(cmd)
		return cli.WithOutput(cmd)
	}
	change("list", "List controllers and their Raft state", 0, "GET", func([]string) string { return "" })
	change("add ID", "Add a controller as a voting member (start it with --join first)", 1,
		"POST", func(a []string) string { return "/" + url.PathEscape(a[0]) })
	remove := change("remove ID", "Remove a controller from the cluster", 1, "DELETE", func(a []string) string { return "/" + url.PathEscape(a[0]) })
	cli.Destructive("remove controller $1 from the cluster", remove)
	replace := change("replace OLD NEW", "Replace a controller with one that was started with --join", 2, "POST", func(a []string) string {
		return "/" + url.PathEscape(a[1]) + "?replaces=" + url.QueryEscape(a[0])
	})
	cli.Destructive("remove controller $1 from the cluster and add $2", replace)
}

func printControllers(cmd *cobra.Command, c *rest.Client, method, path string) error {
	var res rest.ControllerList
	if err := c.Do(cmd.Context(), method, "/v1/controllers"+path, nil, &res); err != nil {
		return err
	}
	if res.Status != "" {
		fmt.Fprintln(cli.NoteWriter(cmd), res.Status)
	}
	l := cli.NewListing("id", "state", "alive", "index", "raft_address", "version")
	for _, x := range res.Controllers {
		l.Add(x.ID, x.State, x.Alive, x.Index, x.Raft, x.Build)
	}
	if err := l.Print(cmd); err != nil {
		return err
	}
	for _, s := range res.Warnings {
		fmt.Fprintln(cli.NoteWriter(cmd), "warning:", s)
	}
	return nil
}

func newStateExport() *cobra.Command {
	c := &rest.Client{}
	var secrets bool
	cmd := &cobra.Command{
		Use: "export", Short: "Export the cluster state as JSON Lines", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return c.Download(cmd.Context(), "POST", fmt.Sprintf("/v1/state/export?secrets=%v", secrets), cmd.OutOrStdout())
		},
	}
	cli.AddClientFlags(cmd, c)
	cmd.Flags().BoolVar(&secrets, "secrets", false, "include stream credentials and password verifiers")
	return cmd
}
