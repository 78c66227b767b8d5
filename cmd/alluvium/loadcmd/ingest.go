// Package loadcmd implements the commands that read data files: ingest, segment and table suggest.
//
// A load is a set of segments that the controller publishes atomically. ingest builds segments
// locally, uploads (stages) them into a load, and commits the load. The load's idempotency key is
// derived from the inputs and options, so rerunning an interrupted command resumes it. Temporal
// tables are loaded with COPY instead.
package loadcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// ingestOptions are the flags of alluvium ingest.
type ingestOptions struct {
	table, key              string
	create, again, lenient  bool
	format, delimiter, null string
	escape, encoding        string
	noQuotes                bool
	header                  []string
	replace                 string
	tableConfig, schemaFile string
	rowsPerSegment, workers int
	tempDir                 string
	s3                      objstore.Options
	retryTimeout            time.Duration
	sql, message            string
	fromStdin               bool // the only path is "-"
}

// NewIngest returns the `ingest` command.
func NewIngest() *cobra.Command {
	c := &rest.Client{}
	o := &ingestOptions{}
	cmd := &cobra.Command{
		Use:   "ingest --table TABLE PATH…",
		Short: "Load files into a table atomically",
		Long: `Load files into a table. In a stream table, they are stored alongside its ingested rows. A PATH is
a file, a directory, a glob pattern, an s3:// URL, or - for standard input.

Segments are built locally and uploaded to the deep store. They become visible together,
after the servers have loaded them. If the load fails, no rows become visible. To resume an
interrupted load, run the same command again.

Files that are already loaded are skipped unless you pass --again, so you can rerun the command
to load the new files in a directory. Standard input is always loaded.

Rows with invalid values are skipped and reported, both in the output and in
system.ingestion_errors. If any rows are skipped, the exit status is 3.

For a bitemporal table, the rows are sent to a broker (see --sql) and written as one commit.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, paths []string) error { return runIngest(cmd, c, o, paths) },
	}
	cli.AddClientFlags(cmd, c)
	o.addFlags(cmd)
	cli.AddYesFlag(cmd)
	return cmd
}

func (o *ingestOptions) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.table, "table", "", "table to load into")
	f.BoolVar(&o.create, "create", false, "create the table if it does not exist")
	f.StringVar(&o.schemaFile, "schema", "", "Pinot schema file for --create (default: inferred from the data)")
	f.StringVar(&o.tableConfig, "table-config", "", "Pinot OFFLINE table config file for --create (default: inferred from the data)")
	o.addFileFlags(cmd)
	f.StringVar(&o.replace, "replace", "", "replace all existing rows. To replace only a time range, use --replace=FROM..TO (TO is exclusive)")
	f.Lookup("replace").NoOptDefVal = "all"
	f.IntVar(&o.rowsPerSegment, "rows-per-segment", 0, "rows per segment (default: from the table config, or 3000000)")
	f.IntVar(&o.workers, "workers", 0, "number of segments to build in parallel (default: the number of CPU cores)")
	f.StringVar(&o.tempDir, "temp-dir", "", "directory for temporary segment files (default: the system temporary directory)")
	f.StringVar(&o.key, "key", "", "idempotency key of the load (default: derived from the files and options)")
	f.BoolVar(&o.again, "again", false, "load files even if they are already loaded")
	f.BoolVar(&o.lenient, "lenient", false, "exit with status 0 even if rows, columns or files were skipped")
	f.DurationVar(&o.retryTimeout, "retry-timeout", 10*time.Minute, "how long to retry while controllers or servers are unavailable or busy")
	f.StringVar(&o.sql, "sql", "",
		"address of the broker to use when loading a bitemporal table, as a postgres:// URL or host:port (default: port 5433 on the controller's host)")
	f.StringVar(&o.message, "message", "", "commit message for bitemporal tables (default: the file names)")
	cmd.MarkFlagRequired("table")
}

// addFileFlags adds the flags that control how input files are read.
func (o *ingestOptions) addFileFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.format, "format", "", "input format: parquet, csv, json, avro, or pinot for Pinot segments (default: from the file extension)")
	f.StringVar(&o.delimiter, "csv-delimiter", "", "CSV field delimiter, a single byte (default: detected)")
	f.StringVar(&o.escape, "csv-escape", "", "byte that escapes a quote inside a quoted CSV field (default: detected)")
	f.BoolVar(&o.noQuotes, "csv-no-quotes", false, "treat quotes in CSV as ordinary characters (default: detected for tab-separated files)")
	f.StringVar(&o.encoding, "encoding", "", "encoding of CSV and JSON files, such as windows-1252 (default: UTF-8, or UTF-16 if detected)")
	f.StringVar(&o.null, "csv-null", "", `string that represents NULL in CSV, such as \N (default: an empty field)`)
	f.StringSliceVar(&o.header, "csv-header", nil, "column names for CSV files that have no header row")
	f.StringVar(&o.s3.S3Endpoint, "s3-endpoint", "", "endpoint of an S3-compatible object store, for s3:// paths")
	f.StringVar(&o.s3.Access.RoleARN, "role-arn", "", "IAM role to assume when reading s3:// paths")
	f.StringVar(&o.s3.Access.ExternalID, "external-id", "", "external ID required by the trust policy of --role-arn")
	f.BoolVar(&o.s3.RequesterPays, "requester-pays", false, "accept the charges for reading a Requester Pays bucket")
}

// fileOptions converts the flags of addFileFlags to reader options.
func (o *ingestOptions) fileOptions() (file.Options, error) {
	format, err := file.ParseFormat(o.format)
	if err != nil {
		return file.Options{}, fmt.Errorf("--format: %w", err)
	}
	opt := file.Options{Format: format, Null: o.null, Header: o.header, NoQuotes: o.noQuotes, Encoding: o.encoding, TempDir: o.tempDir}
	if opt.Delimiter, err = parseByteFlag("--csv-delimiter", o.delimiter); err != nil {
		return opt, err
	}
	if opt.Escape, err = parseByteFlag("--csv-escape", o.escape); err != nil {
		return opt, err
	}
	opt.S3 = o.s3
	return opt, nil
}

// parseByteFlag parses a flag whose value is a single byte or \t. An empty value yields 0.
func parseByteFlag(flag, text string) (byte, error) {
	switch {
	case text == "":
		return 0, nil
	case text == `\t`:
		return '\t', nil
	case len(text) == 1:
		return text[0], nil
	}
	return 0, fmt.Errorf("%s must be a single byte, not %q", flag, text)
}

// request returns a load request with the mode and time range of --replace.
func (o *ingestOptions) request() (rest.BeginRequest, error) {
	switch o.replace {
	case "":
		return rest.BeginRequest{Mode: "append"}, nil
	case "all":
		return rest.BeginRequest{Mode: "replace"}, nil
	}
	from, to, ok := strings.Cut(o.replace, "..")
	if !ok || from == "" || to == "" {
		return rest.BeginRequest{}, fmt.Errorf("--replace must be \"all\" or a range FROM..TO, such as 2024-01-01..2024-02-01, not %q", o.replace)
	}
	return rest.BeginRequest{Mode: "replace-range", From: from, To: to}, nil
}

// check rejects invalid combinations of flags.
func (o *ingestOptions) check() error {
	switch {
	case !o.create && (o.schemaFile != "" || o.tableConfig != ""):
		return errors.New("--schema and --table-config require --create")
	case o.key != "" && o.again:
		return errors.New("--again cannot be used with --key")
	case o.rowsPerSegment < 0 || o.workers < 0:
		return errors.New("--rows-per-segment and --workers must not be negative")
	}
	return nil
}

func runIngest(cmd *cobra.Command, c *rest.Client, o *ingestOptions, paths []string) error {
	if err := o.check(); err != nil {
		return err
	}
	opt, err := o.fileOptions()
	if err != nil {
		return err
	}
	req, err := o.request()
	if err != nil {
		return err
	}
	lc, err := rest.NewLoadClient(c)
	if err != nil {
		return err
	}
	if req.Mode != "append" {
		rows := "all rows"
		if req.From != "" {
			rows = "the rows from " + req.From + " to " + req.To
		}
		if err := cli.Confirm(cmd, "replace "+rows+" in table "+o.table); err != nil {
			return err
		}
	}
	if slices.Contains(paths, "-") {
		if len(paths) > 1 {
			return errors.New("standard input (-) cannot be combined with other paths")
		}
		dir, err := makeTempDir(o.tempDir)
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		path, err := spoolStdin(cmd.Context(), cmd.InOrStdin(), dir, opt.Format)
		if err != nil {
			return err
		}
		// Standard input has no file name by which to detect that it was loaded before, so it is
		// always loaded unless the user gave an idempotency key.
		paths, o.again, o.fromStdin = []string{path}, o.key == "", true
	}
	in := &ingestion{opt: o, file: opt, req: req, out: cmd.OutOrStdout(), progress: newProgress(cmd.ErrOrStderr()), c: lc}
	in.c.OnRetry = in.progress.retrying
	return in.run(cmd.Context(), paths)
}

// readDocument returns the contents of a file, or nil if path is empty.
func readDocument(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	return os.ReadFile(path)
}

// Append atomically loads inputs into an existing table, like `alluvium ingest --lenient`, and
// reports whether it skipped invalid rows. It prints its summary to stdout and progress to stderr.
func Append(ctx context.Context, c *rest.Client, table string, inputs []file.Input, opt file.Options, stdout, stderr io.Writer) (skippedRows bool, err error) {
	lc, err := rest.NewLoadClient(c)
	if err != nil {
		return false, err
	}
	in := &ingestion{opt: &ingestOptions{table: table, tempDir: opt.TempDir, retryTimeout: 10 * time.Minute, lenient: true},
		file: opt, req: rest.BeginRequest{Mode: "append"}, inputs: inputs, c: lc, out: stdout, progress: newProgress(stderr)}
	lc.OnRetry = in.progress.retrying
	if err := in.attempt(ctx); err != nil {
		return false, err
	}
	return in.rejected.Rows > 0, in.reportSkipped()
}
