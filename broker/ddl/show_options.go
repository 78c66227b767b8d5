package ddl

import (
	"encoding/csv"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// TableOptions returns the WITH options that would recreate a table, as name=value sorted by name.
// It omits the given indexes, which CREATE INDEX recreates.
func TableOptions(t *schema.Table, indexes []*Index) []string {
	return tableOptions(t, indexes, nil, true)
}

// NonTemporalOptions is like TableOptions, but omits what the temporal clauses of CREATE TABLE
// declare. pg_dump needs TableOptions, because it cannot print those clauses. It also omits the given
// star-trees, which CREATE MATERIALIZED VIEW recreates.
func NonTemporalOptions(t *schema.Table, indexes []*Index, rollups []*schema.StarTreeConfig) []string {
	return tableOptions(t, indexes, rollups, false)
}

func tableOptions(t *schema.Table, indexes []*Index, rollups []*schema.StarTreeConfig, withTemporal bool) []string {
	defer plan.AdmitParse(pinotconf.ParseBytes(t.Config.Raw))()
	def, err := Open(t)
	if err != nil {
		return nil
	}
	if !withTemporal {
		def.config.Temporal = nil
	}
	unnamed := map[*Index]string{}
	for _, x := range indexes {
		unnamed[x] = ""
	}
	def.DropIndexes(unnamed, nil)
	for _, tree := range rollups {
		def.DropRollup(tree)
	}
	found := def.takeOptions()
	if def.isUpsertOrDedup() || !t.Config.UniqueKey {
		found["primary_key"] = csvRecord(t.Schema.PrimaryKey)
	}
	def.takeMode(found)
	var metrics, paths, formats []string
	for i := range t.Schema.Fields {
		f := &t.Schema.Fields[i]
		if f.Role == schema.Metric {
			metrics = append(metrics, f.Name)
		}
		if f.Type.Elem().IsTime() && f.Format.Kind != schema.FormatTimestamp {
			formats = append(formats, f.Name+"="+f.Format.String())
		}
		if f.Path != "" && f.Path != f.Name {
			paths = append(paths, f.Name+"="+f.Path)
		} else if f == t.Schema.DocumentColumn() && (f.Path != "" || t.Source().HasStream()) {
			// By default, a stream table whose only non-generated column is jsonb stores each whole
			// record in it. This column reads the record field of the same name instead, so the
			// recreated table needs an explicit path.
			paths = append(paths, f.Name+"="+f.Name)
		}
	}
	found["metrics"] = strings.Join(metrics, ",")
	found["time_formats"] = strings.Join(formats, ",")
	found["paths"] = strings.Join(paths, ",")
	// Omit uniqueKey, because the PRIMARY KEY constraint sets it. A dump may add that constraint
	// only after CREATE TABLE.
	def.config.UniqueKey = false
	names := streamOptionsOf(def.streamKind)
	rest, stream := pinotconf.MarshalConfigOption(def.config, slices.Collect(maps.Keys(names)))
	for key, value := range stream {
		found[names[key]] = value
	}
	if string(rest) != "{}" {
		found["config"] = string(rest)
	}
	var out []string
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if found[name] != "" {
			out = append(out, name+"="+found[name])
		}
	}
	return out
}

// take returns a setting and resets it.
func take[T any](setting *T) (value T) {
	value, *setting = *setting, value
	return value
}

// takeOptions removes the settings that have their own options from the config, and returns the
// values of those options. "" stands for the default.
func (t *Table) takeOptions() map[string]string {
	cfg, encryption := t.config, take(&t.config.Encryption)
	found := map[string]string{
		"stream": t.streamKind, "time_column": take(&cfg.TimeColumn), "sorted_by": take(&cfg.Indexing.SortedColumn), "tiers": t.takeTiers(),
		"encryption": strings.ToLower(pinotconf.EncryptionModes[encryption.SSE]), "kms_key": encryption.KMSKey, "encryption_key": encryption.Key,
	}
	if i := t.Schema.Index(found["time_column"]); i >= 0 && !t.Schema.Fields[i].Type.IsTime() {
		found["time_format"] = t.Schema.Fields[i].Format.String()
	}
	if cfg.Retention > 0 && cfg.Retention%time.Minute == 0 { // the option has no smaller unit
		n, unit := pinotconf.InLargestUnit(take(&cfg.Retention))
		found["retention"] = fmt.Sprint(n, " ", strings.ToLower(unit))
	}
	if d := cfg.SnapshotRetention; d != nil && *d%time.Second == 0 {
		found["snapshot_retention"] = fmt.Sprintf("%.0f seconds", take(&cfg.SnapshotRetention).Seconds())
	}
	if n := take(&cfg.AutoColumns); n > 0 {
		found["auto_column_limit"] = strconv.Itoa(n)
	}
	if take(&cfg.Ingestion.Avro.WriterAliases) {
		found["avro_aliases"] = "true"
	}
	found["avro_reader_schema"] = take(&cfg.Ingestion.Avro.ReaderSchema)
	if n := take(&cfg.Replication); n > 0 {
		found["replication"] = strconv.Itoa(n)
	}
	if key := take(&cfg.BucketKey); len(key) > 0 {
		found["bucket_key"] = csvRecord(key)
	}
	if n := take(&cfg.Buckets); n > 1 {
		found["buckets"] = strconv.Itoa(n)
	}
	for option, tenant := range map[string]string{"server_tenant": take(&cfg.ServerTenant), "broker_tenant": take(&cfg.BrokerTenant)} {
		if tenant != schema.DefaultTenant {
			found[option] = tenant
		}
	}
	for option, list := range listOptions {
		found[option] = strings.Join(pinotconf.ListedColumns(&cfg.Indexing, list), ",")
		pinotconf.SetListedColumns(&cfg.Indexing, list, nil)
	}
	return found
}

// takeMode moves the upsert or dedup config to the options in found, if they can express all of it.
func (t *Table) takeMode(found map[string]string) {
	if d := t.config.Dedup; d != nil && *d == (schema.DedupConfig{}) {
		found["mode"], t.config.Dedup = "dedup", nil
	}
	u := t.config.Upsert
	if u == nil {
		return
	}
	mode, expressed := "upsert", &schema.UpsertConfig{Compare: u.Compare, Deleted: u.Deleted}
	if u.Partial {
		mode, expressed.Partial, expressed.Default = "partial_upsert", true, schema.Overwrite
	}
	if reflect.DeepEqual(u, expressed) {
		found["mode"], found["compare_by"], found["deleted_by"] = mode, u.Compare, u.Deleted
		t.config.Upsert = nil
	}
}

// csvRecord joins names with commas, and quotes those that need it.
func csvRecord(names []string) string {
	var b strings.Builder
	_ = csv.NewWriter(&b).WriteAll([][]string{names}) // writes to a strings.Builder cannot fail
	return strings.TrimSuffix(b.String(), "\n")
}
