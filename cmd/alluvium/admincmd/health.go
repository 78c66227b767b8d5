package admincmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/internal/retry"
)

// localRoles are the default HTTP addresses of a controller, a broker, a server and a minion.
var localRoles = []string{"http://127.0.0.1:9000", "http://127.0.0.1:8099", "http://127.0.0.1:8097", "http://127.0.0.1:9514"}

func newHealth() *cobra.Command {
	var live bool
	var wait time.Duration
	creds := &rest.Credentials{}
	cmd := &cobra.Command{
		Use:   "health [URL…]",
		Short: "Check whether nodes are ready",
		Long: `Check whether the nodes at the given addresses (URLs or host:port) are ready. The command exits
with status 0 if they all are, and prints the reason otherwise. Container images use it as their
health check.

Without arguments, it checks the default ports on this machine. At least one node must be listening.`,
		RunE: func(cmd *cobra.Command, urls []string) error {
			path := "/health/readiness"
			if live {
				path = "/health/liveness"
			}
			for i := range urls {
				urls[i] = rest.NodeURL(urls[i], creds)
			}
			optional := len(urls) == 0
			if optional {
				urls = localRoles
			}
			for end := time.Now().Add(wait); ; {
				err := probe(cmd.Context(), &http.Client{Transport: creds}, urls, path, optional)
				if err == nil || time.Now().After(end) || retry.Wait(cmd.Context(), 250*time.Millisecond) != nil {
					return err
				}
			}
		},
	}
	cli.AddCAFlag(creds, cmd.Flags())
	cmd.Flags().BoolVar(&live, "live", false, "check liveness instead of readiness")
	cmd.Flags().DurationVar(&wait, "wait", 0, "how long to keep retrying a failed check")
	return cmd
}

// probe checks the health endpoint at path on each node. If optional is true, nodes that are not
// listening are ignored, provided that at least one is.
func probe(ctx context.Context, c *http.Client, urls []string, path string, optional bool) error {
	absent := 0
	for _, url := range urls {
		err := rest.CheckHealth(ctx, c, strings.TrimSuffix(url, "/")+path)
		if optional && errors.Is(err, syscall.ECONNREFUSED) {
			absent++
		} else if err != nil {
			return fmt.Errorf("%s: %w", url, err)
		}
	}
	if absent == len(urls) {
		return fmt.Errorf("no node is listening at %s", strings.Join(urls, ", "))
	}
	return nil
}
