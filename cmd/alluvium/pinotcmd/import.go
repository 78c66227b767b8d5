// Package pinotcmd implements migration from a running Apache Pinot cluster. `import pinot`
// recreates its tables, tenants and users and copies its segments, and `compare` runs the same
// queries on both systems.
package pinotcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/cmd/alluvium/loadcmd"
	"github.com/alluviumdb/alluvium/internal/plural"
	"github.com/alluviumdb/alluvium/internal/settings"
)

// importer recreates the tables of a running Pinot cluster in Alluvium. It only reads from Pinot.
type importer struct {
	ours, pinot              rest.Client
	out, progress            io.Writer
	only                     []string
	start                    string
	replication              int
	tempDir, passwords       string
	segments, oneTenant, yes bool

	instances   []taggedInstance // Alluvium's instances, including the tags that the import adds
	skippedRows bool             // some rows of the copied segments were rejected
}

// Values of --start that the importer interprets. Other values go into the stream config as they
// are.
const (
	startAtPinotOffsets = "pinot"
	startFromConfig     = "config"
)

// NewImport returns the `import` command with its `pinot` subcommand.
func NewImport() *cobra.Command {
	im := &importer{}
	var into string
	pinot := &cobra.Command{
		Use: "pinot --controller URL", Short: "Import tables from a running Apache Pinot cluster",
		Long: `Create the tables and tenants of a running Apache Pinot cluster in Alluvium, so that both
clusters ingest the same streams. Pinot is never modified.

Without --yes, the command only shows what it would do. Existing tables are skipped, so it is
safe to run again. With --segments, it also copies the rows of Pinot's sealed segments.

You can pass Pinot's address as an argument instead of using --controller. In that case,
--controller refers to Alluvium, as it does in other commands. See docs/migration/from-pinot.md.`,
		// Cobra calls Args before flags are filled in from the environment, so ALLUVIUM_CONTROLLER
		// is never mistaken for Pinot's address.
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) > 0:
				im.pinot.Address = args[0]
				return cobra.ExactArgs(1)(cmd, args)
			case !cmd.Flags().Changed("controller"):
				return errors.New("--controller is required: pass the address of the Pinot controller")
			}
			im.pinot.Address, im.ours.Address = im.ours.Address, cmp.Or(os.Getenv(settings.EnvName("controller")), cmd.Flag("controller").DefValue)
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			im.ours.Address, im.out, im.progress = cmp.Or(into, im.ours.Address), cmd.OutOrStdout(), cmd.ErrOrStderr()
			switch {
			case normalizeAddress(im.ours.Address) == normalizeAddress(im.pinot.Address):
				return fmt.Errorf("%s cannot be both the source and the destination; pass Alluvium's address with --into", im.pinot.Address)
			case im.segments && cmd.Flags().Changed("start"):
				return errors.New("--start cannot be used with --segments: with --segments, ingestion always starts after Pinot's last sealed segment")
			}
			return im.run(cmd.Context())
		},
	}
	cli.AddClientFlags(pinot, &im.ours)
	pinot.PersistentFlags().Lookup("controller").Usage = "address of the Pinot controller, as a URL or host:port"
	addPinotFlags(pinot, &im.pinot)
	f := pinot.Flags()
	f.StringVar(&into, "into", "", "address of an Alluvium controller (default: ALLUVIUM_CONTROLLER, or 127.0.0.1:9000)")
	f.StringSliceVar(&im.only, "table", nil, "tables to import (default: all)")
	f.StringVar(&im.start, "start", "smallest",
		"where to start ingestion: smallest, largest, a timestamp, pinot (Pinot's current offsets) or config (as in the table config)")
	f.BoolVar(&im.segments, "segments", false, "copy the rows of Pinot's sealed segments and start ingestion at the offsets where those segments end")
	f.StringVar(&im.tempDir, "temp-dir", "", "directory for temporary segment files (default: the system temporary directory)")
	f.IntVar(&im.replication, "replication", 0, "number of replicas for each table (default: the same as in Pinot)")
	f.BoolVar(&im.oneTenant, "default-tenant", false, "do not create tenants; if a table's tenant does not exist, assign the table to DefaultTenant")
	f.StringVar(&im.passwords, "users", "", "also import users and their table privileges, and append their new passwords to this file")
	f.BoolVar(&im.yes, "yes", false, "perform the import instead of previewing it")
	cmd := &cobra.Command{Use: "import", Short: "Import tables from another system"}
	cmd.AddCommand(pinot)
	return cmd
}

// normalizeAddress returns the host, port and path of a URL, with localhost spelled as 127.0.0.1.
func normalizeAddress(base string) string {
	u, err := url.Parse(rest.NodeURL(base, nil))
	if err != nil {
		return base
	}
	return strings.Replace(u.Host, "localhost", "127.0.0.1", 1) + strings.TrimSuffix(u.Path, "/")
}

// addPinotFlags configures c as a client of Pinot and adds its authorization flag.
func addPinotFlags(cmd *cobra.Command, c *rest.Client) {
	c.External, c.HTTP.Timeout = true, rest.DefaultTimeout
	settings.SecretVar(cmd.Flags(), &c.Authorization, "pinot-authorization", `Authorization header to send to Pinot, such as "Basic …" or "Bearer …"`)
}

func (im *importer) run(ctx context.Context) error {
	var theirs, ours struct{ Tables []string }
	if err := im.pinot.Do(ctx, http.MethodGet, "/tables", nil, &theirs); err != nil {
		return fmt.Errorf("could not list Pinot's tables: %w", err)
	}
	if err := cmp.Or(im.ours.Do(ctx, http.MethodGet, "/tables", nil, &ours), im.readInstances(ctx)); err != nil {
		return err
	}
	logical, err := logicalNames(ctx, &im.pinot)
	if err != nil {
		return fmt.Errorf("could not list Pinot's logical tables: %w", err)
	}
	logicalHere, err := logicalNames(ctx, &im.ours)
	if err != nil {
		return err
	}
	names := append(slices.Compact(slices.Sorted(slices.Values(theirs.Tables))), logical...) // logical tables go last, because they depend on physical tables
	for _, name := range im.only {
		if !slices.Contains(names, name) {
			return fmt.Errorf("table %q does not exist in Pinot", name)
		}
	}
	if len(im.only) > 0 {
		names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(im.only, name) })
	}
	created, failed, existing := 0, 0, slices.Concat(ours.Tables, logicalHere)
	for _, name := range names {
		if exists := slices.Contains(existing, name); !im.importTable(ctx, name, existing, slices.Contains(logical, name)) {
			failed++
		} else if !exists {
			created, existing = created+1, append(existing, name)
		}
	}
	if im.passwords != "" {
		parts, err := im.resolvePhysicalTables(ctx, existing, logical, logicalHere)
		if err == nil {
			err = im.importUsers(ctx, parts)
		}
		if err != nil {
			return err
		}
	}
	if im.yes {
		fmt.Fprintf(im.out, "%d created, %d failed\n", created, failed)
	} else {
		fmt.Fprintf(im.out, "%d can be created, %d would fail. Nothing was changed; add --yes to import.\n", created, failed)
	}
	if failed > 0 {
		return &cli.ExitError{Code: 1}
	}
	if im.skippedRows {
		return &cli.ExitError{Code: loadcmd.ExitSkipped}
	}
	return nil
}

// importTable validates or creates one table unless it exists, copies its segments and prints the
// outcome.
func (im *importer) importTable(ctx context.Context, name string, existing []string, logical bool) (ok bool) {
	t := &tableImport{importer: im, name: name}
	prepare, verdict := t.create, "can be created"
	if im.yes {
		verdict = "created"
	}
	switch exists := slices.Contains(existing, name); {
	case exists && logical:
		prepare, verdict = func(context.Context) error { return nil }, "already exists, skipped"
	case exists:
		prepare, verdict = t.resume, "already exists, skipped"
	case logical:
		prepare = func(ctx context.Context) error { return t.createLogical(ctx, existing) }
	}
	err := prepare(ctx)
	if err != nil {
		verdict = "FAILED: " + err.Error()
	}
	fmt.Fprintf(im.out, "%s: %s\n", name, verdict)
	for _, note := range t.notes {
		fmt.Fprintf(im.out, "  %s\n", note)
	}
	for i := 0; i < len(t.copies) && im.yes && err == nil; i++ {
		if err = t.copy(ctx, t.copies[i]); err != nil {
			fmt.Fprintf(im.out, "  FAILED to copy the segments of %s: %v\n", t.copies[i].table, err)
		}
	}
	if t.suspended != nil && !t.suspended.resumed && im.yes && err == nil {
		if err = t.resumeTask(ctx); err != nil {
			fmt.Fprintf(im.out, "  FAILED to enable the task that moves rows to the OFFLINE table: %v\n", err)
		}
	}
	return err == nil
}

// tableImport is the state of the import of one table.
type tableImport struct {
	*importer
	name      string
	notes     []string
	copies    []segmentCopy
	suspended *suspendedTask // the RealtimeToOfflineSegmentsTask to re-enable after the copy, or nil
}

// create validates the table and, with --yes, creates it and its tenants.
func (t *tableImport) create(ctx context.Context) error {
	configs, schema, err := t.definition(ctx)
	if err == nil {
		err = t.suspendTask(ctx, configs)
	}
	if err != nil {
		return err
	}
	schema["schemaName"] = t.name // older releases of Pinot let tables share a schema
	doc := map[string]any{"tableName": t.name, "schema": schema}
	var lacking []tenantTag
	for _, typ := range slices.Sorted(maps.Keys(configs)) {
		doc[strings.ToLower(typ)] = configs[typ]
		t.setReplication(configs[typ])
		lacking = append(lacking, t.missingTags(configs[typ])...)
		if err := t.setStart(ctx, typ, configs[typ]); err != nil {
			return err
		}
	}
	// Validate first, so that no tenant is created for an invalid table. The missing tenants do not
	// exist yet, so the validated config uses the default tenant instead.
	asIs, err := json.Marshal(doc)
	if err != nil {
		return err
	}
	for _, config := range configs {
		useDefaultTenant(config, lacking)
	}
	body, err := json.Marshal(doc)
	if err != nil {
		return err
	}
	var answer rest.Change
	if err := t.ours.Do(ctx, http.MethodPost, "/tableConfigs/validate", body, &answer); err != nil {
		return err
	}
	if !t.oneTenant {
		body = asIs
	}
	if err = t.createTenants(ctx, lacking); err == nil && t.yes {
		err = t.ours.Do(ctx, http.MethodPost, "/tableConfigs", body, &answer)
	}
	t.noteWarnings(answer.Warnings)
	return err
}

// noteWarnings records warnings and merges those about ignored keys into one line, because Pinot
// returns a config with dozens of defaults filled in.
func (t *tableImport) noteWarnings(warnings []string) {
	var keys []string
	for _, w := range warnings {
		path, message, _ := strings.Cut(w, ": ")
		if message != "has no effect in Alluvium" && message != "unknown key has no effect" {
			t.note("%s", w)
		} else if _, key, quoted := strings.Cut(path, `["`); quoted {
			keys = append(keys, strings.TrimSuffix(key, `"]`))
		} else {
			keys = append(keys, path[strings.LastIndexByte(path, '.')+1:])
		}
	}
	if slices.Sort(keys); len(keys) > 0 {
		t.note("ignored settings: %s", strings.Join(slices.Compact(keys), ", "))
	}
}

func (t *tableImport) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(t.notes, text) {
		t.notes = append(t.notes, text)
	}
}

// getFromPinot sends a GET request to Pinot and decodes the response into out.
func (im *importer) getFromPinot(ctx context.Context, path string, out any) error {
	var raw json.RawMessage
	err := im.pinot.Do(ctx, http.MethodGet, path, nil, &raw)
	if err == nil {
		err = decodeExactly(raw, out)
	}
	if err != nil {
		return fmt.Errorf("request to Pinot failed: GET %s: %w", path, err)
	}
	return nil
}

// decodeExactly decodes JSON with numbers as json.Number, so that large integers keep their
// precision.
func decodeExactly(raw json.RawMessage, out any) error {
	d := json.NewDecoder(strings.NewReader(string(raw)))
	d.UseNumber()
	return d.Decode(out)
}

func (t *tableImport) path() string { return "/tables/" + url.PathEscape(t.name) }

// definition returns the table's configs in Pinot, keyed by OFFLINE or REALTIME, and its schema.
func (t *tableImport) definition(ctx context.Context) (configs map[string]map[string]any, schema map[string]any, err error) {
	if err := cmp.Or(t.getFromPinot(ctx, t.path(), &configs), t.getFromPinot(ctx, t.path()+"/schema", &schema)); err != nil {
		return nil, nil, err
	}
	if len(configs) == 0 || schema == nil {
		return nil, nil, errors.New("the table config or schema is missing in Pinot")
	}
	return configs, schema, nil
}

// objectAt returns the object under a key, nil if there is none.
func objectAt(doc map[string]any, key string) map[string]any {
	p, _ := doc[key].(map[string]any)
	return p
}

// setReplication applies --replication to a table config and removes its schema name.
func (t *tableImport) setReplication(config map[string]any) {
	if segments := objectAt(config, "segmentsConfig"); segments != nil {
		delete(segments, "schemaName")
		if t.replication > 0 {
			delete(segments, "replicasPerPartition")
			segments["replication"] = strconv.Itoa(t.replication)
		}
	}
}

// streamsOf returns the stream configs of a table config, from ingestionConfig or the older
// tableIndexConfig.
func streamsOf(config map[string]any) (out []map[string]any) {
	list, _ := objectAt(objectAt(config, "ingestionConfig"), "streamIngestionConfig")["streamConfigMaps"].([]any)
	for _, s := range append(list, objectAt(config, "tableIndexConfig")["streamConfigs"]) {
		if stream, ok := s.(map[string]any); ok {
			out = append(out, stream)
		}
	}
	return out
}

func kindOf(stream map[string]any) string { return strings.ToLower(fmt.Sprint(stream["streamType"])) }

func startKey(stream map[string]any) string {
	return "stream." + kindOf(stream) + ".consumer.prop.auto.offset.reset"
}

// setStart sets the start position of the streams in an OFFLINE or REALTIME config, and plans which
// of its segments to copy.
func (t *tableImport) setStart(ctx context.Context, typ string, config map[string]any) (err error) {
	streams, start := streamsOf(config), t.start
	var at offsets
	switch why := whyNotCopyable(config); {
	case t.segments && why == "":
		at, err = t.planCopy(ctx, typ, nil)
	case t.segments:
		t.note("%s segments are not copied: %s", typ, why)
	case len(streams) == 0 && why == "":
		t.note("OFFLINE rows are not copied; add --segments to copy them")
	case len(streams) > 0 && start == startAtPinotOffsets && kindOf(streams[0]) != "kafka":
		err = fmt.Errorf("--start pinot is supported only for Kafka, not for %s; specify a timestamp", kindOf(streams[0]))
	case len(streams) > 0 && start == startAtPinotOffsets:
		at, err = t.currentOffsets(ctx)
	}
	if err != nil || start == startFromConfig {
		return err
	}
	if len(at) > 0 {
		start = at.String()
	}
	for _, stream := range streams {
		stream[startKey(stream)] = start
		t.note("ingests %s %v from %s", kindOf(stream), stream["stream."+kindOf(stream)+".topic.name"], start)
	}
	return nil
}

// offsets maps the partitions of a table to Kafka offsets. As in Pinot, the partitions of a table's
// second topic are numbered from 10000.
type offsets map[int]int64

// String formats the offsets as the start position in a stream config, such as "offset:0=4,1=7".
func (o offsets) String() string {
	var list []string
	for _, partition := range slices.Sorted(maps.Keys(o)) {
		list = append(list, fmt.Sprintf("%d=%d", partition, o[partition]))
	}
	return "offset:" + strings.Join(list, ",")
}

// parseOffsets is the inverse of String. It returns nil for any other kind of start position.
func parseOffsets(start string) offsets {
	list, ok := strings.CutPrefix(start, "offset:")
	out := offsets{}
	for one := range strings.SplitSeq(list, ",") {
		var partition int
		var at int64
		if _, err := fmt.Sscanf(one, "%d=%d", &partition, &at); err != nil || !ok {
			return nil
		}
		out[partition] = at
	}
	return out
}

var streamedName = regexp.MustCompile(`^.+__(\d+)__(\d+)__[^_]+$`)

// parseSegmentName extracts the partition, and the position in it, from the name of a segment that Pinot
// consumed from a stream. It returns false for other names.
func parseSegmentName(segment string) (partition, sequence int, ok bool) {
	parts := streamedName.FindStringSubmatch(segment)
	if parts == nil {
		return 0, 0, false
	}
	_, err := fmt.Sscanf(parts[1]+" "+parts[2], "%d %d", &partition, &sequence)
	return partition, sequence, err == nil
}

// currentOffsets returns Pinot's consumer offset for each partition, taking the lowest among the
// replicas.
func (t *tableImport) currentOffsets(ctx context.Context) (offsets, error) {
	var info struct {
		Segments map[string][]struct {
			PartitionOffsetInfo struct{ CurrentOffsetsMap map[string]string }
		} `json:"_segmentToConsumingInfoMap"`
		ServersFailingToRespond, ServersUnparsableRespond int
	}
	if err := t.getFromPinot(ctx, t.path()+"/consumingSegmentsInfo", &info); err != nil {
		return nil, err
	}
	if n := info.ServersFailingToRespond + info.ServersUnparsableRespond; n > 0 {
		return nil, fmt.Errorf("%s did not report offsets", plural.Count(n, "Pinot server"))
	}
	lowest := offsets{}
	for segment, replicas := range info.Segments {
		partition, _, ok := parseSegmentName(segment)
		for _, r := range replicas {
			for _, text := range r.PartitionOffsetInfo.CurrentOffsetsMap {
				n, err := strconv.ParseInt(text, 10, 64)
				if err != nil || !ok {
					return nil, fmt.Errorf("invalid Kafka offset %q in segment %s", text, segment)
				}
				if old, ok := lowest[partition]; !ok || n < old {
					lowest[partition] = n
				}
			}
		}
		if _, told := lowest[partition]; !told {
			return nil, fmt.Errorf("no Pinot server reported the offset of segment %s", segment)
		}
	}
	if len(lowest) == 0 {
		return nil, errors.New("could not determine the start offsets because Pinot is not consuming any partition of the table")
	}
	return lowest, nil
}
