package admincmd

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
)

func newToken() *cobra.Command {
	c := &rest.Client{}
	var life time.Duration
	var subject, dashboard string
	var roles, attributes, filters, endpoints []string
	cmd := &cobra.Command{
		Use: "token", Short: "Create a short-lived access token or an embeddable dashboard URL", Args: cobra.NoArgs,
		Long: `Create a short-lived access token for a service, or the URL of a dashboard to embed.

By default, the token has your privileges. With --filter, it is read-only and sees only the matching
rows of the filtered tables. Administrators can give the token specific roles and attributes instead
of their own privileges.`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if life < time.Second {
				return fmt.Errorf("--for must be at least 1s, not %s", life)
			}
			doc := map[string]any{"seconds": int64(life.Seconds()), "subject": subject, "roles": roles, "dashboard": dashboard}
			if doc["attributes"], err = parsePairs("attribute", attributes); err != nil {
				return err
			}
			if doc["filters"], err = parsePairs("filter", filters); err != nil {
				return err
			}
			if len(endpoints) > 0 {
				if doc["endpoints"], err = parseEndpoints(endpoints); err != nil {
					return err
				}
			}
			var made struct{ Token, Path string }
			if err := c.Call(cmd.Context(), http.MethodPost, "/v1/tokens", doc, &made); err != nil {
				return err
			}
			if made.Path != "" {
				made.Token = rest.NodeURL(c.Address, c.Credentials) + made.Path
			}
			fmt.Fprintln(cmd.OutOrStdout(), made.Token)
			return nil
		},
	}
	cli.AddClientFlags(cmd, c)
	f := cmd.Flags()
	f.DurationVar(&life, "for", 15*time.Minute, "how long the token is valid, at most 24h")
	f.StringVar(&subject, "subject", "", "user name to assign to the token along with --role (default: a random name)")
	f.StringSliceVar(&roles, "role", nil, "roles to assign to the token")
	f.StringArrayVar(&attributes, "attribute", nil, "user attribute for row-level security policies, as name=value (repeatable)")
	f.StringArrayVar(&filters, "filter", nil, "row filter, as table=predicate (repeatable)")
	f.StringVar(&dashboard, "dashboard", "", "restrict the token to viewing this dashboard, and print the dashboard's URL")
	f.StringArrayVar(&endpoints, "endpoint", nil, "restrict the token to this endpoint; name?parameter=value also fixes a parameter (repeatable)")
	return cmd
}

// parseEndpoints returns the fixed parameters of each endpoint in the arguments of --endpoint.
func parseEndpoints(given []string) (map[string]url.Values, error) {
	out := map[string]url.Values{}
	for _, endpoint := range given {
		name, query, _ := strings.Cut(endpoint, "?")
		fixed, err := url.ParseQuery(query)
		if err != nil || out[name] != nil {
			return nil, fmt.Errorf("--endpoint: %q must be a name with an optional query string, and each name may appear only once", endpoint)
		}
		out[name] = fixed
	}
	return out, nil
}

// parsePairs parses the name=value arguments of a repeatable flag.
func parsePairs(flag string, given []string) (map[string]string, error) {
	out := map[string]string{}
	for _, pair := range given {
		name, value, ok := strings.Cut(pair, "=")
		if _, twice := out[name]; !ok || twice {
			return nil, fmt.Errorf("--%s: %q must have the form name=value, and each name may appear only once", flag, pair)
		}
		out[name] = value
	}
	return out, nil
}
