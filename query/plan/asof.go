package plan

import "slices"

// rescannedTables returns the IDs of the tables that several leaves read, or that one leaf may read
// repeatedly.
func rescannedTables(root Node) (out []uint32) {
	var once []uint32
	eachLeafIn(root, map[*CTE]bool{}, false, func(l *Leaf, again bool) {
		ids := []uint32{l.Table.ID}
		if l.Offline != nil {
			ids = append(ids, l.Offline.ID)
		}
		for _, id := range ids {
			if (again || slices.Contains(once, id)) && !slices.Contains(out, id) {
				out = append(out, id)
			}
			once = append(once, id)
		}
	})
	return out
}

// ReadsTables reports whether the query reads a stored table, including in subqueries.
func (q *Query) ReadsTables() (reads bool) {
	eachLeafIn(q.Root, map[*CTE]bool{}, false, func(*Leaf, bool) { reads = true })
	return reads
}

// readsStreamlessTable reports whether a plan reads a table that has no stream.
func readsStreamlessTable(root Node) (yes bool) {
	eachLeafIn(root, map[*CTE]bool{}, false, func(l *Leaf, _ bool) {
		yes = yes || l.Table.Config == nil || l.Table.Config.Stream == nil
	})
	return yes
}
