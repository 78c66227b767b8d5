package admincmd

import (
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
)

func newSigningKey() *cobra.Command {
	c := &rest.Client{}
	cmd := &cobra.Command{Use: "signing-key", Short: "Manage the keys with which applications sign their own tokens"}
	cli.AddClientFlags(cmd, c)
	cmd.AddCommand(signingKeyCreate(c), cli.WithOutput(signingKeyList(c)), cli.Destructive("revoke signing key $2 of role $1", signingKeyRevoke(c)))
	return cmd
}

func signingKeyCreate(c *rest.Client) *cobra.Command {
	return &cobra.Command{
		Use: "create ROLE NAME", Short: "Create a signing key for a role, and print its secret", Args: cobra.ExactArgs(2),
		Long: `Create a signing key for a role, and print its secret. The secret is not shown again.

Sign JWTs with the algorithm HS256, and set their header "kid" to ROLE:NAME.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			var key struct{ Secret string }
			if err := c.Call(cmd.Context(), http.MethodPost, signingKeyPath(args[0], args[1]), nil, &key); err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), key.Secret)
			return nil
		},
	}
}

func signingKeyList(c *rest.Client) *cobra.Command {
	return &cobra.Command{
		Use: "list ROLE", Short: "List the signing keys of a role", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var keys struct{ Names []string }
			if err := c.Call(cmd.Context(), http.MethodGet, signingKeysPath(args[0]), nil, &keys); err != nil {
				return err
			}
			l := cli.NewListing("name")
			for _, name := range keys.Names {
				l.Add(name)
			}
			return l.Print(cmd)
		},
	}
}

func signingKeyRevoke(c *rest.Client) *cobra.Command {
	return &cobra.Command{
		Use: "revoke ROLE NAME", Short: "Revoke a signing key and all tokens that it signed", Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return sendAndPrint(cmd, c, http.MethodDelete, signingKeyPath(args[0], args[1]), nil)
		},
	}
}

func signingKeysPath(role string) string { return "/v1/roles/" + url.PathEscape(role) + "/signingKeys" }

func signingKeyPath(role, name string) string {
	return signingKeysPath(role) + "/" + url.PathEscape(name)
}
