package modeltest

import (
	"maps"
	"slices"
	"strconv"
	"time"
)

// Every table has these three columns, which are never NULL and never altered.
const (
	idColumn     = iota // the key, if the table has one
	timeColumn          // the time column, if the table has one
	numberColumn        // the metric of rollups, or the comparison column of upserts
	firstRandomColumn
)

type column struct {
	id   int
	name string
	typ  *columnType
	// field is the name with which the column was created.
	field       string
	nullPercent int
	hasDefault  bool
	// strategy is how a partial upsert merges the column.
	strategy string
}

func isRandom(c column) bool     { return c.id >= firstRandomColumn }
func isComparable(c column) bool { return c.typ.compare != nil }
func columnName(c column) string { return c.name }

// A row is an immutable row of the model. For a temporal table, the model has one row per key and
// day of valid time.
type row struct {
	serial    int            // identifies the row; an update replaces the row with a new one
	values    map[int]string // by column ID
	day       int
	tombstone bool
}

// validDays is the number of days of valid time that the model distinguishes. The last day extends
// to infinity.
const validDays = 6

func dayText(day int) string {
	return time.Date(2024, 1, 1+day, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
}

func (r row) get(column int) string {
	if v, ok := r.values[column]; ok {
		return v
	}
	return null
}

func (r row) with(column int, v string) row {
	r.values = maps.Clone(r.values)
	r.values[column] = v
	return r
}

func (r row) integer(column int) int {
	n, _ := strconv.Atoi(r.get(column))
	return n
}

func (r row) format(columns []column) string {
	return join(columns, "|", func(c column) string { return r.get(c.id) })
}

func (r row) sameKey(other row) bool {
	return r.day == other.day && r.values[idColumn] == other.values[idColumn]
}

// A table is an immutable state of the model.
type table struct {
	columns []column
	rows    []row
}

// visible returns the rows that queries see.
func (t table) visible() []row { return filter(t.rows, func(r row) bool { return !r.tombstone }) }

func filter[T any](items []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !keep(item) })
}

// A change is the effect of one statement. An open transaction replays its changes on top of the
// committed state whenever that state changes.
type change struct {
	removed, added []row
	// overwrites is true if an added row replaces an existing row with the same key instead of
	// conflicting with it.
	overwrites bool
	// resolvedBy is set for a table that both a stream and SQL write. Its added rows are upserted when
	// the change is applied, so their effect can differ between a statement and the commit.
	resolvedBy *definition
	truncates  bool
	alteration *alteration
}

// An alteration is the effect of ALTER TABLE.
type alteration struct {
	columns []column
	// rewrite converts a row. It is nil if the stored rows stay as they are.
	rewrite func(row) row
}

func (a *alteration) convert(rows []row) []row {
	if a.rewrite == nil {
		return rows
	}
	converted := make([]row, len(rows))
	for i, r := range rows {
		converted[i] = a.rewrite(r)
	}
	return converted
}

// apply returns the table after the changes. ok is false if a change conflicts with the table,
// because it removes a row that no longer exists or adds a duplicate key.
func (t table) apply(hasKey bool, changes ...change) (_ table, ok bool) {
	for _, c := range changes {
		if c.alteration != nil {
			t = table{c.alteration.columns, c.alteration.convert(t.rows)}
			continue
		}
		if c.resolvedBy != nil {
			c = t.insert(*c.resolvedBy, c.added)
		}
		removed := serials(c.removed)
		rows := filter(t.rows, func(r row) bool { return !removed[r.serial] && !c.truncates })
		if !c.truncates && len(rows) != len(t.rows)-len(removed) {
			return t, false
		}
		for _, r := range c.added {
			if c.overwrites {
				rows = slices.DeleteFunc(rows, r.sameKey)
			} else if hasKey && slices.ContainsFunc(rows, r.sameKey) {
				return t, false
			}
			rows = append(rows, r)
		}
		t.rows = rows
	}
	return t, true
}

func serials(rows []row) map[int]bool {
	set := map[int]bool{}
	for _, r := range rows {
		set[r.serial] = true
	}
	return set
}

// upsert returns the change that inserts rows one after the other. If the key of a row exists,
// resolve returns the row that remains.
func (t table) upsert(incoming []row, resolve func(old, incoming row) row) change {
	rows := slices.Clone(t.rows)
	for _, r := range incoming {
		if i := slices.IndexFunc(rows, r.sameKey); i >= 0 {
			rows[i] = resolve(rows[i], r)
		} else {
			rows = append(rows, r)
		}
	}
	before, after := serials(t.rows), serials(rows)
	return change{
		removed: filter(t.rows, func(r row) bool { return !after[r.serial] }),
		added:   filter(rows, func(r row) bool { return !before[r.serial] }),
	}
}

// insert returns the effect of inserting rows. A dedup table keeps the old row of a key, and an
// upsert table replaces or merges it.
func (t table) insert(def definition, incoming []row) change {
	switch def.model {
	case dedupModel:
		return t.upsert(incoming, keepOld)
	case upsertModel, partialModel:
		return t.upsert(incoming, func(old, r row) row {
			if by, ok := def.comparisonColumn(); ok && t.columns[by].typ.compare(r.get(by), old.get(by)) < 0 {
				return old
			}
			if def.model == partialModel && !old.tombstone && !r.tombstone {
				for _, c := range t.columns {
					r = r.with(c.id, c.merge(old.get(c.id), r.get(c.id)))
				}
			}
			return r
		})
	}
	return change{added: incoming, overwrites: def.model == temporalModel}
}

func keepOld(old, _ row) row { return old }
func keepNew(_, r row) row   { return r }

// merge returns the value of the column after a partial upsert.
func (c column) merge(old, incoming string) string {
	switch {
	case c.strategy == "FORCE_OVERWRITE" || old == null:
		return incoming
	case incoming == null, c.strategy == "IGNORE",
		c.strategy == "MAX" && c.typ.compare(old, incoming) > 0,
		c.strategy == "MIN" && c.typ.compare(old, incoming) < 0:
		return old
	}
	return incoming
}
