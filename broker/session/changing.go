package session

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/sql"
)

// versionedConflict is ON CONFLICT DO UPDATE of an INSERT into a table whose rows are only added. Where something is known of a new
// row's key at its time, that says what SET makes of it from now on; for the rest of its time the row is written as it is.
type versionedConflict struct {
	known versionRows // what was known, changed and cut to the time of the new row
	// excluded are the new rows that meet something, as SET sees them.
	excluded *column.Batch
}

func prepareVersionedConflict(ctx context.Context, env *Env, p *Prepared, t *schema.Table, to *pg.RangeVar, c *pg.OnConflictClause) (*versionedConflict, error) {
	if _, err := resolveTarget(ctx, env, p, to, access.Update, c.TargetList); err != nil {
		return nil, err
	}
	values, err := versionAssignments(p.Parsed, t, c.TargetList)
	if err != nil {
		return nil, err
	}
	x, name, by := &versionedConflict{}, aliasOrName(to), conflictKeyOf(t)
	x.known.extra = excludedRows(t, &x.excluded)
	var where []*pg.Node
	for _, k := range by.key {
		where = append(where, sql.Equal(internalColumn(name, k), internalColumn(excluded, k)))
	}
	from, end := []*pg.Node{internalColumn(name, by.from), internalColumn(excluded, by.from)}, []*pg.Node{internalColumn(name, by.to), internalColumn(excluded, by.to)}
	switch {
	case by.from == "":
	case by.to == "":
		where = append(where, sql.Equal(from[0], from[1]))
	default:
		where = append(where, sql.Op(from[0], "<", end[1]), sql.Op(end[0], ">", from[1]))
		values[t.Schema.Index(by.from)], values[t.Schema.Index(by.to)] = sql.Greatest(from...), sql.Least(end...)
	}
	if c.WhereClause != nil {
		where = append(where, c.WhereClause)
	}
	sel := fromExcluded(where)
	sel.FromClause = append(sel.FromClause, &pg.Node{Node: &pg.Node_RangeVar{RangeVar: to}})
	if err := x.known.plan(ctx, env, p, t, name, sel, values, p.ParamTypes); err != nil {
		return nil, err
	}
	for i, t := range x.known.rows.query.ParamTypes {
		setParam(&p.ParamTypes, i+1, t)
	}
	x.known.rows.rules, err = rulesOf(ctx, env, t)
	return x, err
}

// write gives k what is to be written for rows; met is when something is known of the key of each.
func (x *versionedConflict) write(env *Env, r *Execution, k *tableWriter, rows *column.Batch, met []spans, params []column.Value) error {
	times := newPeriodIndex(k.table, rows)
	for i := range rows.N {
		if times.overlaps(i) {
			return errUpdatedTwice
		}
		times.add(i)
	}
	x.excluded = rows.Where(func(i int) bool { return len(met[i]) > 0 })
	defer func() { x.excluded = nil }()
	if x.excluded.N > 0 {
		if err := x.known.rows.writeQuery(env, r, k, params); err != nil {
			return err
		}
	}
	rest := rows.EmptyLike(0)
	for i := range rows.N {
		from, to := times.of(i)
		for _, gap := range met[i].gaps(from, to) {
			times.appendCut(k.table, rest, rows, i, gap)
		}
	}
	if rest.N == 0 {
		return nil
	}
	return k.add(rest)
}

// appendCut appends a row for a part of its time.
func (t *periodIndex) appendCut(table *schema.Table, dst, rows *column.Batch, row int, part [2]int64) {
	by := conflictKeyOf(table)
	for c, v := range rows.Cols {
		switch table.Schema.Fields[c].Name {
		case by.from:
			dst.Cols[c].Append(column.IntValue(v.Type, part[0]))
		case by.to:
			dst.Cols[c].Append(column.IntValue(v.Type, part[1]))
		default:
			dst.Cols[c].AppendFrom(v, row)
		}
	}
	dst.N++
}
