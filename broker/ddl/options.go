package ddl

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/security/redact"
	"github.com/alluviumdb/alluvium/segment/indextype"
)

// options holds the setter of each option of WITH (…) and SET (…). Each option needs a description
// in internal/reference/data/table-options.txt.
var options = withListOptions(map[string]func(t *Table, value string) error{
	"time_column":        (*Table).setTimeColumn,
	"time_format":        (*Table).setTimeFormat,
	"time_formats":       (*Table).setTimeFormats,
	"retention":          (*Table).setRetention,
	"snapshot_retention": (*Table).setSnapshotRetention,
	"tiers":              (*Table).setTiers,
	"replication": func(t *Table, v string) error {
		n, err := strconv.Atoi(v)
		if err != nil || n < 1 {
			return badOption("replication", v, "a positive integer")
		}
		t.config.Replication = n
		return nil
	},
	"buckets": func(t *Table, v string) error {
		n, err := strconv.Atoi(v)
		if err != nil || n < 1 || n > schema.MaxBuckets {
			return badOption("buckets", v, fmt.Sprintf("an integer from 1 to %d", schema.MaxBuckets))
		}
		t.config.Buckets = n
		return nil
	},
	"bucket_key":         (*Table).setBucketKey,
	"tenant":             func(t *Table, v string) error { t.config.ServerTenant, t.config.BrokerTenant = v, v; return nil },
	"server_tenant":      func(t *Table, v string) error { t.config.ServerTenant = v; return nil },
	"broker_tenant":      func(t *Table, v string) error { t.config.BrokerTenant = v; return nil },
	"metrics":            (*Table).setMetrics,
	"sorted_by":          (*Table).setSortedBy,
	"stream":             (*Table).setStream,
	"paths":              (*Table).setPaths,
	"mode":               (*Table).setMode,
	"primary_key":        (*Table).setPrimaryKey,
	"compare_by":         keyOption("compare_by", func(u *schema.UpsertConfig, column string) { u.Compare = column }),
	"deleted_by":         keyOption("deleted_by", func(u *schema.UpsertConfig, column string) { u.Deleted = column }),
	"encryption":         (*Table).setEncryption,
	"encryption_key":     func(t *Table, v string) error { t.config.Encryption.Key = v; return nil },
	"kms_key":            func(t *Table, v string) error { t.config.Encryption.KMSKey = v; return nil },
	"unknown_fields":     (*Table).setUnknownFields,
	"auto_column_limit":  (*Table).setAutoColumnLimit,
	"avro_aliases":       (*Table).setAvroAliases,
	"avro_reader_schema": func(t *Table, v string) error { t.config.Ingestion.Avro.ReaderSchema = v; return nil },
	"config": func(t *Table, v string) error {
		var patch map[string]any
		if err := json.Unmarshal([]byte(v), &patch); err != nil {
			return badOption("config", v, "a JSON object")
		}
		t.patches = append(t.patches, patch)
		return nil
	},
})

// listOptions maps the table options that set a list of columns to their lists; see
// pinotconf.ListedColumns.
var listOptions = func() map[string]string {
	keys := map[string]string{"no_dictionary": pinotconf.NoDictionaryList}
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
	"transaction_topic": "alluvium.commit.transaction.topic", "writable": "alluvium.writable", "path": "stream.KIND.topic.name",
	"compression": "stream.KIND.decoder.prop.compression", "registry": "stream.KIND.decoder.prop.schema.registry.type",
	"topic.consumption.rate.limit": "topic.consumption.rate.limit",
}

// streamOptionsOf is the inverse of streamOptions for one type of stream. It leaves out the options
// whose names need quotes.
func streamOptionsOf(kind string) map[string]string {
	names := map[string]string{}
	for name, key := range streamOptions {
		switch {
		case name == "path" && kind != "s3", name == "topic" && kind == "s3", name == "brokers" && kind != "kafka", strings.Contains(name, "."):
		default:
			names[strings.Replace(key, "KIND", kind, 1)] = "stream." + name
		}
	}
	return names
}

func badOption(name, value, want string) error {
	return sqlerr.New(sqlerr.InvalidParameter, "invalid value for option %q: %q", name, value).WithHint("The value must be %s.", want)
}

func split(v string) (out []string) {
	for name := range strings.SplitSeq(v, ",") {
		if name = strings.Trim(strings.TrimSpace(name), `"`); name != "" {
			out = append(out, name)
		}
	}
	return out
}

// setMetrics makes the listed columns the table's only metrics.
func (t *Table) setMetrics(list string) error {
	names, err := t.columnList(list)
	if err != nil {
		return err
	}
	for i := range t.Schema.Fields {
		if f := &t.Schema.Fields[i]; slices.Contains(names, f.Name) {
			f.Role = schema.Metric
		} else if f.Role == schema.Metric {
			f.Role = schema.Dimension
		}
	}
	return nil
}

// columnList resolves a comma-separated list of columns.
func (t *Table) columnList(value string) (list []string, err error) {
	for _, name := range split(value) {
		i, err := t.Find(name)
		if err != nil {
			return nil, err
		}
		list = append(list, t.Schema.Fields[i].Name)
	}
	return list, nil
}

// withListOptions adds a setter for each of listOptions to setters, and returns setters.
func withListOptions(setters map[string]func(*Table, string) error) map[string]func(*Table, string) error {
	for name, list := range listOptions {
		setters[name] = func(t *Table, v string) error {
			columns, err := t.columnList(v)
			pinotconf.SetListedColumns(&t.config.Indexing, list, columns)
			return err
		}
	}
	return setters
}

func (t *Table) setSortedBy(value string) error {
	columns, err := t.columnList(value)
	if len(columns) > 1 {
		return sqlerr.New(sqlerr.InvalidParameter, "sorting by more than one column is not supported yet")
	}
	t.config.Indexing.SortedColumn = cmp.Or(columns...)
	return err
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
	s := t.config.Stream
	if s == nil {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(t.streamOptions)) {
		// The config parser leaves the keys that it does not recognize in Properties. Reject such a
		// key unless the stream source reads it.
		if _, left := s.Properties[key]; left && !known(s, key) {
			return unrecognized(t.streamOptions[key]).WithDetail("Streams of type %s do not have this option.", s.Kind)
		}
	}
	return nil
}

// Set applies table options. It applies time_column, stream and mode first, because other options
// depend on them. It applies config and the stream options last, and together, because they are
// valid only as a whole.
func (t *Table) Set(list []*pg.Node) error {
	values := map[string]string{}
	for _, n := range list {
		d := n.GetDefElem()
		name := optionName(d)
		if _, twice := values[name]; twice {
			return sqlerr.New(sqlerr.InvalidParameter, "option %q specified more than once", name)
		}
		values[name] = OptionText(d.Arg)
		t.OptionBytes += len(name) + len(values[name])
		if err := t.interrupted(); err != nil {
			return err
		}
		const copies = 4 // options become JSON, which is decoded again to validate and to authorize it
		if err := t.Literals.Memory.Reserve(copies * int64(fn.ParsedBytes([]byte(values[name])))); err != nil {
			return err
		}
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
	return t.applyPatches()
}

// CheckTemporary rejects the options that would change a table's rows, because a temporary table ignores its
// config. Options that affect only speed, such as indexes, are harmless.
func (t *Table) CheckTemporary() error {
	option := ""
	switch c := t.config; {
	case t.Type == schema.Realtime || c.Stream != nil:
		option = "a stream"
	case t.isUpsertOrDedup():
		option = "upsert or dedup mode"
	case c.Retention > 0:
		option = "a retention period"
	default:
		return nil
	}
	return sqlerr.Unsupported("a temporary table with " + option)
}

// applyPatches merges t.patches into the config. Warnings are left to the controller, which receives
// the merged document.
func (t *Table) applyPatches() error {
	if len(t.patches) == 0 {
		return nil
	}
	// The document of a stream table cannot have an enforced key. checkRules decides what becomes of it.
	undecided := t.config.UniqueKey && t.Type == schema.Realtime
	if undecided {
		t.config.UniqueKey = false
	}
	doc, err := pinotconf.PatchTable(t.document(), t.patches)
	if err != nil {
		return err
	}
	cfg, name, typ, err := pinotconf.ParseDeclaredTable(doc)
	if err == nil && name != t.Schema.Name {
		err = fmt.Errorf("tableName %q and the name of the table, %q, differ", name, t.Schema.Name)
	}
	if err != nil {
		_, secrets, _ := redact.HideSecrets(doc) // on error, these are the secrets before it
		return sqlerr.New(sqlerr.InvalidParameter, "%s", InSQLTerms(configErrorPrefix+strings.ReplaceAll(secrets.Redact(err.Error()), "\n", "; ")))
	}
	cfg.UniqueKey = cfg.UniqueKey || undecided
	t.config, t.Type, t.patches = cfg, typ, nil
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

// patchStream sets a key of streamConfigs.
func (t *Table) patchStream(key, value string) {
	t.patches = append(t.patches, map[string]any{"tableIndexConfig": map[string]any{"streamConfigs": map[string]any{key: value}}})
}

func (t *Table) setStream(kind string) error {
	kind = strings.ToLower(kind)
	if !slices.Contains(schema.StreamKinds(), kind) {
		return badOption("stream", kind, schema.FormatStreamKinds(""))
	}
	t.Type, t.streamKind = schema.Realtime, kind
	t.patchStream("streamType", kind)
	return nil
}

// setEncryption sets the S3 encryption mode, and clears the KMS key unless the mode is SSE-KMS.
func (t *Table) setEncryption(mode string) error {
	e := &t.config.Encryption
	e.SSE = ""
	for sse, name := range pinotconf.EncryptionModes {
		if strings.EqualFold(mode, name) {
			e.SSE = sse
		}
	}
	if mode != "" && e.SSE == "" {
		return badOption("encryption", strings.ToLower(mode), "sse-s3 or sse-kms")
	}
	if !strings.EqualFold(mode, "SSE-KMS") {
		e.KMSKey = ""
	}
	return nil
}

// InheritKey copies the encryption config of from, which may be nil, unless t has its own.
func (t *Table) InheritKey(from *schema.Table) {
	if from != nil {
		t.config.Encryption = cmp.Or(t.config.Encryption, from.Config.Encryption)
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

func (t *Table) setMode(mode string) error {
	t.config.Upsert, t.config.Dedup = nil, nil
	switch strings.ToLower(mode) {
	case "":
	case "upsert":
		t.config.Upsert = &schema.UpsertConfig{}
	case "partial_upsert":
		t.config.Upsert = &schema.UpsertConfig{Partial: true}
	case "dedup":
		t.config.Dedup = &schema.DedupConfig{}
	default:
		return badOption("mode", mode, "upsert, partial_upsert or dedup")
	}
	return nil
}

// keyList resolves the value of an option that lists the columns of a key. The list is a CSV record, so
// that it can hold any column name.
func (t *Table) keyList(option, list, what string) ([]string, error) {
	r := csv.NewReader(strings.NewReader(list))
	r.TrimLeadingSpace = true
	record, err := r.Read()
	if err != nil {
		return nil, badOption(option, list, "a list of columns")
	}
	var names []*pg.Node
	for _, name := range record {
		names = append(names, sqltree.StringNode(name))
	}
	return t.keyFields(names, nil, what, -1)
}

func (t *Table) setBucketKey(list string) (err error) {
	t.config.BucketKey, err = t.keyList("bucket_key", list, "the bucket key")
	return err
}

// ChangesBuckets reports whether an existing table gets another bucket count or bucket key.
func (t *Table) ChangesBuckets() bool {
	return max(t.config.Buckets, 1) != int(t.old.Buckets()) || !slices.Equal(t.config.BucketKey, t.old.Config.BucketKey)
}

// ChangesOnlyBuckets reports whether a is an ALTER TABLE that only sets or resets the options buckets and
// bucket_key. a may be nil.
func ChangesOnlyBuckets(a *pg.AlterTableStmt) bool {
	for _, n := range a.GetCmds() {
		c := n.GetAlterTableCmd()
		if c.Subtype != pg.AlterTableType_AT_SetRelOptions && c.Subtype != pg.AlterTableType_AT_ResetRelOptions {
			return false
		}
		for _, option := range c.Def.GetList().GetItems() {
			if name := optionName(option.GetDefElem()); name != "buckets" && name != "bucket_key" {
				return false
			}
		}
	}
	return a != nil
}

// setPrimaryKey names the key columns without a PRIMARY KEY constraint. pg_dump adds constraints
// only after the rows, but a mode needs its key when the table is created.
func (t *Table) setPrimaryKey(list string) error {
	key, err := t.keyList("primary_key", list, "a primary key")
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

// keyOption returns the setter for an option of an upsert table whose value is a column name.
func keyOption(option string, set func(*schema.UpsertConfig, string)) func(*Table, string) error {
	return func(t *Table, name string) error {
		if t.config.Upsert == nil {
			return sqlerr.New(sqlerr.InvalidParameter, "option %q requires mode = upsert", option)
		}
		i, err := t.Find(name)
		if err != nil {
			return err
		}
		set(t.config.Upsert, t.Schema.Fields[i].Name)
		return nil
	}
}

func (t *Table) isUpsertOrDedup() bool { return t.config.Upsert != nil || t.config.Dedup != nil }

func (t *Table) setStreamKey(key, value string) error {
	option := "stream." + key
	if long, ok := streamOptions[key]; ok {
		return t.setStreamProperty(option, strings.Replace(long, "KIND", t.streamKind, 1), value)
	}
	return t.setStreamProperty(option, option, value)
}

// setStreamProperty sets a key of streamConfigs. option is the name of the SQL option that sets the
// key, for error messages.
func (t *Table) setStreamProperty(option, key, value string) error {
	if t.streamKind == "" {
		return sqlerr.New(sqlerr.InvalidParameter, "option %q requires stream = %s", option, schema.FormatStreamKinds("'"))
	}
	if t.streamOptions == nil {
		t.streamOptions = map[string]string{}
	}
	t.streamOptions[key] = option
	t.patchStream(key, value)
	return nil
}

func (t *Table) setTimeColumn(name string) error {
	if name == "" {
		t.config.TimeColumn = ""
		return nil
	}
	i, err := t.Find(name)
	if err != nil {
		return err
	}
	f := &t.Schema.Fields[i]
	t.config.TimeColumn = f.Name
	if f.Role == schema.DateTime {
		return nil
	}
	switch {
	case f.Type.IsTime(): // keeps any format that time_formats has declared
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
	i := t.Schema.Index(t.config.TimeColumn)
	if i < 0 {
		return sqlerr.New(sqlerr.InvalidParameter, "option %q requires option time_column", "time_format")
	}
	t.Schema.Fields[i].Format = format
	return nil
}

// retentionUnits lists the time units that the retention option accepts, in the singular.
var retentionUnits = map[string]time.Duration{
	"minute": time.Minute, "min": time.Minute, "hour": time.Hour, "h": time.Hour, "day": 24 * time.Hour, "d": 24 * time.Hour, "week": 7 * 24 * time.Hour,
}

// monthsPerUnit lists the calendar units that the retention option accepts, in the singular.
var monthsPerUnit = map[string]int{"month": 1, "year": 12}

// maxRetentionMonths is about the range of a time.Duration.
const maxRetentionMonths = 290 * 12

// mostDaysIn returns the largest number of days in n consecutive months. Pinot's table config has no
// calendar units, so they are stored as days, and rounding up ensures that no row expires early.
func mostDaysIn(n int) (days int) {
	for month := range time.Month(48) { // one cycle of leap years
		from := time.Date(1901, 1+month, 1, 0, 0, 0, 0, time.UTC)
		days = max(days, int(from.AddDate(0, n, 0).Sub(from)/(24*time.Hour)))
	}
	return days
}

// snapshotUnits lists the units of snapshot_retention, without a trailing s.
var snapshotUnits = map[string]time.Duration{
	"": time.Second, "sec": time.Second, "second": time.Second, "m": time.Minute, "min": time.Minute, "minute": time.Minute,
	"h": time.Hour, "hour": time.Hour, "d": 24 * time.Hour, "day": 24 * time.Hour,
}

func (t *Table) setSnapshotRetention(text string) error {
	if text = strings.ToLower(strings.TrimSpace(text)); text == "" {
		t.config.SnapshotRetention = nil
		return nil
	}
	number := strings.TrimRight(text, "abcdefghijklmnopqrstuvwxyz ")
	n, err := strconv.Atoi(number)
	size := snapshotUnits[strings.TrimSuffix(strings.TrimSpace(text[len(number):]), "s")]
	if err != nil || n < 0 || size == 0 || n > int(schema.MaxSnapshotRetention/size) {
		return badOption("snapshot_retention", text, "a duration in seconds, minutes or hours of at most one day, such as '15 min'")
	}
	t.config.SnapshotRetention = new(time.Duration(n) * size)
	return nil
}

func (t *Table) setRetention(text string) (err error) {
	t.config.Retention, err = ParsePeriod("retention", text)
	return err
}

// ParsePeriod parses the value of an option such as retention. It returns 0 for an empty value.
func ParsePeriod(option, text string) (time.Duration, error) {
	if text = strings.ToLower(strings.TrimSpace(text)); text == "" {
		return 0, nil
	}
	digits := strings.IndexFunc(text, func(r rune) bool { return r < '0' || r > '9' })
	n, unit := text, ""
	if digits > 0 {
		n, unit = text[:digits], strings.TrimSpace(text[digits:])
	}
	count, err := strconv.Atoi(n)
	unit = strings.TrimSuffix(unit, "s")
	if months := monthsPerUnit[unit]; months > 0 && count <= maxRetentionMonths/months {
		count, unit = mostDaysIn(count*months), "day"
	}
	size := retentionUnits[unit]
	if err != nil || count < 1 || size == 0 || int64(count) > math.MaxInt64/int64(size) {
		return 0, badOption(option, text, "a duration in minutes, hours, days, weeks, months or years, such as '30 days'")
	}
	return time.Duration(count) * size, nil
}
