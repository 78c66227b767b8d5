package state

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/security/access"
)

// putSchema creates or replaces a schema that no table uses. The schema of a table changes with
// changeTable, because its IDs continue those of one version of the table.
func (t *tx) putSchema(c *pb.PutSchema) (proto.Message, error) {
	in := c.Schema
	if in.GetName() == "" || len(in.Columns) == 0 {
		return nil, apierr.Invalid("a schema must have a name and at least one column")
	}
	old := t.Schema(in.Name)
	switch {
	case old == nil && c.ExpectedVersion != 0:
		return nil, apierr.Conflict("schema %q was deleted concurrently", in.Name)
	case old != nil && c.Create:
		return nil, apierr.Conflict("schema %q already exists", in.Name)
	case old != nil && c.ExpectedVersion != 0 && c.ExpectedVersion != old.Version:
		return nil, apierr.Conflict("schema %q was modified concurrently (version %d, expected %d)", in.Name, old.Version, c.ExpectedVersion)
	case len(t.schemaUsers(in.Name)) > 0:
		return nil, apierr.Conflict("schema %q was modified concurrently: a table now uses it", in.Name)
	}
	return t.replaceSchema(in.Name, in), nil
}

// replaceSchema stores s as the next version of the schema with the given name, and returns that
// version.
func (t *tx) replaceSchema(name string, s *pb.Schema) *pb.Schema {
	next := clone(s)
	next.Name, next.Version = name, t.Schema(name).GetVersion()+1
	t.setSchema(next)
	return next
}

// schemaUsers returns the tables that use a schema.
func (s *State) schemaUsers(name string) []*pb.Table {
	return slices.DeleteFunc(s.TablesNamed(name), func(tab *pb.Table) bool { return tab.Name != name })
}

func (t *tx) deleteSchema(c *pb.DeleteSchema) (proto.Message, error) {
	old := t.Schema(c.Name)
	if old == nil {
		return nil, apierr.NotFound("schema %q does not exist", c.Name)
	}
	for _, tab := range t.schemaUsers(c.Name) {
		return nil, apierr.Conflict("schema %q is used by table %s_%s", c.Name, tab.Name, tab.Type)
	}
	t.schemas.Delete(c.Name)
	t.changed(&pb.Change{Deleted: true, Entity: &pb.Change_Schema{Schema: old}})
	return nil, nil
}

// createTable creates a table, and stores its schema under the same name. If a table of the other
// type has that name, they form a hybrid table.
func (t *tx) createTable(c *pb.CreateTable) (proto.Message, error) {
	in := c.Table
	if in.GetName() == "" || len(in.Schema.GetColumns()) == 0 {
		return nil, apierr.Invalid("a table must have a name and at least one column")
	}
	if t.cmd.Owner != "" && !t.roles.Exists(t.cmd.Owner) {
		return nil, apierr.NotFound("role %q does not exist", t.cmd.Owner)
	}
	other, err := t.checkTableName(in)
	if err != nil {
		return nil, err
	}
	if other == nil {
		if err := t.objects.CheckRelationName(in.Name, 0); err != nil {
			return nil, err
		}
	}
	switch sch := t.Schema(in.Name); {
	case c.ExpectedSchemaVersion != 0 && sch == nil:
		return nil, apierr.NotFound("schema %q does not exist; create it before the table", in.Name)
	case c.ExpectedSchemaVersion != 0 && c.ExpectedSchemaVersion != sch.Version:
		return nil, apierr.Conflict("schema %q was modified concurrently", in.Name)
	case other != nil && !clusterstate.SameSchema(other.Schema, in.Schema):
		return nil, apierr.Conflict("schema %q is also used by table %s_%s; update that table's schema first", in.Name, other.Name, other.Type)
	}
	tab := &pb.Table{
		Id: t.nextTableID, Name: in.Name, Type: in.Type,
		Schema: in.Schema, ConfigJson: in.ConfigJson, Secrets: in.Secrets, SchemaVersion: 1,
		CreatedMicros: t.cmd.TimeMicros, Pending: in.Pending, Temporal: in.Temporal, UniqueKey: in.UniqueKey, LastBucket: in.LastBucket,
		StreamEnds: in.StreamEnds,
	}
	if other == nil {
		t.replaceSchema(in.Name, in.Schema)
	} else {
		t.joinHybrid(tab, other)
	}
	t.nextTableID++
	t.tableNames.Set(nameKey(tab.Name, tab.Type), tab.Id)
	t.define(tab, "created")
	if other == nil {
		t.objects.InitACL(t.entry(), access.Table, tab.Id, tab.Name)
	}
	return tab, nil
}

// checkTableName rejects a new table whose name is already in use, ignoring case. If a table of the
// other type has exactly that name, the two form a hybrid table, and the existing table is
// returned.
func (t *tx) checkTableName(in *pb.Table) (other *pb.Table, err error) {
	for _, old := range t.TablesNamed(in.Name) {
		switch {
		case old.Name != in.Name:
			return nil, apierr.Conflict("table name %q is not available: it differs only by case from table %q", in.Name, old.Name)
		case old.View != nil:
			return nil, apierr.Conflict("materialized view %q already exists", old.Name)
		case old.Type == in.Type, t.cmd.Owner != "": // an ordinary user must not add a half to another's table
			return nil, apierr.Conflict("table %s_%s already exists", old.Name, old.Type)
		case len(t.FrozenInto(old.Id)) > 0:
			return nil, apierr.Conflict("table %q cannot become a hybrid table while it has a live materialized view with its own retention", old.Name)
		case len(slices.Collect(t.TableBlocks(old.Id))) > 0:
			// The time boundary is computed from sealed segments only, so queries would omit the
			// table's unsealed rows.
			return nil, apierr.Conflict("table %q cannot become a hybrid table while it has unsealed rows: "+
				"call POST /tables/%s_%s/forceCommit, wait for the seal, and retry",
				old.Name, old.Name, old.Type)
		}
		other = old
	}
	return other, nil
}

// tableAt returns a table, or a conflict if it does not have the expected version.
func (t *tx) tableAt(id, version uint32) (*pb.Table, error) {
	tab := t.Table(id)
	switch {
	case tab == nil:
		return nil, apierr.NotFound("table with id %d does not exist", id)
	case tab.Version != version:
		return nil, apierr.Conflict("table %s_%s was modified concurrently (version %d, expected %d)", tab.Name, tab.Type, tab.Version, version)
	}
	return tab, nil
}

// updateTable replaces a table's config. The proposer has validated the change against the expected
// table version.
func (t *tx) updateTable(c *pb.UpdateTable) (proto.Message, error) {
	old, err := t.tableAt(c.TableId, c.ExpectedVersion)
	switch {
	case err != nil:
		return nil, err
	case len(c.ConfigJson) == 0:
		return nil, apierr.Invalid("cannot update the table: the config is missing")
	}
	tab := clone(old)
	tab.ConfigJson, tab.Secrets, tab.UniqueKey = c.ConfigJson, c.Secrets, c.UniqueKey
	t.define(tab, "config")
	return tab, nil
}

// deleteTable drops a table. For a hybrid table, it drops the table of type c.Type, or both if
// c.Type is empty.
func (t *tx) deleteTable(c *pb.DeleteTable) (proto.Message, error) {
	list := slices.DeleteFunc(t.TablesNamed(c.Name), func(tab *pb.Table) bool { return c.Type != "" && tab.Type != c.Type })
	if len(list) == 0 {
		return nil, apierr.NotFound("table %q does not exist", strings.TrimSuffix(c.Name+"_"+c.Type, "_"))
	}
	// If one table of a hybrid pair remains, dependent objects keep using that table.
	if other := t.Counterpart(list[0]); other == nil || len(list) == 2 {
		if err := t.objects.CheckUnused(list[0].Id, "table "+list[0].Name); err != nil {
			return nil, err
		}
	}
	// Both records are made first, because dropping one table of a hybrid pair changes the other.
	var kept []*pb.DroppedTable
	if t.keepsDropped(c, list) {
		kept = t.droppedRecords(c, list)
	}
	var versions []*pb.TableVersion
	for _, d := range kept {
		t.setAsideContents(d)
		versions = slices.AppendSeq(versions, t.TableVersions(d.Table.Id))
	}
	for _, tab := range list {
		t.markBackupsWithPolicies(tab)
		t.dropTable(tab, kept != nil)
	}
	for _, d := range kept {
		t.dropped.Set(key32(d.Table.Id), d)
	}
	for _, v := range versions {
		t.versions.Set(versionKey(v), v)
	}
	if other := t.Counterpart(list[0]); other.GetBoundary() != nil {
		t.setBoundary(other, nil)
	} else if len(other.GetTaskWatermarks()) > 0 {
		// Reset the task progress watermarks of the hybrid table's remaining table, because they
		// refer to rows in the dropped table.
		other = clone(other)
		other.TaskWatermarks = nil
		t.setTable(other)
	}
	return list[0], nil
}

// dropTable drops a table and its contents. Watchers see the segment deletions first, so that
// servers delete their files. If kept is set, the partitions and blocks stay in the state for UNDROP TABLE.
func (t *tx) dropTable(tab *pb.Table, kept bool) {
	t.markKeysChanged(tab)
	for _, seg := range slices.Collect(t.TableSegments(tab.Id)) {
		t.removeSegment(seg)
	}
	for c := range t.writeEntities(tab.Id) {
		c.Deleted = true
		t.changed(c)
	}
	if !kept {
		t.deleteWrites(tab.Id)
	}
	t.work.DropLoadsOf(tab.Id)
	t.work.CancelJobsOf(t.entry(), tab)
	t.keys.DropTable(tab.Id)
	t.commits.DropTable(tab.Id)
	t.dropRejected(tab.Id)
	for k, g := range entriesWithPrefix(t.gaps, key32(tab.Id)) {
		t.gaps.Delete(k)
		t.changed(&pb.Change{Deleted: true, Entity: &pb.Change_Gap{Gap: g}})
	}
	if h := t.History(tab.Id); h != nil {
		t.histories.Delete(key32(tab.Id))
		t.changed(&pb.Change{Deleted: true, Entity: &pb.Change_History{History: h}})
	}
	t.dropVersions(tab.Id)
	t.transferAccess(tab)
	t.objects.DropDependents(t.entry(), tab.Id)
	t.liveViews.Delete(liveViewKey(tab))
	t.tables.Delete(key32(tab.Id))
	t.tableNames.Delete(nameKey(tab.Name, tab.Type))
	t.changed(&pb.Change{Deleted: true, Entity: &pb.Change_Table{Table: tab}})
}
