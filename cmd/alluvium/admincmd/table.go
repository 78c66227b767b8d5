package admincmd

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
)

func newTable(extra []*cobra.Command) *cobra.Command {
	c := &rest.Client{}
	cmd := &cobra.Command{Use: "table", Short: "Manage tables and their ingestion"}
	cli.AddClientFlags(cmd, c)
	cmd.AddCommand(extra...)
	cmd.AddCommand(tableCreate(c), cli.WithOutput(tableList(c)), tableDescribe(c),
		tablePause(c), tableResume(c), tableSeek(c), tablePurge(c),
		cli.WithOutput(tableVerify(c)),
		cli.Destructive("delete table $1 and all of its data", tableDelete(c)),
		cli.Destructive("permanently abandon the lost rows of segment $2 in table $1, or all of its rows if it is sealed", tableGiveUp(c)))
	return cmd
}

func tableCreate(c *rest.Client) *cobra.Command {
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

func tableList(c *rest.Client) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List tables with their type and size", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := c.Overview(cmd.Context())
			if err != nil {
				return err
			}
			l := cli.NewListing("name", "type", "segments", "rows", "size")
			for _, t := range res.Tables {
				typ := "TABLE" // Pinot's type OFFLINE would read as a health status
				if t.Kind == "view" || t.Kind == "materialized view" {
					typ = strings.ToUpper(t.Kind)
				} else if t.Type == "REALTIME" {
					typ = "STREAM TABLE"
				}
				l.Add(t.Name, typ, t.Segments, cli.RowCount(t.Rows), cli.ByteCount(t.Bytes))
			}
			return l.Print(cmd)
		},
	}
}

func tableDescribe(c *rest.Client) *cobra.Command {
	return &cobra.Command{
		Use: "describe TABLE", Short: "Print the schema and config of a table", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := url.PathEscape(args[0])
			doc := map[string]json.RawMessage{}
			for key, path := range map[string]string{"schema": "/tables/" + name + "/schema", "config": "/tables/" + name} {
				var raw json.RawMessage
				if err := c.Do(cmd.Context(), "GET", path, nil, &raw); err != nil {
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

func tableDelete(c *rest.Client) *cobra.Command {
	return &cobra.Command{
		Use: "delete TABLE", Short: "Delete a table and all of its data", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return sendAndPrint(cmd, c, "DELETE", "/tables/"+url.PathEscape(args[0]), nil)
		},
	}
}

func tableGiveUp(c *rest.Client) *cobra.Command {
	return &cobra.Command{
		Use: "give-up TABLE SEGMENT", Short: "Abandon a lost segment so that the table can be queried again",
		Long: `Abandon a lost segment so that the table can be queried again. A segment is lost if neither a server
nor the deep store has its files. You can find the segment's name in query errors and in the
servers' /health endpoint.

If the segment was still consuming, any of its rows that remain on a server are kept. A sealed
segment loses all of its rows, even if some are intact, and the command prints their number. The loss
is recorded permanently in system.ingestion_gaps.`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return sendAndPrint(cmd, c, "DELETE", "/segments/"+url.PathEscape(args[0])+"/"+url.PathEscape(args[1])+"?lost=true", nil)
		},
	}
}
