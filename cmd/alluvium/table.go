package main

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"

	"github.com/spf13/cobra"
)

func newTable(extra []*cobra.Command) *cobra.Command {
	c := &client{}
	cmd := &cobra.Command{Use: "table", Short: "Manage tables and their ingestion"}
	addClientFlags(cmd, c)
	cmd.AddCommand(extra...)
	cmd.AddCommand(tableCreate(c), withOutput(tableList(c)), tableDescribe(c),
		tablePause(c), tableResume(c), tableSeek(c), tablePurge(c),
		withOutput(tableVerify(c)), hiddenAlias("audit", withOutput(tableVerify(c))),
		destructive("permanently delete table $1 and all of its data", tableDelete(c)),
		destructive("permanently abandon the lost rows of segment $2 in table $1", tableGiveUp(c)))
	return cmd
}

func tableCreate(c *client) *cobra.Command {
	var schemaFile, tableFile string
	cmd := &cobra.Command{
		Use:   "create --schema FILE --table FILE",
		Short: "Create a table from a Pinot schema and table config",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if schemaFile != "" {
				if err := post(cmd, c, "/schemas", schemaFile); err != nil {
					return err
				}
			}
			return post(cmd, c, "/tables", tableFile)
		},
	}
	cmd.Flags().StringVar(&schemaFile, "schema", "", "schema file; omit it if the schema already exists")
	cmd.Flags().StringVar(&tableFile, "table", "", "table config file")
	cmd.MarkFlagRequired("table")
	return cmd
}

func post(cmd *cobra.Command, c *client, path, file string) error {
	body, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var res Status
	if err := c.do(cmd.Context(), "POST", path, body, &res); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	res.print(cmd.OutOrStdout())
	return nil
}

func tableList(c *client) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List tables with their type and size", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := c.Overview(cmd.Context())
			if err != nil {
				return err
			}
			l := newListing("name", "type", "segments", "rows", "size")
			for _, t := range res.Tables {
				l.add(t.Name, t.Type, t.Segments, rowCount(t.Rows), byteCount(t.Bytes))
			}
			return l.print(cmd)
		},
	}
}

func tableDescribe(c *client) *cobra.Command {
	return &cobra.Command{
		Use: "describe TABLE", Short: "Print the schema and config of a table", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := url.PathEscape(args[0])
			doc := map[string]json.RawMessage{}
			for key, path := range map[string]string{"schema": "/tables/" + name + "/schema", "config": "/tables/" + name} {
				var raw json.RawMessage
				if err := c.do(cmd.Context(), "GET", path, nil, &raw); err != nil {
					return err
				}
				doc[key] = raw
			}
			out, err := json.MarshalIndent(doc, "", "  ")
			if err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), string(out))
			return nil
		},
	}
}

func tableDelete(c *client) *cobra.Command {
	return &cobra.Command{
		Use: "delete TABLE", Short: "Delete a table and all of its data", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return sendAndPrint(cmd, c, "DELETE", "/tables/"+url.PathEscape(args[0]), nil)
		},
	}
}

func tableGiveUp(c *client) *cobra.Command {
	return &cobra.Command{
		Use: "give-up TABLE SEGMENT", Short: "Abandon a lost segment so that the table can be queried again",
		Long: `Abandon a segment whose files are lost on every server and in the deep store, so that the table
can be queried again. Query errors and the servers' /health endpoint name the segment.

For a consuming segment, rows that a server still has are kept. The loss is recorded permanently
in system.ingestion_gaps.`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return sendAndPrint(cmd, c, "DELETE", "/segments/"+url.PathEscape(args[0])+"/"+url.PathEscape(args[1])+"?lost=true", nil)
		},
	}
}

func newSchema() *cobra.Command {
	c := &client{}
	cmd := &cobra.Command{Use: "schema", Short: "Manage Pinot-style table schemas"}
	addClientFlags(cmd, c)
	var file string
	create := &cobra.Command{
		Use: "create --file FILE", Short: "Create or update a schema from a Pinot schema file", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return post(cmd, c, "/schemas", file) },
	}
	create.Flags().StringVar(&file, "file", "", "schema file")
	create.MarkFlagRequired("file")
	cmd.AddCommand(create, withOutput(&cobra.Command{
		Use: "list", Short: "List schemas", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var names []string
			if err := c.do(cmd.Context(), "GET", "/schemas", nil, &names); err != nil {
				return err
			}
			l := newListing("name")
			for _, n := range names {
				l.add(n)
			}
			return l.print(cmd)
		},
	}), &cobra.Command{
		Use: "describe SCHEMA", Short: "Print a schema", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var raw json.RawMessage
			if err := c.do(cmd.Context(), "GET", "/schemas/"+url.PathEscape(args[0]), nil, &raw); err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), string(raw))
			return nil
		},
	}, destructive("permanently delete schema $1", &cobra.Command{
		Use: "delete SCHEMA", Short: "Delete a schema that no table uses", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return sendAndPrint(cmd, c, "DELETE", "/schemas/"+url.PathEscape(args[0]), nil)
		},
	}))
	return cmd
}

// sendAndPrint sends a request with an optional JSON body and prints the status in the response.
func sendAndPrint(cmd *cobra.Command, c *client, method, path string, body any) error {
	var res Status
	if err := c.Call(cmd.Context(), method, path, body, &res); err != nil {
		return err
	}
	res.print(cmd.OutOrStdout())
	return nil
}

// Commands returns the top-level administration commands. tableSubcommands are added below
// `alluvium table`.
func Commands(tableSubcommands ...*cobra.Command) []*cobra.Command {
	return []*cobra.Command{
		newTable(tableSubcommands), newSchema(), newApply(), newBackup(), newClone(), newBranch(),
		newHealth(), newInstance(), newTenant(), newRebalance(), newJob(), newTask(), newSize(),
		newUser(), newToken(), newCerts(), newAudit(),
	}
}
