package admincmd

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
)

func newInstance() *cobra.Command {
	c := &rest.Client{}
	cmd := &cobra.Command{Use: "instance", Short: "List, tag, drain and remove instances"}
	cli.AddClientFlags(cmd, c)
	cmd.AddCommand(cli.WithOutput(instanceList(c)), instanceDrain(c),
		instanceCommand(c, "undrain INSTANCE", "Return a drained server to service", "DELETE", "/v1/instances/%s/drain", cobra.ExactArgs(1)),
		cli.Destructive("unregister instance $1",
			instanceCommand(c, "remove INSTANCE", "Unregister an instance that holds no segments", "DELETE", "/instances/%s", cobra.ExactArgs(1))),
		instanceCommand(c, "tag INSTANCE [TAG…]", "Replace the tags of an instance, or clear them if none are given",
			"PUT", "/instances/%s/updateTags?tags=%s", cobra.MinimumNArgs(1)))
	return cmd
}

func instanceList(c *rest.Client) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List instances", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := c.Overview(cmd.Context())
			if err != nil {
				return err
			}
			l := cli.NewListing("id", "alive", "tags", "version")
			for _, in := range slices.Concat(res.Controllers, res.Brokers, res.Servers, res.Minions) {
				l.Add(in.ID, in.Alive, in.Tags, in.Build)
			}
			return l.Print(cmd)
		},
	}
}

func instanceDrain(c *rest.Client) *cobra.Command {
	var wait bool
	cmd := &cobra.Command{
		Use: "drain INSTANCE", Short: "Move all segments off a server and stop assigning new ones to it", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.Drain(cmd, c, args[0], wait)
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the server holds no segments")
	return cmd
}

// instanceCommand returns a command that calls one endpoint. path is a format with %s for the
// instance and, optionally, a second %s for the tags.
func instanceCommand(c *rest.Client, use, short, method, path string, check cobra.PositionalArgs) *cobra.Command {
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
