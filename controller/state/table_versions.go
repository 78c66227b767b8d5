package state

import (
	"cmp"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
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

// define stores a new version of a table's definition and adds it to the version history. converted has the IDs of the
// columns whose values the change has moved to new columns.
func (t *tx) define(tab *pb.Table, change string, converted ...uint32) {
	old := t.Table(tab.Id)
	// No other session has seen the old version if the table is still uncommitted, or if this command created that version.
	if v := t.TableVersion(tab.Id, old.GetVersion()); v != nil && (old.Pending != nil || t.base.TableVersion(tab.Id, v.Version) == nil) {
		v = clusterstate.ShallowCopy(v)
		v.Intermediate = true
		t.versions.Set(versionKey(v), v) // watchers do not need the flag
	}
	tab.Version = old.GetVersion() + 1
	inheritSortColumns(tab, old)
	t.setTable(tab)
	t.markKeys(old, tab)
	if old != nil && old.SchemaVersion != tab.SchemaVersion {
		for _, seg := range t.writeSegments(tab) {
			t.endWritten(tab, seg, "schema")
		}
		if tab.Temporal {
			t.recordTableChange(tab, nil)
		}
	}
	t.setVersion(&pb.TableVersion{Version: tab.Version, TimeMicros: t.cmd.TimeMicros, User: t.cmd.User, Change: change, ConvertedColumns: converted}, tab)
	for v := t.firstVersion(tab.Id); v.Version+maxVersions <= tab.Version; v = t.firstVersion(tab.Id) {
		t.dropVersion(v)
	}
}

// inheritSortColumns records in tab that it has the rows of from, in their order. from may be nil.
func inheritSortColumns(tab, from *pb.Table) {
	inherited := sortColumns(from)
	if len(inherited) == 0 {
		return
	}
	known := sortColumns(tab)
	for _, id := range inherited {
		if !slices.Contains(known, id) {
			tab.FormerSortColumns = append(tab.FormerSortColumns, id)
		}
	}
}

func sortColumns(tab *pb.Table) []uint32 {
	def, _ := clusterstate.DecodeTable(clusterstate.WithoutSecrets(tab)) // nil if there is no valid table
	return def.SortColumns()
}

func (t *tx) firstVersion(tableID uint32) *pb.TableVersion {
	for v := range t.TableVersions(tableID) {
		return v
	}
	return nil
}

func (t *tx) setVersion(v *pb.TableVersion, tab *pb.Table) {
	v.TableId, v.SchemaVersion, v.Schema, v.ConfigJson = tab.Id, tab.SchemaVersion, tab.Schema, tab.ConfigJson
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
	case c.Schema != nil && len(c.Schema.Columns) == 0:
		return nil, apierr.Invalid("the schema has no columns")
	}
	if err := cmp.Or(t.checkRename(old, c), t.CheckUnmasked(old, c.ReplacedColumns)); err != nil {
		return nil, err
	}
	if err := t.changeOther(old, c); err != nil {
		return nil, err
	}
	tab := CloneWithoutHistory(old)
	tab.SchemaHistory = slices.Clip(old.SchemaHistory) // shared, because old schemas never change
	if c.Name != "" {
		t.rename(tab, c.Name)
	}
	if c.Schema != nil {
		if err := t.checkFrozenColumns(old, c.Schema); err != nil {
			return nil, err
		}
		t.applySchema(tab, c)
		t.replaceSchema(tab.Name, c.Schema)
	}
	if len(c.ConfigJson) > 0 {
		tab.ConfigJson, tab.Secrets = c.ConfigJson, c.Secrets
	}
	tab.StreamEnds = streamEndsAfter(tab.StreamEnds, c)
	var converted []uint32
	if c.Validated {
		converted = c.ReplacedColumns // a rollback also replaces columns, but rewrites no rows
		if err := t.abortRowChangingLoads(tab.Id, "ALTER TABLE rewrote or validated the rows of the table during the load"); err != nil {
			return nil, err
		}
	}
	tab.UniqueKey = c.UniqueKey
	tab.LastBucket += c.AddedBuckets // the first write to a new bucket creates its partition
	if c.AddsVersioning {
		if err := t.addVersioning(tab); err != nil {
			return nil, err
		}
	}
	t.define(tab, c.Change, converted...)
	return tab, nil
}

// streamEndsAfter returns the stream ends of a table after the change c. Only a new subscription moves the table's
// start; new credentials, for example, do not.
func streamEndsAfter(ends []*pb.StreamEnd, c *pb.ChangeTable) []*pb.StreamEnd {
	if c.NewSubscription {
		return c.StreamEnds
	}
	for _, end := range c.StreamEnds {
		if len(end.Offsets) == 0 {
			ends, _ = clusterstate.WithMissingStream(ends, end.Fingerprint)
		}
	}
	return ends
}

// CloneWithoutHistory returns a deep copy of tab without its old schemas, which can be far larger than the rest.
func CloneWithoutHistory(tab *pb.Table) *pb.Table {
	shallow := clusterstate.ShallowCopy(tab)
	shallow.SchemaHistory = nil
	return clone(shallow)
}

// addVersioning makes a table temporal. Its rows belong to no commit, so they are retired, and the
// transaction writes them again. A table that is temporal already can gain a period until its first row.
func (t *tx) addVersioning(tab *pb.Table) error {
	if tab.Temporal {
		if t.written(tab.Id) == clusterstate.Layouts(tab)[0].Position {
			return nil
		}
		return api.Errorf(api.ErrUnsupported.Code,
			"cannot add a period to table %q, because that would change the meaning of its history; use ADD PERIOD before ADD SYSTEM VERSIONING", tab.Name)
	}
	t.truncate(t.Table(tab.Id))
	for _, seg := range slices.Collect(t.TableSegments(tab.Id)) {
		// Its blocks lack the operation column of a temporal table, so no server could replay them.
		if seg.Status == pb.SegmentStatus_SEGMENT_ENDED || seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED {
			t.dropSegment(seg)
		}
	}
	t.expireSnapshots(tab.Id)
	tab.Temporal = true
	tab.Layouts = []*pb.BucketLayout{{Buckets: uint32(clusterstate.Buckets(tab)), Position: t.written(tab.Id)}}
	return nil
}

// applySchema sets the table's schema, and keeps the old version for the existing segments.
func (t *tx) applySchema(tab *pb.Table, c *pb.ChangeTable) {
	if !c.KeepSchemaVersion {
		old := clone(tab.Schema)
		old.Version, old.ReplacedIndex, old.Document = tab.SchemaVersion, t.Index, nil
		if c.NewIngestion {
			old.ConfigJson = tab.ConfigJson
		}
		tab.SchemaHistory = append(tab.SchemaHistory, old)
		tab.SchemaVersion++
		tab.WritableOldVersions++
		if !c.AppendsColumns {
			tab.WritableOldVersions = 0
		}
	}
	tab.Schema = c.Schema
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
	case other == nil || c.Schema == nil && len(c.Counterpart.GetConfigJson()) == 0:
		return nil
	}
	other = clone(other)
	if c.Name != "" {
		t.rename(other, c.Name)
	}
	if c.Schema != nil {
		t.applySchema(other, c)
	}
	if len(c.Counterpart.GetConfigJson()) > 0 {
		other.ConfigJson, other.Secrets = c.Counterpart.ConfigJson, c.Counterpart.Secrets
	}
	t.define(other, c.Change)
	return nil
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
		t.cmd.User, t.cmd.TimeMicros = cmp.Or(part.User, outer.User), outer.TimeMicros
		if _, err := t.run(t.cmd); err != nil {
			return nil, err
		}
	}
	return nil, nil
}
