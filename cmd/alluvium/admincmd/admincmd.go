// Package admincmd implements the administration commands, such as table, backup, instance and
// user, and the Kubernetes hooks. They are clients of the HTTP API, except for certs and size,
// which run locally.
package admincmd

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
)

func post(cmd *cobra.Command, c *rest.Client, path, file string) error {
	body, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var res rest.Change
	if err := c.Do(cmd.Context(), "POST", path, body, &res); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	res.Print(cmd.OutOrStdout())
	return nil
}

// sendAndPrint sends a request with an optional JSON body and prints the status in the response.
func sendAndPrint(cmd *cobra.Command, c *rest.Client, method, path string, body any) error {
	var res rest.Change
	if err := c.Call(cmd.Context(), method, path, body, &res); err != nil {
		return err
	}
	res.Print(cmd.OutOrStdout())
	return nil
}

// Commands returns the top-level administration commands. tableSubcommands are added below
// `alluvium table`.
func Commands(tableSubcommands ...*cobra.Command) []*cobra.Command {
	return []*cobra.Command{
		newTable(tableSubcommands), newSchema(), newApply(), newBackup(), newClone(), newBranch(),
		newHealth(), newInstance(), newTenant(), newRebalance(), newJob(), newTask(), newSize(),
		newUser(), newToken(), newSigningKey(), newCerts(), newAudit(),
	}
}
