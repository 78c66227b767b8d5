package ddl

import (
	"encoding/csv"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// TableOptions returns the WITH options that would recreate a table, as name=value sorted by name.
// It omits the given indexes, which CREATE INDEX recreates.
func TableOptions(t *schema.Table, indexes []*Index) []string {
	def, err := Open(t)
	if err != nil {
		return nil
	}
	for _, x := range indexes {
		def.DropIndex(x, "", nil)
	}
	found := map[string]string{}
	def.takeSegments(found)
	if delete(def.config, "buckets"); t.Buckets() > 1 {
		found["buckets"] = strconv.Itoa(int(t.Buckets()))
	}
	if def.isUpsertOrDedup() || !t.Config.UniqueKey {
		found["primary_key"] = csvRecord(t.Schema.PrimaryKey)
	}
	def.takeTenants(found)
	def.takeLists(found)
	def.takeTiers(found)
	found["encryption"], found["kms_key"] = strings.ToLower(def.take("encryptionConfig", "mode")), def.take("encryptionConfig", "kmsKeyId")
	found["encryption_key"] = def.take("encryptionConfig", "key")
	var metrics, paths []string
	for i := range t.Schema.Fields {
		f := &t.Schema.Fields[i]
		if f.Role == schema.Metric {
			metrics = append(metrics, f.Name)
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
	found["paths"] = strings.Join(paths, ",")
	if kind, ok := def.streams()["streamType"].(string); ok {
		found["stream"] = kind
		delete(def.streams(), "streamType")
	}
	delete(def.config, "tableName")
	delete(def.config, "tableType")
	// Omit uniqueKey, because the PRIMARY KEY constraint sets it. A dump may add that constraint
	// only after CREATE TABLE.
	delete(def.config, "uniqueKey")
	if rest := pruned(def.config); rest != nil {
		if doc, err := json.Marshal(rest); err == nil {
			found["config"] = string(doc)
		}
	}
	var out []string
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if found[name] != "" {
			out = append(out, name+"="+found[name])
		}
	}
	return out
}

// take removes a string value from a config section and returns the value.
func (t *Table) take(section, key string) string {
	s := t.section(section)
	v, _ := s[key].(string)
	if v != "" {
		delete(s, key)
	}
	return v
}

func (t *Table) takeSegments(found map[string]string) {
	const segments = "segmentsConfig"
	if name := t.take(segments, "timeColumnName"); name != "" {
		found["time_column"] = name
		if i := t.Schema.Index(name); i >= 0 && !t.Schema.Fields[i].Type.IsTime() {
			found["time_format"] = t.Schema.Fields[i].Format.String()
		}
	}
	if n, unit := t.take(segments, "retentionTimeValue"), t.take(segments, "retentionTimeUnit"); n != "" {
		found["retention"] = n + " " + strings.ToLower(unit)
	}
	found["replication"] = t.take(segments, "replication")
}

func (t *Table) takeTenants(found map[string]string) {
	const usual = "DefaultTenant"
	for _, role := range []string{"server", "broker"} {
		if name := t.take("tenants", role); name != usual {
			found[role+"_tenant"] = name
		}
	}
}

func (t *Table) takeLists(found map[string]string) {
	ix := t.section("tableIndexConfig")
	for option, key := range listOptions {
		var names []string
		switch v := ix[key].(type) {
		case string:
			names = []string{v}
		case []any:
			for _, n := range v {
				name, _ := n.(string)
				names = append(names, name)
			}
		}
		found[option] = strings.Join(names, ",")
		delete(ix, key)
	}
}

// pruned returns a config value without its empty parts, or nil if nothing remains.
func pruned(v any) any {
	switch v := v.(type) {
	case map[string]any:
		out := map[string]any{}
		for key, part := range v {
			if kept := pruned(part); kept != nil {
				out[key] = kept
			}
		}
		if len(out) == 0 {
			return nil
		}
		return out
	case []any:
		if len(v) == 0 {
			return nil
		}
	case string:
		if v == "" {
			return nil
		}
	}
	return v
}

// csvRecord joins names with commas, and quotes those that need it.
func csvRecord(names []string) string {
	var b strings.Builder
	_ = csv.NewWriter(&b).WriteAll([][]string{names}) // writes to a strings.Builder cannot fail
	return strings.TrimSuffix(b.String(), "\n")
}
