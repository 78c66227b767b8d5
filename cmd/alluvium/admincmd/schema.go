package admincmd

import (
	"encoding/json"
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
)

func newSchema() *cobra.Command {
	c := &rest.Client{}
	cmd := &cobra.Command{Use: "schema", Short: "Manage Pinot-style table schemas"}
	cli.AddClientFlags(cmd, c)
	var file string
	create := &cobra.Command{
		Use: "create --file FILE", Short: "Create or update a schema from a Pinot schema file", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return post(cmd, c, "/schemas", file) },
	}
	create.Flags().StringVar(&file, "file", "", "schema file")
	create.MarkFlagRequired("file")
	cmd.AddCommand(create, cli.WithOutput(&cobra.Command{
		Use: "list", Short: "List schemas", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var names []string
			if err := c.Do(cmd.Context(), "GET", "/schemas", nil, &names); err != nil {
				return err
			}
			l := cli.NewListing("name")
			for _, n := range names {
				l.Add(n)
			}
			return l.Print(cmd)
		},
	}), &cobra.Command{
		Use: "describe SCHEMA", Short: "Print a schema", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var raw json.RawMessage
			if err := c.Do(cmd.Context(), "GET", "/schemas/"+url.PathEscape(args[0]), nil, &raw); err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), string(raw))
			return nil
		},
	}, cli.Destructive("permanently delete schema $1", &cobra.Command{
		Use: "delete SCHEMA", Short: "Delete a schema that no table uses", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return sendAndPrint(cmd, c, "DELETE", "/schemas/"+url.PathEscape(args[0]), nil)
		},
	}))
	return cmd
}
