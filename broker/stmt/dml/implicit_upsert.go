package dml

import (
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/segment"
)

// implicitUpsert is the conflict action of a table in upsert or partial_upsert mode that has no
// stream. An INSERT without ON CONFLICT merges rows as stream ingestion would.
type implicitUpsert struct {
	strategies []schema.Strategy // how each column combines old and new values; "" overwrites
	fields     []schema.Field
	keys       []int
	// compare lists the comparison columns, which decide which of two rows is newer. If there are
	// none, the last row wins.
	compare []int
	// rebuild recomputes the generated columns of merged rows and checks their constraints. It is nil if a
	// row replaces all columns of an earlier one.
	rebuild *insertPlan

	// incoming holds the statement's new rows, as recorded by implicitUpsert.latest. groups lists
	// their row numbers for each key in input order, and groupOf maps a key to its index in groups.
	incoming *column.Batch
	groups   [][]int
	groupOf  map[string]int
}

// prepareImplicitUpsert returns the conflict action that the table's upsert or dedup mode implies.
// In a partial upsert, the columns that ins omits keep their stored values.
func prepareImplicitUpsert(ctx context.Context, env *stmt.Env, p *stmt.Prepared, ins *insertPlan, to *pg.RangeVar) (conflictHandler, error) {
	t := ins.table
	if !t.Config.Overwrites() {
		return rejectDuplicates{}, nil
	}
	clause := &pg.OnConflictClause{
		Action:   pg.OnConflictAction_ONCONFLICT_NOTHING,
		Infer:    &pg.InferClause{Conname: t.PrimaryKeyName(), Location: -1},
		Location: -1,
	}
	u := t.Config.Upsert
	if u == nil {
		// In dedup mode the first row with a key wins, as with ON CONFLICT DO NOTHING.
		return prepareConflict(ctx, env, p, t, to, clause, nil)
	}
	clause.Action = pg.OnConflictAction_ONCONFLICT_UPDATE
	own := &implicitUpsert{strategies: t.MergedBy(), fields: t.Schema.Fields}
	for i := range own.strategies {
		switch name := t.Schema.Fields[i].Name; {
		case u.ComparedBy(name):
			own.compare = append(own.compare, i)
		case u.Partial && ins.from[i] < 0:
			own.strategies[i] = schema.Ignore
		}
	}
	if u.Partial || len(u.Comparisons) > 0 {
		all := make([]int, len(t.Schema.Fields))
		for i := range all {
			all[i] = i
		}
		own.rebuild = &insertPlan{table: t, from: all, exempt: all, rules: ins.rules}
	}
	for _, name := range t.Schema.PrimaryKey {
		own.keys = append(own.keys, t.Schema.Index(name))
	}
	return prepareConflict(ctx, env, p, t, to, clause, own)
}

// values returns a row's values in the comparison columns, which determine which of two rows is
// newer.
func (u *implicitUpsert) values(b *column.Batch, row int) []column.Value {
	out := make([]column.Value, len(u.compare))
	for i, c := range u.compare {
		out[i] = b.Cols[c].Value(row)
	}
	return out
}

func (u *implicitUpsert) key(dst []byte, b *column.Batch, row int) []byte {
	cols := make([]*column.Vector, len(u.keys))
	for i, c := range u.keys {
		cols[i] = b.Cols[c]
	}
	return rel.AppendRowKey(dst, cols, row)
}

// latest merges the incoming rows that have the same key into one row, which is inserted if the key
// is new. It returns rows itself if u is nil or no key occurs twice.
func (u *implicitUpsert) latest(ctx context.Context, rows *column.Batch) (_ *column.Batch, err error) {
	defer sqlerr.RecoverAbort(&err)
	if u == nil {
		return rows, nil
	}
	u.incoming, u.groups, u.groupOf = rows, nil, make(map[string]int, rows.N)
	var buf []byte
	for i := range rows.N {
		buf = u.key(buf[:0], rows, i)
		if g, again := u.groupOf[string(buf)]; again {
			u.groups[g] = append(u.groups[g], i)
		} else {
			u.groupOf[string(buf)], u.groups = len(u.groups), append(u.groups, []int{i})
		}
	}
	if len(u.groups) == rows.N {
		return rows, nil
	}
	newer := make([][]int, len(u.groups))
	for g, group := range u.groups {
		newer[g] = u.withoutLate(u.values(rows, group[0]), group[1:])
	}
	out := &column.Batch{N: len(u.groups)}
	for c, v := range rows.Cols {
		one := column.New(v.Type, out.N)
		for g, group := range u.groups {
			one.Append(u.mergeAll(ctx, c, v.Value(group[0]), newer[g]))
		}
		out.Cols = append(out.Cols, one)
	}
	return out, nil
}

// withoutLate drops out-of-order rows. Starting from a row with the given comparison values, it
// goes through the incoming rows in order, and returns the ones that supersede the newest row so
// far.
func (u *implicitUpsert) withoutLate(values []column.Value, rows []int) (newer []int) {
	for _, i := range rows {
		if now, ok := segment.Newer(values, u.values(u.incoming, i)); ok {
			newer, values = append(newer, i), now
		}
	}
	return newer
}

// mergeAll returns the value of column c after the incoming rows have been merged into old. It calls
// sqlerr.Abort if the value would overflow, or if ctx ends.
func (u *implicitUpsert) mergeAll(ctx context.Context, c int, old column.Value, rows []int) column.Value {
	if how := u.strategies[c]; how == schema.Append || how == schema.Union {
		return u.mergeLists(ctx, c, old, rows)
	}
	for _, i := range rows {
		old = u.merged(c, old, u.incoming.Cols[c].Value(i))
	}
	return old
}

// mergeLists is mergeAll for the strategies that combine arrays.
func (u *implicitUpsert) mergeLists(ctx context.Context, c int, old column.Value, rows []int) column.Value {
	how, incoming := u.strategies[c], u.incoming.Cols[c]
	for ; old.Null && len(rows) > 0; rows = rows[1:] { // the limit on growth applies from the first array on
		old = incoming.Value(rows[0])
	}
	merged, err := segment.MergeLists(ctx, how, func(yield func(column.Value) bool) {
		more := yield(old)
		for i := 0; more && i < len(rows); i++ {
			more = yield(incoming.Value(rows[i]))
		}
	})
	if err == nil {
		err = segment.CheckMerged(&u.fields[c], how, old, merged)
	}
	if err != nil {
		sqlerr.Abort(err)
	}
	return merged
}

func (u *implicitUpsert) merged(c int, old, fresh column.Value) column.Value {
	if u.strategies[c] == "" {
		return fresh
	}
	merged, err := segment.MergeValues(&u.fields[c], u.strategies[c], old, fresh)
	if err != nil {
		sqlerr.Abort(err)
	}
	return merged
}

// mergeIntoStored merges the incoming rows into the stored rows in found. It implements
// updatePlan.transform. found has each stored row's segment, row number and columns. Its other outputs
// are kept as they are. Incoming rows are applied one by one instead of combined, because a row older than
// the stored row must not contribute any value. A stored row is omitted if all incoming rows with
// its key are older.
func (u *implicitUpsert) mergeIntoStored(ctx *fn.Context, found *column.Batch) *column.Batch {
	old, err := stmt.AsStored(ctx, &column.Batch{N: found.N, Cols: found.Cols[2:]}, u.fields) // the form of the incoming rows
	if err != nil {
		sqlerr.Abort(err)
	}
	newer := make([][]int, found.N)
	var buf []byte
	for i := range found.N {
		buf = u.key(buf[:0], old, i)
		if g, known := u.groupOf[string(buf)]; known {
			newer[i] = u.withoutLate(u.values(old, i), u.groups[g])
		}
	}
	out := &column.Batch{}
	for c, v := range slices.Concat(found.Cols[:2], old.Cols) {
		next := column.New(v.Type, found.N)
		for i, rows := range newer {
			switch {
			case len(rows) == 0:
			case c < 2 || c >= 2+len(u.strategies):
				next.AppendFrom(v, i)
			default:
				next.Append(u.mergeAll(ctx, c-2, v.Value(i), rows))
			}
		}
		out.Cols = append(out.Cols, next)
	}
	out.N = out.Cols[0].N
	return out
}
