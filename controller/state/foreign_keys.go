package state

import (
	"cmp"
	"iter"
	"slices"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// Every foreign key must reference an existing unique key. Brokers check that against catalogs that
// may be stale, so the authoritative check is here. It runs at the end of a command, so a
// transaction may create and drop tables in any order.

// uniqueKeys returns the column names of each key of a table that a foreign key can reference.
func uniqueKeys(tab *pb.Table) (keys [][]string) {
	columnNames := map[uint32]string{}
	for _, c := range tab.GetSchema().GetColumns() {
		columnNames[c.Id] = c.Name
	}
	for _, k := range tab.GetSchema().GetConstraints() {
		if k.Kind == pb.Constraint_UNIQUE || k.Kind == pb.Constraint_PRIMARY_KEY && tab.UniqueKey {
			names := make([]string, len(k.Columns))
			for i, id := range k.Columns {
				names[i] = columnNames[id]
			}
			keys = append(keys, names)
		}
	}
	return keys
}

// foreignKeys iterates over the foreign keys of a table, each with the name of the referenced table.
func foreignKeys(tab *pb.Table) iter.Seq2[*pb.Constraint, string] {
	return func(yield func(*pb.Constraint, string) bool) {
		for _, k := range tab.GetSchema().GetConstraints() {
			if k.Kind == pb.Constraint_FOREIGN_KEY && !yield(k, cmp.Or(k.ReferencedTable, tab.Name)) {
				return
			}
		}
	}
}

// markKeys marks the tables that checkForeignKeys must check because the definition old, which is nil
// for a new table, has become tab.
func (t *tx) markKeys(old, tab *pb.Table) {
	if !slices.EqualFunc(uniqueKeys(old), uniqueKeys(tab), slices.Equal) || expiresKeys(tab) {
		t.markKeysChanged(old)
	}
	if tab.Pending != nil {
		// The foreign keys take effect when the table is published. An earlier mark would reject the deletes that
		// the table's own transaction has already made.
		return
	}
	for _, to := range foreignKeys(tab) {
		t.refers = append(t.refers, to)
	}
}

// markKeysChanged records that the name, unique keys or retention of tab have changed, so that
// checkForeignKeys revalidates the foreign keys that reference it.
func (t *tx) markKeysChanged(tab *pb.Table) {
	if len(uniqueKeys(tab)) > 0 {
		t.lost = append(t.lost, tab.Name)
	}
}

// checkForeignKeys rejects a command that leaves a foreign key without its unique key, or with a referenced table that
// has a retention period. It skips uncommitted tables, which may reference tables that do not have their final names yet.
func (t *tx) checkForeignKeys() error {
	if len(t.lost)+len(t.refers) == 0 {
		return nil
	}
	keys := map[string][][]string{} // the unique keys of each marked table
	expiring := map[string]bool{}   // expiresKeys decodes a table, which thousands of foreign keys can reference
	for _, name := range slices.Concat(t.lost, t.refers) {
		if _, done := keys[name]; !done {
			keys[name], expiring[name] = t.uniqueKeysNamed(name), expiresKeys(t.TableByName(name))
		}
	}
	for tab := range t.Tables() {
		for f, to := range foreignKeys(tab) {
			candidates, marked := keys[to]
			switch {
			case !marked || tab.Pending != nil:
			case !slices.ContainsFunc(candidates, func(key []string) bool { return slices.Equal(key, f.ReferencedColumns) }):
				return t.missingKeyError(tab, f, to)
			case expiring[to]:
				return apierr.Invalid("table %q cannot both have a retention period and be referenced by foreign key %q of table %q", to, f.Name, tab.Name)
			}
		}
	}
	return nil
}

// expiresKeys reports whether retention deletes rows of tab that a foreign key could reference.
func expiresKeys(tab *pb.Table) bool {
	if len(uniqueKeys(tab)) == 0 {
		return false
	}
	def, err := clusterstate.DecodeTable(tab)
	return err == nil && def.Config.Retention > 0
}

// checkUnreferenced rejects the deletion of segments from a table that a foreign key references, as for TRUNCATE.
// Only a broker can find the referencing rows.
func (s *State) checkUnreferenced(referenced *pb.Table) error {
	if len(uniqueKeys(referenced)) == 0 {
		return nil
	}
	for tab := range s.Tables() {
		for f, to := range foreignKeys(tab) {
			if to == referenced.Name && tab.Pending == nil {
				return apierr.Conflict("cannot delete segments of table %q, because foreign key %q of table %q references it: use DELETE", to, f.Name, tab.Name)
			}
		}
	}
	return nil
}

// uniqueKeysNamed returns the unique keys of the tables that have exactly the given name.
func (t *tx) uniqueKeysNamed(name string) (keys [][]string) {
	for _, tab := range t.TablesNamed(name) {
		if tab.Name == name {
			keys = append(keys, uniqueKeys(tab)...)
		}
	}
	return keys
}

func (t *tx) missingKeyError(tab *pb.Table, f *pb.Constraint, referenced string) error {
	there := slices.ContainsFunc(t.TablesNamed(referenced), func(to *pb.Table) bool { return to.Name == referenced })
	what := "table " + referenced
	if there {
		what = "a key of " + what
	}
	switch {
	case slices.Contains(t.lost, referenced):
		return api.Errorf(clusterstate.CodeKeyReferenced,
			"cannot drop %s because other objects depend on it: constraint %s on table %s", what, f.Name, tab.Name)
	case !there:
		return apierr.NotFound("relation %q does not exist but is referenced by foreign key %q of table %q", referenced, f.Name, tab.Name)
	}
	return api.Errorf(clusterstate.CodeNoUniqueKey,
		"there is no unique constraint matching given keys for referenced table %q (foreign key %s of table %s)",
		referenced, f.Name, tab.Name)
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
