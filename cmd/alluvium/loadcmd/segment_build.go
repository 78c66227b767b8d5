package loadcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/load"
)

// segmentExt is the extension of segment files.
const segmentExt = ".seg"

func segmentBuild() *cobra.Command {
	o := &ingestOptions{}
	var dir string
	cmd := &cobra.Command{
		Use:   "build --out DIR PATH…",
		Short: "Build segment files from Parquet, CSV, JSON, Avro or Pinot segment files",
		Long: `Build segment files without a cluster, in the same way as alluvium ingest. A PATH is a file, a
directory, a glob pattern or an s3:// URL.

Without --schema, the schema is inferred from the data. If --table-config is also omitted, the
indexes are inferred too. Segments appear in the output directory only after all of them are built.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, paths []string) error {
			return buildSegments(cmd.Context(), cmd.OutOrStdout(), o, dir, paths)
		},
	}
	f := cmd.Flags()
	f.StringVar(&dir, "out", "", "output directory")
	f.StringVar(&o.table, "table", "", "table name (default: from the table config or the schema, or \"files\")")
	f.StringVar(&o.schemaFile, "schema", "", "Pinot schema file (default: inferred from the data)")
	f.StringVar(&o.tableConfig, "table-config", "", "Pinot table config file (default: inferred from the data if --schema is also omitted)")
	o.addFileFlags(cmd)
	f.IntVar(&o.rowsPerSegment, "rows-per-segment", 0, "rows per segment (default: from the table config, or 3000000)")
	f.IntVar(&o.workers, "workers", 0, "number of segments to build in parallel (default: the number of CPU cores)")
	cmd.MarkFlagRequired("out")
	return cmd
}

func buildSegments(ctx context.Context, out io.Writer, o *ingestOptions, dir string, paths []string) error {
	opt, err := o.fileOptions()
	if err != nil {
		return err
	}
	inputs, err := file.Find(ctx, paths, opt)
	if err != nil {
		return err
	}
	table, err := localTable(ctx, out, o, opt, inputs)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	tmp, err := os.MkdirTemp(dir, ".build-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	defer ballast()()
	var built []load.Built
	sum, err := load.Build(ctx, load.Options{
		Table: table, Dir: tmp, RowsPerSegment: o.rowsPerSegment, Workers: o.workers, File: opt,
	}, inputs, func(_ context.Context, b load.Built) error {
		built = append(built, b)
		return nil
	})
	if err != nil {
		return err
	}
	for _, b := range built {
		path := filepath.Join(dir, b.Name+segmentExt)
		if err := os.Rename(b.Path, path); err != nil {
			return err
		}
		fmt.Fprintf(out, "%s: %s, %s, crc %08x\n", path, cli.CountOf(b.Metadata.NumDocs, "row"), cli.FormatBytes(b.Bytes), b.CRC)
	}
	for _, what := range sum.Rejected.Messages() {
		fmt.Fprintln(out, "skipped:", what)
	}
	if sum.Rejected.Rows > 0 {
		return &cli.ExitError{Code: ExitSkipped}
	}
	return nil
}

// localTable builds a table definition without a cluster. Without --schema, it infers the schema
// from the files and prints it, and does the same for the table config if that is missing too.
func localTable(ctx context.Context, out io.Writer, o *ingestOptions, opt file.Options, inputs []file.Input) (*schema.Table, error) {
	sch, err := readDocument(o.schemaFile)
	if err != nil {
		return nil, err
	}
	conf, err := readDocument(o.tableConfig)
	if err != nil {
		return nil, err
	}
	if sch == nil {
		name := o.table
		if name == "" {
			name = "files"
		}
		inf, err := file.Infer(ctx, inputs, file.InferOptions{Table: name, File: opt})
		if err != nil {
			return nil, err
		}
		for _, n := range inf.Notes {
			fmt.Fprintln(out, "note:", n)
		}
		sch = printInferred(out, "schema", inf.SchemaJSON)
		if conf == nil {
			conf = printInferred(out, "table config", inf.TableJSON)
		}
	}
	return parseTable(o, sch, conf)
}

// parseTable parses a schema and an optional table config, and assigns column IDs.
func parseTable(o *ingestOptions, sch, conf []byte) (*schema.Table, error) {
	s, _, err := pinotconf.ParsePinotSchema(sch)
	if err != nil {
		return nil, fmt.Errorf("schema: %w", err)
	}
	for i := range s.Fields {
		s.Fields[i].ID = uint32(i + 1)
	}
	s.Version = 1
	name, cfg := s.Name, &schema.TableConfig{}
	if conf != nil {
		if cfg, name, _, _, err = pinotconf.ParsePinotTable(conf); err != nil {
			return nil, fmt.Errorf("invalid table config: %w", err)
		}
		if err := pinotconf.Validate(cfg, s); err != nil {
			return nil, fmt.Errorf("invalid table config: %w", err)
		}
	}
	if o.table != "" {
		name, _ = schema.SplitTableName(o.table)
	}
	return schema.NewTable(1, 1, name, schema.Offline, s, cfg), nil
}

// printInferred prints an inferred schema or table config and returns it.
func printInferred(out io.Writer, what string, doc json.RawMessage) []byte {
	var pretty bytes.Buffer
	if json.Indent(&pretty, doc, "", "  ") == nil {
		fmt.Fprintf(out, "inferred %s:\n%s\n", what, pretty.Bytes())
	}
	return doc
}
