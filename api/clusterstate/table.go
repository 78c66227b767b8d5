package clusterstate

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/redact"
)

// DecodeTable returns the current definition of a table of the cluster state. The slices, maps and pointers in
// its config are shared, and must not be modified.
func DecodeTable(t *pb.Table) (*schema.Table, error) {
	return DecodeTableAt(t, t.GetSchemaVersion())
}

// DecodeTableAt is like DecodeTable, but uses an older version of the schema, typically a segment's
// schema_version. A replica that re-ingests the segment's offset range must decode the records with
// that schema to get the same rows.
func DecodeTableAt(t *pb.Table, version uint32) (*schema.Table, error) {
	return decodeTable(t, version, false)
}

// DecodeTableAsOf is like DecodeTableAt, but the columns have the names that they had in that
// schema version. Time travel queries use it.
func DecodeTableAsOf(t *pb.Table, version uint32) (*schema.Table, error) {
	return decodeTable(t, version, true)
}

func decodeTable(t *pb.Table, version uint32, then bool) (*schema.Table, error) {
	stored := SchemaAt(t, version)
	if stored == nil {
		return nil, fmt.Errorf("table %q has no schema version %d", t.GetName(), version)
	}
	past, err := DecodeSchema(stored)
	if err != nil {
		return nil, fmt.Errorf("invalid schema of table %q: %w", t.GetName(), err)
	}
	past.Name, past.Version = t.GetName(), version
	past.NextColumnID, past.NextConstraintID = t.GetSchema().GetNextColumnId(), t.GetSchema().GetNextConstraintId()
	config, err := fullConfig(t)
	if err != nil {
		return nil, fmt.Errorf("could not read the config of table %q: %w", t.GetName(), err)
	}
	cfg, name, typ, err := parseConfig(config)
	if err != nil {
		return nil, fmt.Errorf("invalid config of table %q: %s", t.GetName(), redact.Secrets(t.GetSecrets()).Redact(err.Error()))
	}
	sch, names := past.Clone(), currentNames(t, stored)
	sch.UseCurrentNames(names)
	cfg.Indexing = cfg.Indexing.For(sch)
	was, err := configAt(t, version)
	if err != nil {
		return nil, err
	}
	if was != nil {
		cfg.Ingestion = was.Ingestion
		if was.TimeColumn == "" {
			cfg.TimeColumn = ""
		}
		if was.Temporal == nil && !then { // to a query, a table that gained versioning later was empty before
			cfg.Temporal = nil
		}
	}
	if then {
		sch, cfg = past, cfg.Renamed(names)
	}
	def := schema.NewTable(t.GetId(), t.GetVersion(), name, typ, sch, cfg)
	def.BucketLayout, def.Visible().BucketLayout = LayoutID(t), LayoutID(t)
	def.FormerSortColumns, def.Visible().FormerSortColumns = t.FormerSortColumns, t.FormerSortColumns
	return def, nil
}

// configAt returns the config under which the rows of a schema version were ingested, or nil if the current
// config ingests them in the same way. Its ingestion rules use the current names of the columns.
func configAt(t *pb.Table, version uint32) (*schema.TableConfig, error) {
	for _, h := range t.GetSchemaHistory() {
		if h.GetVersion() < version || len(h.GetConfigJson()) == 0 {
			continue
		}
		old, _, _, err := parseConfig(h.GetConfigJson())
		if err != nil {
			return nil, fmt.Errorf("invalid config of table %q at schema version %d: %w", t.GetName(), h.GetVersion(), err)
		}
		names := map[string]string{}
		for _, was := range h.Columns {
			if now := ColumnOf(t.GetSchema(), was.Id); now != nil && now.Name != was.Name {
				names[now.Name] = was.Name
			}
		}
		old.Ingestion = old.Ingestion.Renamed(names)
		return old, nil
	}
	return nil, nil
}

// SchemaAt returns a version of a table's schema, or nil if the table has no such version.
func SchemaAt(t *pb.Table, version uint32) *pb.Schema {
	if version == t.GetSchemaVersion() {
		return t.GetSchema()
	}
	for _, h := range t.GetSchemaHistory() {
		if h.GetVersion() == version {
			return h
		}
	}
	return nil
}

// DroppedColumns returns the IDs of the columns that only older versions of a table's schema have, under
// each name that they had, in lower case. Segments and backups may still store their values.
func DroppedColumns(t *pb.Table) map[string][]uint32 {
	current, dropped := map[uint32]bool{}, map[string][]uint32{}
	for _, c := range t.GetSchema().GetColumns() {
		current[c.Id] = true
	}
	for _, past := range t.GetSchemaHistory() {
		for _, c := range past.Columns {
			if name := strings.ToLower(c.Name); !current[c.Id] && !slices.Contains(dropped[name], c.Id) {
				dropped[name] = append(dropped[name], c.Id)
			}
		}
	}
	return dropped
}

// currentNames maps the column names of a possibly older version of a table's schema to the current
// names, which configs and queries use. It omits the names that have not changed.
func currentNames(t *pb.Table, past *pb.Schema) map[string]string {
	names, taken := map[uint32]string{}, map[string]bool{}
	for _, c := range t.GetSchema().GetColumns() {
		names[c.Id], taken[c.Name] = c.Name, true
	}
	renames := map[string]string{}
	for _, c := range past.Columns {
		switch now := names[c.Id]; {
		case now != "" && now != c.Name:
			renames[c.Name] = now
		case now == "" && taken[c.Name]: // the column was dropped and its name was reused
			renames[c.Name] = fmt.Sprintf("%s (dropped column %d)", c.Name, c.Id)
		}
	}
	return renames
}

// Visible reports whether new queries see seg: it is neither staged nor retired.
func Visible(seg *pb.Segment) bool { return !seg.GetStaged() && seg.GetRetiredMicros() == 0 }

// fullConfig returns a table's config with the redacted secrets restored, if t includes them.
func fullConfig(t *pb.Table) ([]byte, error) {
	if len(t.GetSecrets()) == 0 {
		return t.GetConfigJson(), nil
	}
	for _, secret := range t.GetSecrets() {
		// An archive that is replayed without the cluster secret has encrypted values. Its commands must have
		// the same effects, so the placeholders stand in for them.
		if !json.Valid([]byte(secret)) {
			return t.GetConfigJson(), nil
		}
	}
	return redact.RestoreStored(t.GetConfigJson(), t.GetSecrets())
}

// WithoutSecrets returns t without its credentials, for which its config holds only placeholders.
// It does not modify t.
func WithoutSecrets(t *pb.Table) *pb.Table {
	if len(t.GetSecrets()) == 0 {
		return t
	}
	out := proto.CloneOf(t)
	out.Secrets = nil
	return out
}

// StreamTable returns a minimal table config with the given streamConfigs, for inspecting a stream.
func StreamTable(name string, streamConfigs map[string]string) json.RawMessage {
	none := struct{}{}
	out, err := json.Marshal(map[string]any{"tableName": name, "tableType": schema.Realtime, "segmentsConfig": none, "tenants": none, "metadata": none,
		"tableIndexConfig": map[string]any{"streamConfigs": streamConfigs}})
	if err != nil {
		panic(err) // strings always marshal
	}
	return out
}
