package state

import (
	"iter"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// maxVersions limits the version history of a table.
const maxVersions = 100

func versionKey(v *pb.TableVersion) string { return partitionKey(v.GetTableId(), v.GetVersion()) }

func versionChange(v *pb.TableVersion) *pb.Change {
	return &pb.Change{Entity: &pb.Change_TableVersion{TableVersion: v}}
}

// TableVersions iterates over a table's retained definitions, oldest first.
func (s *State) TableVersions(tableID uint32) iter.Seq[*pb.TableVersion] {
	return valuesWithPrefix(s.versions, key32(tableID))
}

// TableVersion returns one version of a table's definition, or nil if the history does not have it.
func (s *State) TableVersion(tableID, version uint32) *pb.TableVersion {
	v, _ := s.versions.Get(partitionKey(tableID, version))
	return v
}

// define stores a new version of a table's definition and adds it to the version history.
func (t *tx) define(tab *pb.Table, change string) {
	old := t.Table(tab.Id)
	tab.Version = old.GetVersion() + 1
	t.setTable(tab)
	if old != nil && old.SchemaVersion != tab.SchemaVersion {
		for _, seg := range t.writeSegments(tab) {
			t.endWritten(tab, seg, "schema")
		}
		if tab.Temporal {
			t.recordTableChange(tab, nil)
		}
	}
	t.setVersion(&pb.TableVersion{Version: tab.Version, TimeMicros: t.cmd.TimeMicros, User: t.cmd.User, Change: change}, tab)
	for v := t.firstVersion(tab.Id); v.Version+maxVersions <= tab.Version; v = t.firstVersion(tab.Id) {
		t.dropVersion(v)
	}
}

func (t *tx) firstVersion(tableID uint32) *pb.TableVersion {
	for v := range t.TableVersions(tableID) {
		return v
	}
	return nil
}

func (t *tx) setVersion(v *pb.TableVersion, tab *pb.Table) {
	v.TableId, v.SchemaVersion, v.SchemaJson, v.ConfigJson = tab.Id, tab.SchemaVersion, tab.SchemaJson, tab.ConfigJson
	t.versions.Set(versionKey(v), v)
	t.changed(versionChange(v))
}

func (t *tx) dropVersion(v *pb.TableVersion) {
	t.versions.Delete(versionKey(v))
	c := versionChange(v)
	c.Deleted = true
	t.changed(c)
}

func (t *tx) dropVersions(tableID uint32) {
	for v := t.firstVersion(tableID); v != nil; v = t.firstVersion(tableID) {
		t.dropVersion(v)
	}
}

// changeTable replaces a table's schema, config or both. The proposer has validated the change
// against the expected table version.
func (t *tx) changeTable(c *pb.ChangeTable) (proto.Message, error) {
	old, err := t.tableAt(c.TableId, c.ExpectedVersion)
	switch {
	case err != nil:
		return nil, err
	case len(c.SchemaJson) > 0 && len(c.Columns) == 0 && c.Name == "":
		return nil, apierr.Invalid("the schema has no columns")
	}
	if err := t.checkRename(old, c); err != nil {
		return nil, err
	}
	if err := t.changeOther(old, c); err != nil {
		return nil, err
	}
	tab := clone(old)
	if c.Name != "" {
		t.rename(tab, c.Name)
	}
	if len(c.SchemaJson) > 0 {
		known, err := knownColumns(old, c)
		if err != nil {
			return nil, err
		}
		t.applySchema(tab, c, known)
		t.setSchema(&pb.Schema{Name: tab.Name, Version: t.Schema(tab.Name).GetVersion() + 1, Json: c.SchemaJson})
	}
	if len(c.ConfigJson) > 0 {
		tab.ConfigJson, tab.Secrets = c.ConfigJson, c.Secrets
	}
	if c.Validated {
		if err := t.abortFileLoads(tab.Id, "ALTER TABLE rewrote or validated the rows of the table during the load"); err != nil {
			return nil, err
		}
	}
	t.setKeys(tab, c.Keys)
	t.define(tab, c.Change)
	return tab, nil
}

// applySchema sets the table's schema. A change that lists no columns only renames the table, so it
// does not increment the schema version.
func (t *tx) applySchema(tab *pb.Table, c *pb.ChangeTable, known map[string]uint32) {
	if len(c.Columns) == 0 {
		tab.SchemaJson = c.SchemaJson
		return
	}
	writable := tab.WritableOldVersions
	t.changeSchema(tab, c.SchemaJson, c.Columns, known)
	if c.AppendsColumns {
		tab.WritableOldVersions = writable + 1
	}
	if c.NewIngestion {
		tab.SchemaHistory[len(tab.SchemaHistory)-1].ConfigJson = tab.ConfigJson
	}
}

// changeOther applies the schema and config change to the other table of a hybrid table.
func (t *tx) changeOther(tab *pb.Table, c *pb.ChangeTable) error {
	other := t.Counterpart(tab)
	switch {
	case c.Counterpart != nil && other == nil:
		return apierr.Conflict("table %s_%s is not part of a hybrid table", tab.Name, tab.Type)
	case c.Counterpart != nil && c.Counterpart.ExpectedVersion != other.Version:
		return apierr.Conflict("table %s_%s was modified concurrently (version %d, expected %d)",
			other.Name, other.Type, other.Version, c.Counterpart.ExpectedVersion)
	case other == nil || len(c.SchemaJson) == 0 && len(c.Counterpart.GetConfigJson()) == 0:
		return nil
	}
	known, err := knownColumns(other, c)
	if err != nil {
		return err
	}
	other = clone(other)
	if c.Name != "" {
		t.rename(other, c.Name)
	}
	if len(c.SchemaJson) > 0 {
		t.applySchema(other, c, known)
	}
	if len(c.Counterpart.GetConfigJson()) > 0 {
		other.ConfigJson, other.Secrets = c.Counterpart.ConfigJson, c.Counterpart.Secrets
	}
	t.setKeys(other, c.Keys)
	t.define(other, c.Change)
	return nil
}

// knownColumns maps column names to the IDs that they must keep: those of renamed columns, and of
// columns restored from an older schema.
func knownColumns(tab *pb.Table, c *pb.ChangeTable) (map[string]uint32, error) {
	out := map[string]uint32{}
	if c.RestoreSchemaVersion != 0 {
		for _, old := range clusterstate.ColumnIDsAt(tab, c.RestoreSchemaVersion) {
			out[old.Name] = old.Id
		}
	}
	for _, next := range slices.Sorted(maps.Keys(c.Renamed)) { // sorted, because errors must be deterministic
		old := c.Renamed[next]
		for _, col := range tab.ColumnIds {
			if col.Name == old {
				out[next] = col.Id
			}
		}
		if out[next] == 0 {
			return nil, apierr.NotFound("table %q has no column %q to rename", tab.Name, old)
		}
	}
	return out, nil
}

// batch applies several commands atomically.
func (t *tx) batch(c *pb.Batch) (proto.Message, error) {
	outer := t.cmd
	defer func() { t.cmd = outer }()
	for _, part := range c.Commands {
		if part.GetBatch() != nil {
			return nil, apierr.Invalid("command batches cannot be nested")
		}
		t.cmd = clone(part)
		t.cmd.User, t.cmd.TimeMicros = outer.User, outer.TimeMicros
		if _, err := t.run(t.cmd); err != nil {
			return nil, err
		}
	}
	return nil, nil
}
