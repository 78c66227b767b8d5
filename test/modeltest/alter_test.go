package modeltest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

const dependentObjectsStillExist = "2BP01"

// alter calls plan with the table's columns, which plan may modify, and executes the ALTER TABLE
// action that plan returns.
func (r *runner) alter(st step, plan func(columns []column) (action string, a *alteration)) error {
	session := r.session(st)
	view, ok := r.view(session)
	// A transaction cannot read a partial upsert stream table after altering and writing it.
	if !ok || r.writable && r.model == partialModel && r.inTransaction(session) {
		return nil
	}
	action, a := plan(slices.Clone(view.columns))
	if a == nil {
		return nil
	}
	rejections := []string{sqlerr.FeatureNotSupported, dependentObjectsStillExist}
	if a.rewrite != nil || strings.HasSuffix(action, " TYPE numeric") {
		// The node may also reject a type change if an index on the column does not support the new
		// type. For example, a range index without a dictionary supports integers, but not numeric.
		rejections = append(rejections, sqlerr.InvalidParameter)
	}
	if a.rewrite != nil && r.hasPathIndex { // as in PostgreSQL, the indexed expression must be valid for the new type
		rejections = append(rejections, sqlerr.UndefinedFunction)
	}
	return r.write(st, session, statement{sql: "ALTER TABLE " + r.name + " " + action, change: change{alteration: a}, rejections: rejections})
}

// alterColumn picks one of the randomly generated columns, and executes the ALTER TABLE action that
// plan returns for it.
func (r *runner) alterColumn(st step, plan func(columns []column, i int) (action string, a *alteration)) error {
	return r.alter(st, func(columns []column) (string, *alteration) {
		c, ok := pickColumn(st.seed, columns, isRandom)
		if !ok {
			return "", nil
		}
		return plan(columns, slices.Index(columns, c))
	})
}

func (r *runner) addColumn(st step) error {
	return r.alter(st, func(columns []column) (string, *alteration) {
		c := r.newColumn(st.number, st.seed)
		action := fmt.Sprintf("ADD COLUMN %s %s", c.name, c.typ.name)
		if r.hasStream() || st.seed.chance("default", 40) {
			return action, &alteration{columns: append(columns, c)}
		}
		v := constant(st.seed, c)
		c.hasDefault = true
		return action + " DEFAULT " + quote(v), &alteration{append(columns, c), func(old row) row { return old.with(c.id, v) }}
	})
}

func (r *runner) dropColumn(st step) error {
	return r.alterColumn(st, func(columns []column, i int) (string, *alteration) {
		action := "DROP COLUMN " + columns[i].name
		return action, &alteration{columns: slices.Delete(columns, i, i+1)}
	})
}

func (r *runner) renameColumn(st step) error {
	return r.alterColumn(st, func(columns []column, i int) (string, *alteration) {
		old := columns[i].name
		columns[i].name = fmt.Sprint("c", st.number)
		return fmt.Sprintf("RENAME COLUMN %s TO %s", old, columns[i].name), &alteration{columns: columns}
	})
}

// padDecimals returns a function that gives a row's number in a column that many decimal places.
func padDecimals(id, scale int) func(row) row {
	return func(old row) row {
		if old.get(id) == null {
			return old
		}
		whole, fraction, _ := strings.Cut(old.get(id), ".")
		return old.with(id, whole+"."+fraction+strings.Repeat("0", scale-len(fraction)))
	}
}

// retypeColumn widens a type, casts a column to text, or maps its values to another type.
func (r *runner) retypeColumn(st step) error {
	return r.alterColumn(st, func(columns []column, i int) (string, *alteration) {
		c, from := &columns[i], columns[i].typ
		a, using := &alteration{columns: columns}, ""
		switch {
		case len(from.widensTo) > 0 && st.seed.chance("widen", 70):
			c.typ = typeNamed(pick(st.seed, "wider", from.widensTo...))
			var precision, scale int
			if _, err := fmt.Sscanf(c.typ.name, "numeric(%d,%d)", &precision, &scale); err == nil {
				a.rewrite = padDecimals(c.id, scale)
			}
		case c.hasDefault:
			// Skip the column, because its default would have to be converted too.
			return "", nil
		case from != textType && !from.castDiffers && st.seed.chance("text", 50):
			c.typ, using = textType, fmt.Sprintf(" USING %s::text", c.name)
			a.rewrite = func(old row) row { return old }
		default:
			c.typ = r.pickType(st.seed)
			id, v := c.id, constant(st.seed, *c)
			using = fmt.Sprintf(" USING CASE WHEN %s IS NOT NULL THEN %s END", c.name, c.typ.literal(v))
			a.rewrite = func(old row) row {
				if old.get(id) == null {
					return old
				}
				return old.with(id, v)
			}
		}
		if a.rewrite != nil && (c.strategy == "MIN" || c.strategy == "MAX") {
			return "", nil
		}
		return fmt.Sprintf("ALTER COLUMN %s TYPE %s%s", c.name, c.typ.name, using), a
	})
}

// index changes how a column is stored or indexed. That must not affect any query result, so the
// model stays unchanged.
func (r *runner) index(st step) error {
	s, columns := st.seed, r.committed.columns
	kind := pick(s, "kind", "inverted", "inverted", "range", "bloom", "json_index", "text_index", "no_dictionary", "sorted_by", "btree", "star-tree")
	c, ok := pickColumn(s, columns, func(c column) bool {
		switch kind {
		case "json_index":
			return c.typ.name == "json" || c.typ.name == "jsonb"
		case "text_index":
			return c.typ == textType || c.typ.name == "varchar(9)"
		case "star-tree":
			return isComparable(c) || c.typ.isDocument
		}
		return isRandom(c) || s.chance("any column", 40)
	})
	if !ok {
		return nil
	}
	sql := fmt.Sprintf("ALTER TABLE %s SET (%s = '%s')", r.name, kind, c.name)
	switch kind {
	case "btree":
		sql = fmt.Sprintf("CREATE INDEX ON %s (%s)", r.name, c.name)
	case "star-tree":
		key := c.name
		if c.typ.isDocument {
			key, _ = pickPath(s, c)
		}
		sql = fmt.Sprintf("CREATE MATERIALIZED VIEW %s_view%d WITH (refresh = live) AS SELECT %s AS k, count(*), sum(n) FROM %[1]s GROUP BY 1",
			r.name, st.number, key)
	}
	if c.typ.isDocument && kind != "star-tree" && s.chance("path index", 60) {
		path, _ := pickPath(s, c)
		kind, sql = "path", fmt.Sprintf("CREATE INDEX ON %s (%s)", r.name, path)
		r.hasPathIndex = true
	}
	st.op = &operation{name: "index " + kind}
	return r.write(st, otherSession, statement{sql: sql, rejections: []string{sqlerr.FeatureNotSupported, sqlerr.InvalidParameter}})
}
