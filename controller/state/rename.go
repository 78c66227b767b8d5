package state

import (
	"cmp"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// checkRename rejects a rename to a name in use, or one without a new schema and config.
func (t *tx) checkRename(tab *pb.Table, c *pb.ChangeTable) error {
	if c.Name == "" {
		return nil
	}
	if c.Schema == nil || len(c.ConfigJson) == 0 {
		return apierr.Invalid("renaming a table requires both its schema and its config")
	}
	other := t.Counterpart(tab)
	for _, same := range t.TablesNamed(c.Name) {
		if same.Id != tab.Id && same.Id != other.GetId() {
			return apierr.Conflict("table %q already exists", same.Name)
		}
	}
	return cmp.Or(t.objects.CheckRelationName(c.Name, tab.Id), t.CheckSchemaName(t.cmd, c.Name))
}

// rename renames a table and deletes the schema of the old name. Segments refer to the table by ID
// and keep their names. Renaming also publishes a table created in a transaction.
func (t *tx) rename(tab *pb.Table, name string) {
	t.markKeysChanged(tab)
	if sch := t.Schema(tab.Name); sch != nil {
		t.schemas.Delete(tab.Name)
		t.changed(&pb.Change{Deleted: true, Entity: &pb.Change_Schema{Schema: sch}})
	}
	t.tableNames.Delete(nameKey(tab.Name, tab.Type))
	tab.Name, tab.Pending = name, nil
	t.tableNames.Set(nameKey(tab.Name, tab.Type), tab.Id)
}
