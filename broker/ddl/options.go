package ddl

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/segment/indextype"
)

// options holds the setter of each option of WITH (…) and SET (…). Each option needs a description
// in internal/reference/data/table-options.txt.
var options = withListOptions(map[string]func(t *Table, value string) error{
	"time_column":        (*Table).setTimeColumn,
	"time_format":        (*Table).setTimeFormat,
	"retention":          (*Table).setRetention,
	"snapshot_retention": (*Table).setSnapshotRetention,
	"tiers":              (*Table).setTiers,
	"replication": func(t *Table, v string) error {
		n, err := strconv.Atoi(v)
		if err != nil || n < 1 {
			return badOption("replication", v, "a positive integer")
		}
		t.section("segmentsConfig")["replication"] = strconv.Itoa(n)
		return nil
	},
	"buckets": func(t *Table, v string) error {
		n, err := strconv.Atoi(v)
		if err != nil || n < 1 || n > schema.MaxBuckets {
			return badOption("buckets", v, fmt.Sprintf("an integer from 1 to %d", schema.MaxBuckets))
		}
		t.config["buckets"] = n
		return nil
	},
	"tenant": func(t *Table, v string) error {
		t.section("tenants")["server"], t.section("tenants")["broker"] = v, v
		return nil
	},
	"server_tenant": func(t *Table, v string) error { t.section("tenants")["server"] = v; return nil },
	"broker_tenant": func(t *Table, v string) error { t.section("tenants")["broker"] = v; return nil },
	"metrics": func(t *Table, v string) error {
		for _, name := range split(v) {
			i, err := t.Find(name)
			if err != nil {
				return err
			}
			t.Schema.Fields[i].Role = schema.Metric
		}
		return nil
	},
	"stream":         (*Table).setStream,
	"paths":          (*Table).setPaths,
	"mode":           (*Table).setMode,
	"primary_key":    (*Table).setPrimaryKey,
	"compare_by":     keyOption("compare_by", "comparisonColumn"),
	"deleted_by":     keyOption("deleted_by", "deleteRecordColumn"),
	"encryption":     (*Table).setEncryption,
	"encryption_key": (*Table).setKey,
	"kms_key": func(t *Table, v string) error {
		t.section("encryptionConfig")["kmsKeyId"] = v
		return nil
	},
	"unknown_fields":     (*Table).setUnknownFields,
	"auto_column_limit":  (*Table).setAutoColumnLimit,
	"avro_aliases":       (*Table).setAvroAliases,
	"avro_reader_schema": func(t *Table, v string) error { return t.setAvroKey("readerSchema", v) },
	"config": func(t *Table, v string) error {
		var patch map[string]any
		if err := json.Unmarshal([]byte(v), &patch); err != nil {
			return badOption("config", v, "a JSON object")
		}
		merge(t.config, patch)
		return nil
	},
})

// listOptions maps the table options that set a list of columns to their keys in tableIndexConfig.
var listOptions = func() map[string]string {
	keys := map[string]string{"sorted_by": "sortedColumn", "no_dictionary": "noDictionaryColumns"}
	for _, t := range indextype.All {
		if t.TableOption != "" {
			keys[t.TableOption] = t.ColumnsKey
		}
	}
	return keys
}()

// OptionNames returns the sorted names of the table options, including the short stream options.
func OptionNames() []string {
	names := slices.Collect(maps.Keys(options))
	for name := range streamOptions {
		names = append(names, "stream."+name)
	}
	slices.Sort(names)
	return names
}

// streamOptions maps short option names to keys of streamConfigs. KIND stands for the stream type.
var streamOptions = map[string]string{
	"topic": "stream.KIND.topic.name", "brokers": "stream.kafka.broker.list", "start": "stream.KIND.consumer.prop.auto.offset.reset",
	"decoder": "stream.KIND.decoder.class.name", "flush_rows": "realtime.segment.flush.threshold.rows",
	"flush_time": "realtime.segment.flush.threshold.time", "on_gap": "alluvium.on.gap",
	"commit_rows": "alluvium.commit.rows", "commit_time": "alluvium.commit.time", "commit_marker": "alluvium.commit.marker", "op": "alluvium.op",
	"writable": "alluvium.writable", "path": "stream.KIND.topic.name",
	"compression": "stream.KIND.decoder.prop.compression", "registry": "stream.KIND.decoder.prop.schema.registry.type",
	"topic.consumption.rate.limit": "topic.consumption.rate.limit",
}

func badOption(name, value, want string) error {
	return sqlerr.New(sqlerr.InvalidParameter, "invalid value for option %q: %q", name, value).WithHint("The value must be %s.", want)
}

func split(v string) (out []string) {
	for _, name := range strings.Split(v, ",") {
		if name = strings.Trim(strings.TrimSpace(name), `"`); name != "" {
			out = append(out, name)
		}
	}
	return out
}

// setColumnList resolves a comma-separated list of columns and stores it in the config.
func (t *Table) setColumnList(key, value string) error {
	list := []any{}
	for _, name := range split(value) {
		i, err := t.Find(name)
		if err != nil {
			return err
		}
		list = append(list, t.Schema.Fields[i].Name)
	}
	t.section("tableIndexConfig")[key] = list
	return nil
}

// withListOptions adds a setter for each of listOptions to setters, and returns setters.
func withListOptions(setters map[string]func(*Table, string) error) map[string]func(*Table, string) error {
	for name, key := range listOptions {
		setters[name] = func(t *Table, v string) error { return t.setColumnList(key, v) }
	}
	return setters
}

// merge applies a JSON merge patch, in which null deletes a key.
func merge(into, patch map[string]any) {
	for key, v := range patch {
		old, isOld := into[key].(map[string]any)
		next, isNext := v.(map[string]any)
		switch {
		case v == nil:
			delete(into, key)
		case isOld && isNext:
			merge(old, next)
		default:
			into[key] = v
		}
	}
}

// PostgreSQL's storage parameters have no effect in Alluvium. They are accepted with a notice, so
// that schemas written for PostgreSQL can be loaded.
var (
	tableStorageParameters = []string{
		"fillfactor", "parallel_workers", "oids", "user_catalog_table", "toast_tuple_target", "log_autovacuum_min_duration",
		"vacuum_index_cleanup", "vacuum_truncate", "autovacuum_enabled",
		"autovacuum_vacuum_threshold", "autovacuum_vacuum_max_threshold", "autovacuum_vacuum_scale_factor",
		"autovacuum_vacuum_insert_threshold", "autovacuum_vacuum_insert_scale_factor",
		"autovacuum_analyze_threshold", "autovacuum_analyze_scale_factor", "autovacuum_vacuum_cost_delay", "autovacuum_vacuum_cost_limit",
		"autovacuum_freeze_min_age", "autovacuum_freeze_max_age", "autovacuum_freeze_table_age",
		"autovacuum_multixact_freeze_min_age", "autovacuum_multixact_freeze_max_age", "autovacuum_multixact_freeze_table_age",
	}
	indexStorageParameters = []string{
		"fillfactor", "deduplicate_items", "buffering", "fastupdate", "gin_pending_list_limit", "pages_per_range", "autosummarize",
	}
	columnParameters = []string{"n_distinct", "n_distinct_inherited"}
)

func isStorageParameter(name string) bool {
	return slices.Contains(tableStorageParameters, strings.TrimPrefix(name, "toast."))
}

// ignoreOptions accepts the known options with a notice and rejects all others.
func (t *Table) ignoreOptions(list []*pg.Node, known []string) error {
	for _, n := range list {
		name := optionName(n.GetDefElem())
		if !slices.Contains(known, name) {
			return unrecognized(name)
		}
		t.notice(fmt.Sprintf("option %s has no effect", name))
	}
	return nil
}

func unrecognized(option string) *sqlerr.Error {
	return sqlerr.New(sqlerr.InvalidParameter, "unrecognized parameter %q", option)
}

// optionName returns the qualified name of an option. A quoted name with dots is a key of
// streamConfigs and keeps its case.
func optionName(d *pg.DefElem) string {
	name := d.Defname
	if !strings.Contains(name, ".") {
		name = strings.ToLower(name)
	}
	if d.Defnamespace != "" {
		name = strings.ToLower(d.Defnamespace) + "." + name
	}
	return name
}

// CheckStreamOptions rejects stream options that the table's type of stream does not support. known
// reports whether the stream source reads a property. Keys that come from a JSON config are not
// checked: as in Pinot, an unknown key only causes a warning.
func (t *Table) CheckStreamOptions(known func(cfg *schema.StreamConfig, key string) bool) error {
	if len(t.streamOptions) == 0 {
		return nil
	}
	doc, err := json.Marshal(t.config)
	if err != nil {
		return err
	}
	cfg, _, _, _, err := pinotconf.ParsePinotTable(doc)
	if err != nil || cfg.Stream == nil {
		return nil //nolint:nilerr // The controller rejects the config and reports all of its errors.
	}
	for _, key := range slices.Sorted(maps.Keys(t.streamOptions)) {
		// The config parser leaves the keys that it does not recognize in Properties. Reject such a
		// key unless the stream source reads it.
		if _, left := cfg.Stream.Properties[key]; left && !known(cfg.Stream, key) {
			return unrecognized(t.streamOptions[key]).WithDetail("Streams of type %s do not have this option.", cfg.Stream.Kind)
		}
	}
	return nil
}

// Set applies table options. It applies time_column, stream and mode first, because other options
// depend on them.
func (t *Table) Set(list []*pg.Node) error {
	values := map[string]string{}
	for _, n := range list {
		d := n.GetDefElem()
		name := optionName(d)
		if _, twice := values[name]; twice {
			return sqlerr.New(sqlerr.InvalidParameter, "option %q specified more than once", name)
		}
		values[name] = OptionText(d.Arg)
	}
	first := func(name string) int {
		return slices.Index([]string{"mode", "stream", "time_column"}, name)
	}
	names := slices.SortedFunc(maps.Keys(values), func(a, b string) int {
		if x := first(b) - first(a); x != 0 {
			return x
		}
		return strings.Compare(a, b)
	})
	for _, name := range names {
		if err := t.setOption(name, values[name]); err != nil {
			return err
		}
	}
	return nil
}

func (t *Table) setOption(name, value string) error {
	if set, ok := options[name]; ok {
		return set(t, value)
	}
	if key, ok := strings.CutPrefix(name, "stream."); ok {
		return t.setStreamKey(key, value)
	}
	if strings.HasPrefix(name, "realtime.") || strings.HasPrefix(name, "alluvium.") {
		return t.setStreamProperty(name, name, value)
	}
	if isStorageParameter(name) {
		t.notice(fmt.Sprintf("option %s has no effect", name))
		return nil
	}
	e := unrecognized(name)
	known := slices.Sorted(maps.Keys(options))
	if near, ok := sqlerr.Nearest(name, known); ok {
		return e.WithHint("Did you mean %q?", near)
	}
	return e.WithHint("Valid options are %s.", strings.Join(known, ", "))
}

// OptionText returns the value of an option as it was written.
func OptionText(n *pg.Node) string {
	switch v := n.GetNode().(type) {
	case *pg.Node_String_:
		return v.String_.Sval
	case *pg.Node_Integer:
		return strconv.Itoa(int(v.Integer.Ival))
	case *pg.Node_Float:
		return v.Float.Fval
	case *pg.Node_Boolean:
		return strconv.FormatBool(v.Boolean.Boolval)
	case *pg.Node_TypeName: // the parser represents an unquoted word as a type name
		return v.TypeName.Names[len(v.TypeName.Names)-1].GetString_().GetSval()
	case nil:
		return "true"
	}
	return ""
}

func (t *Table) streams() map[string]any {
	ix := t.section("tableIndexConfig")
	s, ok := ix["streamConfigs"].(map[string]any)
	if !ok {
		s = map[string]any{}
		ix["streamConfigs"] = s
	}
	return s
}

func (t *Table) setStream(kind string) error {
	kind = strings.ToLower(kind)
	if !slices.Contains(schema.StreamKinds(), kind) {
		return badOption("stream", kind, schema.FormatStreamKinds(""))
	}
	t.Type = schema.Realtime
	t.config["tableType"] = string(t.Type)
	t.streams()["streamType"] = kind
	return nil
}

// setEncryption sets the S3 encryption mode, and clears the KMS key unless the mode is SSE-KMS.
func (t *Table) setEncryption(mode string) error {
	if mode = strings.ToUpper(mode); mode != "" && mode != "SSE-S3" && mode != "SSE-KMS" {
		return badOption("encryption", strings.ToLower(mode), "sse-s3 or sse-kms")
	}
	if mode != "SSE-KMS" {
		t.setEncryptionPart("kmsKeyId", "")
	}
	t.setEncryptionPart("mode", mode)
	return nil
}

func (t *Table) setKey(key string) error {
	t.setEncryptionPart("key", key)
	return nil
}

// InheritKey copies the encryption config of from, which may be nil, unless t has its own.
func (t *Table) InheritKey(from *schema.Table) error {
	const name = "encryptionConfig"
	if from == nil || t.config[name] != nil {
		return nil
	}
	other, err := Open(from)
	if err == nil {
		t.config[name] = other.section(name)
	}
	return err
}

// setEncryptionPart sets a key of encryptionConfig, or deletes it if value is "".
func (t *Table) setEncryptionPart(name, value string) {
	e := t.section("encryptionConfig")
	if e[name] = value; value == "" {
		delete(e, name)
	}
	if len(e) == 0 {
		delete(t.config, "encryptionConfig")
	}
}

// setPaths maps columns to paths in stream records.
func (t *Table) setPaths(list string) error {
	for _, one := range split(list) {
		name, path, ok := strings.Cut(one, "=")
		if !ok {
			return badOption("paths", one, "a list of column = path pairs")
		}
		i, err := t.Find(strings.TrimSpace(name))
		if err != nil {
			return err
		}
		t.Schema.Fields[i].Path = strings.TrimSpace(path)
	}
	return nil
}

// modes maps values of the mode option to Pinot's upsert modes; "" means deduplication.
var modes = map[string]string{"upsert": "FULL", "partial_upsert": "PARTIAL", "dedup": ""}

func (t *Table) setMode(mode string) error {
	delete(t.config, "upsertConfig")
	delete(t.config, "dedupConfig")
	how, known := modes[strings.ToLower(mode)]
	switch {
	case mode == "":
	case !known:
		return badOption("mode", mode, "upsert, partial_upsert or dedup")
	case how == "":
		t.config["dedupConfig"] = map[string]any{"dedupEnabled": true}
	default:
		t.config["upsertConfig"] = map[string]any{"mode": how}
	}
	return nil
}

// setPrimaryKey names the key columns without a PRIMARY KEY constraint. pg_dump adds constraints
// only after the rows, but a mode needs its key when the table is created. The list is a CSV record,
// so that it can hold any column name.
func (t *Table) setPrimaryKey(list string) error {
	r := csv.NewReader(strings.NewReader(list))
	r.TrimLeadingSpace = true
	record, err := r.Read()
	if err != nil {
		return badOption("primary_key", list, "a list of columns")
	}
	var names []*pg.Node
	for _, name := range record {
		names = append(names, sqltree.StringNode(name))
	}
	key, err := t.keyFields(names, nil, "a primary key", -1)
	switch {
	case err != nil || slices.Equal(key, t.Schema.PrimaryKey):
		return err
	case len(t.Schema.PrimaryKey) > 0:
		return sqlerr.New(invalidDefinition, "multiple primary keys for table %q are not allowed", t.Schema.Name)
	case t.old != nil:
		return sqlerr.New(sqlerr.InvalidParameter, `option "primary_key" can only be set when the table is created`).WithHint("Use ADD PRIMARY KEY instead.")
	}
	t.Schema.PrimaryKey = key
	return nil
}

// keyOption returns the setter for an option whose value is a column name. The setter stores that
// name under key in upsertConfig.
func keyOption(option, key string) func(*Table, string) error {
	return func(t *Table, name string) error {
		if t.config["upsertConfig"] == nil {
			return sqlerr.New(sqlerr.InvalidParameter, "option %q requires mode = upsert", option)
		}
		i, err := t.Find(name)
		if err != nil {
			return err
		}
		t.section("upsertConfig")[key] = t.Schema.Fields[i].Name
		return nil
	}
}

func (t *Table) isUpsertOrDedup() bool {
	return t.config["upsertConfig"] != nil || t.config["dedupConfig"] != nil
}

func (t *Table) setStreamKey(key, value string) error {
	option := "stream." + key
	if long, ok := streamOptions[key]; ok {
		kind, _ := t.streams()["streamType"].(string)
		return t.setStreamProperty(option, strings.Replace(long, "KIND", kind, 1), value)
	}
	return t.setStreamProperty(option, option, value)
}

// setStreamProperty sets a key of streamConfigs. option is the name of the SQL option that sets the
// key, for error messages.
func (t *Table) setStreamProperty(option, key, value string) error {
	if kind, _ := t.streams()["streamType"].(string); kind == "" {
		return sqlerr.New(sqlerr.InvalidParameter, "option %q requires stream = %s", option, schema.FormatStreamKinds("'"))
	}
	if t.streamOptions == nil {
		t.streamOptions = map[string]string{}
	}
	t.streams()[key], t.streamOptions[key] = value, option
	return nil
}

func (t *Table) setTimeColumn(name string) error {
	segments := t.section("segmentsConfig")
	if name == "" {
		delete(segments, "timeColumnName")
		return nil
	}
	i, err := t.Find(name)
	if err != nil {
		return err
	}
	f := &t.Schema.Fields[i]
	segments["timeColumnName"] = f.Name
	if f.Role == schema.DateTime {
		return nil
	}
	switch {
	case f.Type.IsTime():
		f.Format = schema.TimeFormat{Kind: schema.FormatTimestamp}
	case f.Type.IsInteger():
		f.Format = schema.TimeFormat{Kind: schema.FormatEpoch, Unit: schema.UnitMillis, Size: 1}
	default:
		return sqlerr.New(sqlerr.DatatypeMismatch, "column %q of type %s cannot be the time column", f.Name, f.Type).
			WithHint("The time column must be a timestamp, a date, or an integer that holds a Unix epoch time.")
	}
	f.Role = schema.DateTime
	return nil
}

func (t *Table) setTimeFormat(text string) error {
	format, err := schema.ParseTimeFormat(text)
	if err != nil {
		return sqlerr.New(sqlerr.InvalidParameter, "invalid value for option %q: %w", "time_format", err)
	}
	name, _ := t.section("segmentsConfig")["timeColumnName"].(string)
	i := t.Schema.Index(name)
	if i < 0 {
		return sqlerr.New(sqlerr.InvalidParameter, "option %q requires option time_column", "time_format")
	}
	t.Schema.Fields[i].Format = format
	return nil
}

// retentionUnits lists the time units that the retention option accepts, in the singular.
var retentionUnits = map[string]string{
	"minute": "MINUTES", "min": "MINUTES", "hour": "HOURS", "h": "HOURS", "day": "DAYS", "d": "DAYS",
}

// snapshotUnits lists the units of snapshot_retention, without a trailing s.
var snapshotUnits = map[string]time.Duration{
	"": time.Second, "sec": time.Second, "second": time.Second, "m": time.Minute, "min": time.Minute, "minute": time.Minute,
	"h": time.Hour, "hour": time.Hour, "d": 24 * time.Hour, "day": 24 * time.Hour,
}

func (t *Table) setSnapshotRetention(text string) error {
	metadata := t.section("metadata")
	custom, _ := metadata["customConfigs"].(map[string]any)
	if custom == nil {
		custom = map[string]any{}
		metadata["customConfigs"] = custom
	}
	if text = strings.ToLower(strings.TrimSpace(text)); text == "" {
		delete(custom, pinotconf.KeySnapshotRetention)
		return nil
	}
	number := strings.TrimRight(text, "abcdefghijklmnopqrstuvwxyz ")
	n, err := strconv.Atoi(number)
	size := snapshotUnits[strings.TrimSuffix(strings.TrimSpace(text[len(number):]), "s")]
	if err != nil || n < 0 || size == 0 || n > int(schema.MaxSnapshotRetention/size) {
		return badOption("snapshot_retention", text, "a duration in seconds, minutes or hours of at most one day, such as '15 min'")
	}
	custom[pinotconf.KeySnapshotRetention] = (time.Duration(n) * size).String()
	return nil
}

func (t *Table) setRetention(text string) error {
	segments := t.section("segmentsConfig")
	if text = strings.ToLower(strings.TrimSpace(text)); text == "" {
		delete(segments, "retentionTimeUnit")
		delete(segments, "retentionTimeValue")
		return nil
	}
	digits := strings.IndexFunc(text, func(r rune) bool { return r < '0' || r > '9' })
	n, unit := text, ""
	if digits > 0 {
		n, unit = text[:digits], strings.TrimSpace(text[digits:])
	}
	count, err := strconv.Atoi(n)
	word := retentionUnits[unit]
	if word == "" {
		word = retentionUnits[strings.TrimSuffix(unit, "s")]
	}
	if strings.TrimSuffix(unit, "s") == "week" {
		count, word = 7*count, "DAYS"
	}
	if err != nil || count < 1 || word == "" {
		return badOption("retention", text, "a duration in minutes, hours, days or weeks, such as '30 days'")
	}
	segments["retentionTimeValue"], segments["retentionTimeUnit"] = strconv.Itoa(count), word
	return nil
}
