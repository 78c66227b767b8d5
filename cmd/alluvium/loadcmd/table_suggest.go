package loadcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/controller/httpapi/tableapi"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/ingest/stream"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// suggestOptions are the flags of alluvium table suggest.
type suggestOptions struct {
	files    ingestOptions // only the table name and the file flags are used
	settings map[string]string
	sql      bool
}

// NewTableSuggest returns the `suggest` subcommand of `table`.
func NewTableSuggest() *cobra.Command {
	o := &suggestOptions{}
	cmd := &cobra.Command{
		Use:   "suggest FILE | s3://BUCKET/PREFIX | kafka://BROKER:PORT/TOPIC | kinesis://REGION/STREAM",
		Short: "Suggest a table definition for files or a stream",
		Long: `Sample files or a stream and suggest columns, types, a time column and indexes. The output explains
the suggestions. The command does not create anything and does not need a cluster.

By default, the output is a document that you can pass to alluvium apply -f. With --sql, it is a
CREATE TABLE statement.`,
		Example: `  alluvium table suggest orders.csv.gz > orders.json && alluvium apply -f orders.json
  alluvium table suggest kafka://localhost:9092/orders --sql | alluvium sql`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args) },
	}
	f := cmd.Flags()
	f.StringVar(&o.files.table, "table", "", "table name (default: the name of the file, directory or topic)")
	f.BoolVar(&o.sql, "sql", false, "print a CREATE TABLE statement instead of JSON")
	f.StringToStringVar(&o.settings, "set", nil, "additional streamConfigs settings, such as security.protocol=SASL_SSL")
	o.files.addFileFlags(cmd)
	return cmd
}

func (o *suggestOptions) run(cmd *cobra.Command, args []string) error {
	opt, err := o.files.fileOptions()
	if err != nil {
		return err
	}
	if o.files.table == "" {
		o.files.table = tableNameOf(args[0])
	}
	ask := file.InferOptions{Table: o.files.table, File: opt}
	if kind, _, ok := strings.Cut(args[0], "://"); ok && kind != "s3" {
		if len(args) > 1 {
			return errors.New("a stream cannot be combined with other sources")
		}
		if ask.Stream, err = streamSettings(args[0], o.settings); err != nil {
			return err
		}
		sample, err := sampleStream(cmd.Context(), cmd.ErrOrStderr(), o.files.table, ask.Stream)
		if err != nil {
			return fmt.Errorf("%s: %w", args[0], err)
		}
		defer os.Remove(sample)
		args = []string{sample}
	}
	ask.File.Stores = file.NewStores(ask.File.S3)
	defer ask.File.Stores.Close()
	inputs, err := file.Find(cmd.Context(), args, ask.File)
	if err != nil {
		return err
	}
	inf, err := file.Infer(cmd.Context(), inputs, ask)
	if err != nil {
		return err
	}
	for _, n := range inf.Notes {
		fmt.Fprintln(cmd.ErrOrStderr(), "note:", n)
	}
	if o.sql {
		return printSQL(cmd.OutOrStdout(), inf)
	}
	return printDocument(cmd.OutOrStdout(), ask, inf)
}

var notInNames = regexp.MustCompile(`[^a-z0-9]+`)

// tableNameOf derives a table name from the last element of a path or URL.
func tableNameOf(from string) string {
	name := path.Base(strings.TrimRight(filepath.ToSlash(from), "/*"))
	if !strings.HasPrefix(from, "kafka://") { // a dot in a topic name does not start an extension
		name, _, _ = strings.Cut(name, ".")
	}
	name = strings.Trim(notInNames.ReplaceAllString(strings.ToLower(name), "_"), "_")
	if name == "" || name[0] <= '9' {
		name = "t_" + name
	}
	return name
}

// streamSettings returns the streamConfigs for a stream URL. Entries in the parameter more override
// the derived settings.
func streamSettings(address string, more map[string]string) (map[string]string, error) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	topic := strings.Trim(u.Path, "/")
	if topic == "" || u.Host == "" {
		return nil, fmt.Errorf("invalid stream address %s: use kafka://broker:9092/topic or kinesis://region/stream", address)
	}
	out := map[string]string{"streamType": u.Scheme, "stream." + u.Scheme + ".topic.name": topic,
		"stream." + u.Scheme + ".decoder.class.name": "json", "stream." + u.Scheme + ".consumer.prop.auto.offset.reset": "smallest"}
	switch u.Scheme {
	case "kafka":
		out["stream.kafka.broker.list"] = u.Host
	case "kinesis":
		out["region"] = u.Host
	default:
		return nil, fmt.Errorf("unsupported source %s: use a file path, s3://, kafka:// or kinesis://", address)
	}
	maps.Copy(out, more)
	return out, nil
}

const (
	sampledRecords = 5000
	sampledBytes   = 16 << 20
)

// sampleStream writes the first records of a stream to a temporary JSON file.
func sampleStream(ctx context.Context, stderr io.Writer, table string, settings map[string]string) (path string, err error) {
	cfg, _, _, _, err := pinotconf.ParsePinotTable(clusterstate.StreamTable(table, settings))
	if err != nil {
		return "", err
	}
	src, _, err := stream.Open(ctx, cfg.Stream, nil)
	if err != nil {
		return "", err
	}
	defer src.Close()
	records, err := ingest.Sample(ctx, src, sampledRecords, sampledBytes)
	if err != nil {
		return "", err
	}
	if len(records) == 0 {
		return "", errors.New("cannot infer a schema: the stream has no records yet")
	}
	contents, notes, err := tableapi.JoinStreamSample(records)
	if err != nil {
		return "", err
	}
	for _, note := range notes {
		fmt.Fprintln(stderr, "note:", note)
	}
	f, err := os.CreateTemp("", "sample-*.json")
	if err != nil {
		return "", err
	}
	_, err = f.Write(contents)
	return f.Name(), errors.Join(err, f.Close())
}

// printDocument prints schema and config as one document.
func printDocument(w io.Writer, ask file.InferOptions, inf *file.Inferred) error {
	tableType := "offline"
	if ask.Stream != nil {
		tableType = "realtime"
	}
	out, err := json.MarshalIndent(map[string]any{"tableName": ask.Table, "schema": inf.SchemaJSON, tableType: inf.TableJSON}, "", "  ")
	if err == nil {
		_, err = fmt.Fprintln(w, string(out))
	}
	return err
}

// plainConfig removes the description of a proposed table config, which CREATE TABLE does not need.
func plainConfig(config []byte) ([]byte, error) {
	var doc map[string]any
	if err := json.Unmarshal(config, &doc); err != nil {
		return nil, err
	}
	delete(doc, "description")
	return json.Marshal(doc)
}

// printSQL prints the CREATE TABLE statement.
func printSQL(w io.Writer, inf *file.Inferred) error {
	config, err := plainConfig(inf.TableJSON)
	if err != nil {
		return err
	}
	cfg, name, typ, _, err := pinotconf.ParsePinotTable(config)
	if err != nil {
		return err
	}
	var b strings.Builder
	fmt.Fprintf(&b, "CREATE TABLE %s (", strings.TrimPrefix(catalog.QualifiedName(name), schema.PublicSchema+"."))
	for i := range inf.Schema.Fields {
		f := &inf.Schema.Fields[i]
		if i > 0 {
			b.WriteByte(',')
		}
		fmt.Fprintf(&b, "\n  %s %s", pgtype.QuoteIdent(f.Name), f.Type)
	}
	for i, option := range ddl.TableOptions(schema.NewTable(1, 1, name, typ, inf.Schema, cfg), nil) {
		if i == 0 {
			b.WriteString("\n) WITH (")
		} else {
			b.WriteByte(',')
		}
		key, value, _ := strings.Cut(option, "=")
		fmt.Fprintf(&b, "\n  %s = %s", key, sqlquote.Literal(value))
	}
	b.WriteString("\n);")
	_, err = fmt.Fprintln(w, b.String())
	return err
}
