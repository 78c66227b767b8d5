package loadcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/startree"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// conversion holds the state of one invocation of `alluvium segment convert`.
type conversion struct {
	to, out             string
	schema, tableConfig string
}

func segmentConvert() *cobra.Command {
	c := &conversion{}
	cmd := &cobra.Command{
		Use:   "convert FILE --out FILE",
		Short: "Rebuild a segment with another table config, or export it as Parquet, CSV or JSON",
		Long: `Rebuild a segment file with the encodings and indexes of another table config (--to segment), or
export its rows as Parquet, CSV or JSON.

A segment file lacks the columns that were added to its table later. To include them, pass the table's
schema (GET /schemas/TABLE) with --schema. Columns are matched by name. Columns missing from the
segment get the default that they were added with, or NULL, and columns missing from the schema are
dropped.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, files []string) error {
			if err := c.run(cmd.Context(), cmd.OutOrStdout(), files[0]); err != nil {
				return fmt.Errorf("%s: %w", files[0], err)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&c.to, "to", "segment", "output format: segment, parquet, csv or json")
	f.StringVar(&c.out, "out", "", "output file, or - for standard output (--to segment requires a file)")
	f.StringVar(&c.schema, "schema", "", "Pinot schema of the output")
	f.StringVar(&c.tableConfig, "table-config", "", "Pinot table config of the new segment")
	cmd.MarkFlagRequired("out")
	return cmd
}

func (c *conversion) run(ctx context.Context, out io.Writer, path string) error {
	seg, err := immutable.Open(vfs.OS, path, immutable.Options{})
	if err != nil {
		return err
	}
	defer seg.Release()
	if c.to == "segment" {
		return c.rebuild(ctx, out, seg)
	}
	if c.tableConfig != "" {
		return errors.New("--table-config requires --to segment")
	}
	format, err := parseExportFormat(c.to)
	if err != nil {
		return fmt.Errorf("--to: %w", err)
	}
	table, err := c.table(seg.Metadata())
	if err != nil {
		return err
	}
	export := func(w io.Writer) error { return exportSegment(ctx, w, format, seg, table.Schema) }
	if c.out == "-" {
		return export(out)
	}
	return writeFileAtomically(c.out, export)
}

// writeFileAtomically writes a temporary file and renames it to path.
func writeFileAtomically(path string, write func(io.Writer) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-")
	if err != nil {
		return err
	}
	err = write(f)
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		err = os.Chmod(f.Name(), 0o644)
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		os.Remove(f.Name()) // the first error is the one that matters
	}
	return err
}

// rebuild writes the rows of seg as a new segment with the requested schema and indexes.
func (c *conversion) rebuild(ctx context.Context, out io.Writer, seg *immutable.Segment) error {
	if c.out == "-" {
		return errors.New("cannot write a segment to standard output")
	}
	table, err := c.table(seg.Metadata())
	if err != nil {
		return err
	}
	// Unlike build.Segment, a merge numbers loaded rows by their new positions, as an upload requires.
	res, err := build.Merge(ctx, vfs.OS, c.out, []build.MergeInput{{Segment: seg}}, build.Config{Table: table, Meta: seg.Metadata(), StarTrees: startree.Compiler{}})
	if err != nil {
		return err
	}
	old := seg.SizeBytes()
	fmt.Fprintf(out, "%s: %s, %s (%.2f × %s), crc %08x\n", c.out, cli.CountOf(res.Metadata.NumDocs, "row"),
		cli.FormatBytes(int64(res.Bytes)), float64(res.Bytes)/float64(old), cli.FormatBytes(int64(old)), res.CRC)
	if c.schema == "" && res.Metadata.RowSum != seg.Metadata().RowSum {
		return fmt.Errorf("%w: the rows in %s do not match the source segment", segment.ErrCorrupt, c.out)
	}
	return nil
}

// table returns the table definition for the output. Existing columns keep their IDs.
func (c *conversion) table(m *segment.Metadata) (*schema.Table, error) {
	sch, err := readDocument(c.schema)
	if err != nil {
		return nil, err
	}
	conf, err := readDocument(c.tableConfig)
	if err != nil {
		return nil, err
	}
	s := schemaOf(m)
	if sch != nil {
		old := s
		if s, _, err = pinotconf.ParsePinotSchema(sch); err != nil {
			return nil, fmt.Errorf("schema: %w", err)
		}
		s.Version = old.Version
		renumber(s, old)
	}
	cfg := &schema.TableConfig{}
	if conf != nil {
		if cfg, _, _, _, err = pinotconf.ParsePinotTable(conf); err != nil {
			return nil, fmt.Errorf("invalid table config: %w", err)
		}
		if err := pinotconf.Validate(cfg, s); err != nil {
			return nil, fmt.Errorf("invalid table config: %w", err)
		}
	} else if m.HasTime {
		if i := s.IndexID(m.TimeColumn); i >= 0 {
			cfg.TimeColumn = s.Fields[i].Name
		}
	}
	return schema.NewTable(m.TableID, 1, m.Table, schema.Offline, s, cfg), nil
}

// renumber gives each column of s the ID of the column with the same name in old, or else an unused
// ID.
func renumber(s, old *schema.Schema) {
	next := uint32(1)
	for i := range old.Fields {
		next = max(next, old.Fields[i].ID+1)
	}
	for i := range s.Fields {
		f := &s.Fields[i]
		if k := old.Index(f.Name); k >= 0 {
			f.ID = old.Fields[k].ID
			continue
		}
		f.ID = next
		next++
	}
}
