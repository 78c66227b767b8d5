package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// Every foreign key must reference an existing unique key. Brokers check that against catalogs that
// may be stale, so the authoritative check is here. It runs at the end of a command, so a
// transaction may create and drop tables in any order.

// setKeys sets a table's keys and marks the affected tables for checkForeignKeys.
func (t *tx) setKeys(tab *pb.Table, k *pb.TableKeys) {
	if !proto.Equal(&pb.TableKeys{Unique: tab.Keys.GetUnique()}, &pb.TableKeys{Unique: k.GetUnique()}) {
		t.markKeysChanged(tab)
	}
	tab.Keys = k
	for _, f := range k.GetReferences() {
		t.refers = append(t.refers, f.Table)
	}
}

// markKeysChanged records that the name or unique keys of tab have changed, so that
// checkForeignKeys revalidates the foreign keys that reference it.
func (t *tx) markKeysChanged(tab *pb.Table) {
	if len(tab.Keys.GetUnique()) > 0 {
		t.lost = append(t.lost, tab.Name)
	}
}

// checkForeignKeys rejects a command that leaves a foreign key without its unique key. It skips
// uncommitted tables, which may reference tables that do not have their final names yet.
func (t *tx) checkForeignKeys() error {
	if len(t.lost)+len(t.refers) == 0 {
		return nil
	}
	for tab := range t.Tables() {
		for _, f := range tab.Keys.GetReferences() {
			if tab.Pending != nil || !slices.Contains(t.lost, f.Table) && !slices.Contains(t.refers, f.Table) {
				continue
			}
			if err := t.refersToKey(tab, f); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *tx) refersToKey(tab *pb.Table, f *pb.KeyReference) error {
	there := false
	for _, to := range t.TablesNamed(f.Table) {
		if to.Name != f.Table {
			continue
		}
		there = true
		if slices.ContainsFunc(to.Keys.GetUnique(), func(k *pb.KeyColumns) bool { return slices.Equal(k.Columns, f.Columns) }) {
			return nil
		}
	}
	what := "table " + f.Table
	if there {
		what = "a key of " + what
	}
	switch {
	case slices.Contains(t.lost, f.Table):
		return api.Errorf(clusterstate.CodeKeyReferenced,
			"cannot drop %s because other objects depend on it: constraint %s on table %s", what, f.Name, tab.Name)
	case !there:
		return apierr.NotFound("relation %q does not exist but is referenced by foreign key %q of table %q", f.Table, f.Name, tab.Name)
	}
	return api.Errorf(clusterstate.CodeNoUniqueKey,
		"there is no unique constraint matching given keys for referenced table %q (foreign key %s of table %s)",
		f.Table, f.Name, tab.Name)
}

// markReferenced records the current log index in each table that a new foreign key references.
// Deletes planned with an older catalog are rejected from then on. It runs at the end of the
// command, so that it does not reject the command's own deletes, which were already checked against
// the new foreign keys.
func (t *tx) markReferenced() {
	for _, name := range t.refers {
		for _, tab := range t.TablesNamed(name) {
			if tab.Name == name && tab.ReferencedIndex != t.Index {
				tab = clone(tab)
				tab.ReferencedIndex = t.Index
				t.setTable(tab)
			}
		}
	}
}

// checkReferrersKnown rejects deletes from a table if the writer's catalog is older than a foreign
// key that references the table. Such a writer cannot have enforced the foreign key.
func checkReferrersKnown(tab *pb.Table, w *pb.TableWrites) error {
	if (w.Truncate || len(w.Deletes) > 0) && w.CatalogIndex < tab.ReferencedIndex {
		return apierr.Conflict("table %q: a foreign key that references it was added concurrently", tab.Name)
	}
	return nil
}
