package clusterstate

import (
	"encoding/json"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/redact"
)

// DecodeTable parses a table of the cluster state: schema and config from
// their documents, with the table's id, versions and column ids filled in.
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
	doc := schemaAt(t, version)
	if doc == nil {
		return nil, fmt.Errorf("table %q has no schema version %d", t.GetName(), version)
	}
	sch, _, err := pinotconf.ParsePinotSchema(doc)
	if err != nil {
		return nil, fmt.Errorf("invalid schema of table %q: %w", t.GetName(), err)
	}
	config, err := fullConfig(t)
	if err != nil {
		return nil, fmt.Errorf("could not read the config of table %q: %w", t.GetName(), err)
	}
	cfg, name, typ, _, err := pinotconf.ParsePinotTable(config)
	if err != nil {
		return nil, fmt.Errorf("invalid config of table %q: %s", t.GetName(), redact.Secrets(t.GetSecrets()).Redact(err.Error()))
	}
	sch.Version = version
	sch.NextColumnID = t.GetNextColumnId()
	if err := bindColumnIDs(sch, t, version); err != nil {
		return nil, err
	}
	cfg.Indexing = cfg.Indexing.For(sch)
	if err := ingestionAt(t, version, cfg); err != nil {
		return nil, err
	}
	if then {
		cfg = cfg.Renamed(renameBack(sch, t, version))
	}
	return schema.NewTable(t.GetId(), t.GetVersion(), name, typ, sch, cfg), nil
}

// ingestionAt sets cfg.Ingestion to the ingestion rules that applied at a schema version, adjusted
// for columns that have been renamed since.
func ingestionAt(t *pb.Table, version uint32, cfg *schema.TableConfig) error {
	for _, h := range t.GetSchemaHistory() {
		if h.GetVersion() < version || len(h.GetConfigJson()) == 0 {
			continue
		}
		old, _, _, _, err := pinotconf.ParsePinotTable(h.GetConfigJson())
		if err != nil {
			return fmt.Errorf("invalid config of table %q at schema version %d: %w", t.GetName(), h.GetVersion(), err)
		}
		was, names := map[uint32]string{}, map[string]string{}
		for _, c := range ColumnIDsAt(t, h.GetVersion()) {
			was[c.GetId()] = c.GetName()
		}
		for _, c := range t.GetColumnIds() {
			if name := was[c.GetId()]; name != "" && name != c.GetName() {
				names[c.GetName()] = name
			}
		}
		cfg.Ingestion = old.Ingestion.Renamed(names)
		break
	}
	return nil
}

// ColumnIDsAt returns the ids of a table's columns under the names that they had in
// a version of its schema, nil for an unknown version.
func ColumnIDsAt(t *pb.Table, version uint32) []*pb.ColumnID {
	for _, h := range t.GetSchemaHistory() {
		if h.GetVersion() == version && len(h.GetColumnIds()) > 0 {
			return h.GetColumnIds()
		}
	}
	if schemaAt(t, version) == nil {
		return nil
	}
	return t.GetColumnIds()
}

func schemaAt(t *pb.Table, version uint32) []byte {
	if version == t.GetSchemaVersion() {
		return t.GetSchemaJson()
	}
	for _, h := range t.GetSchemaHistory() {
		if h.GetVersion() == version {
			return h.GetJson()
		}
	}
	return nil
}

// bindColumnIDs sets the column IDs in a possibly older version of a schema, and renames its
// columns to their current names, which configs and queries use. Each column still reads the same
// field of the input records.
func bindColumnIDs(sch *schema.Schema, t *pb.Table, version uint32) error {
	ids := map[string]uint32{}
	for _, c := range ColumnIDsAt(t, version) {
		ids[c.GetName()] = c.GetId()
	}
	names, taken := map[uint32]string{}, map[string]bool{}
	for _, c := range t.GetColumnIds() {
		names[c.GetId()], taken[c.GetName()] = c.GetName(), true
	}
	renames := map[string]string{}
	for i := range sch.Fields {
		f := &sch.Fields[i]
		if f.ID = ids[f.Name]; f.ID == 0 {
			return fmt.Errorf("table %q: column %q has no id", t.GetName(), f.Name)
		}
		switch now := names[f.ID]; {
		case now != "" && now != f.Name:
			renames[f.Name] = now
		case now == "" && taken[f.Name]: // the column was dropped and its name was reused
			renames[f.Name] = fmt.Sprintf("%s (dropped column %d)", f.Name, f.ID)
		}
	}
	sch.UseCurrentNames(renames)
	return nil
}

// renameBack restores the field names of an older schema version, and returns a map from old to
// current names.
func renameBack(sch *schema.Schema, t *pb.Table, version uint32) map[string]string {
	names, now := map[uint32]string{}, map[string]string{}
	for _, c := range ColumnIDsAt(t, version) {
		names[c.GetId()] = c.GetName()
	}
	for i := range sch.Fields {
		if f := &sch.Fields[i]; names[f.ID] != "" && names[f.ID] != f.Name {
			now[names[f.ID]] = f.Name
			f.Name = names[f.ID]
		}
	}
	return now
}

// Visible reports whether new queries see seg: it is neither staged nor retired.
func Visible(seg *pb.Segment) bool { return !seg.GetStaged() && seg.GetRetiredMicros() == 0 }

// fullConfig returns a table's config with the redacted secrets restored, if t includes them.
func fullConfig(t *pb.Table) ([]byte, error) {
	if len(t.GetSecrets()) == 0 {
		return t.GetConfigJson(), nil
	}
	return redact.RestoreSecrets(t.GetConfigJson(), t.GetSecrets())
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
