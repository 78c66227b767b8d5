package state

import "github.com/alluviumdb/alluvium/api/pb"

// checkRename refuses a new name of a table that is taken, or that its documents do not
// have.
func (t *tx) checkRename(tab *pb.Table, c *pb.ChangeTable) error {
	if c.Name == "" {
		return nil
	}
	if len(c.SchemaJson) == 0 || len(c.ConfigJson) == 0 {
		return invalid("renaming a table requires both its schema and its config")
	}
	other := t.OtherHalf(tab)
	for _, same := range t.TablesNamed(c.Name) {
		if same.Id != tab.Id && same.Id != other.GetId() {
			return conflict("table %q already exists", same.Name)
		}
	}
	return t.checkRelationName(c.Name, tab.Id)
}

// rename gives a table, or one half of it, another name; the schema of the old name goes.
// Its segments keep theirs: they belong to the table by its id. A table that an open
// transaction made is there for all from then on.
func (t *tx) rename(tab *pb.Table, name string) {
	t.losesKeys(tab)
	if sch := t.Schema(tab.Name); sch != nil {
		t.schemas.delete(tab.Name)
		t.changed(&pb.Change{Deleted: true, Entity: &pb.Change_Schema{Schema: sch}})
	}
	t.tableNames.delete(nameKey(tab.Name, tab.Type))
	tab.Name, tab.Pending = name, nil
	t.tableNames.set(nameKey(tab.Name, tab.Type), tab.Id)
}
