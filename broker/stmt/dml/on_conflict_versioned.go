package dml

import (
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// conflictKey defines when two rows of an append-only (temporal or upsert) table conflict: they
// have the same key and, in a temporal table, overlapping valid time.
type conflictKey struct {
	key      []string
	from, to string // start and end columns of the valid-time period; "" if absent
}

func conflictKeyOf(t *schema.Table) conflictKey {
	x := t.Temporal()
	switch {
	case x == nil:
		return conflictKey{key: t.Schema.PrimaryKey}
	case x.Forward:
		return conflictKey{key: x.Key, from: x.ValidFrom}
	}
	return conflictKey{key: x.Key, from: x.ValidFrom, to: x.ValidTo}
}

func (k *conflictKey) has(column string) bool {
	return slices.Contains(k.key, column) || column == k.from || column == k.to
}

// conflictAction specifies how an insert into an append-only (temporal or upsert) table handles
// rows that conflict with stored versions.
type conflictAction uint8

const (
	noConflictAction conflictAction = iota
	rejectOverlaps                  // plain INSERT into a temporal table: fail
	doNothing                       // ON CONFLICT DO NOTHING: skip overlapping rows
	skipUnchanged                   // PUT … SKIP UNCHANGED: skip rows that are already stored with the same values
	// doUpdate is ON CONFLICT DO UPDATE; see versionedConflict.
	doUpdate
)

// changesStoredRows reports whether an insert with this action can supersede a stored version.
func (a conflictAction) changesStoredRows() bool { return a != rejectOverlaps && a != doNothing }

// resolveConflictAction sets the conflict handling of an INSERT or PUT into an append-only
// (temporal or upsert) table. A plain INSERT fails on a conflict only in a temporal table.
func (ins *insertPlan) resolveConflictAction(parsed *sql.Statement, n *pg.InsertStmt) error {
	c, t := n.OnConflictClause, ins.table
	if c == nil && !parsed.IsPut() && t.Model() == schema.ModelTemporal {
		ins.action = rejectOverlaps
		return nil
	}
	if parsed.SkipsUnchanged() {
		ins.action = skipUnchanged
	}
	if c == nil {
		return nil
	}
	if parsed.IsPut() {
		return sqlerr.New(sqlerr.SyntaxError, "PUT INTO does not accept ON CONFLICT").At(int(c.Location)).
			WithDetail("PUT INTO always replaces the existing values for the given key and valid time.")
	}
	if named := c.Infer.GetIndexElems(); c.Infer != nil && c.Infer.Conname != t.PrimaryKeyName() {
		var key []string
		find := t.Schema.Finder()
		for _, e := range named {
			if i := find(e.GetIndexElem().GetName(), false); i >= 0 {
				key = append(key, t.Schema.Fields[i].Name)
			}
		}
		if slices.Sort(key); !slices.Equal(key, slices.Sorted(slices.Values(conflictKeyOf(t).key))) {
			return sqlerr.New("42P10", "the ON CONFLICT target must be the key of table %q", catalog.BaseName(t.Name)).At(int(c.Location))
		}
	}
	if c.Action != pg.OnConflictAction_ONCONFLICT_UPDATE {
		ins.action = doNothing
		return nil
	}
	if c.Infer == nil {
		return noArbiter(c)
	}
	if c.WhereClause != nil || !ins.allExcluded(parsed, c.TargetList) {
		ins.action = doUpdate
	}
	// A DO UPDATE that just copies every column from EXCLUDED needs no conflict action, because
	// appending the new row has the same effect.
	return nil
}

// allExcluded reports whether SET copies every column except the key and the valid time from
// EXCLUDED, and appending the row would store these values.
func (ins *insertPlan) allExcluded(parsed *sql.Statement, set []*pg.Node) bool {
	cols, err := syntax.ColumnsOf(parsed, ins.table, set)
	if err != nil {
		return false
	}
	k, combinedBy := conflictKeyOf(ins.table), combiningStrategies(ins.table)
	for i := range ins.table.Schema.Fields {
		name := ins.table.Schema.Fields[i].Name
		at := slices.Index(cols, i)
		if at < 0 && k.has(name) {
			continue
		}
		if at < 0 || combinedBy[i] != "" {
			return false
		}
		if !copiesExcluded(set[at].GetResTarget()) {
			return false
		}
	}
	return true
}

// copiesExcluded reports whether an assignment has the form c = EXCLUDED.c.
func copiesExcluded(set *pg.ResTarget) bool {
	from := set.GetVal().GetColumnRef().GetFields()
	return len(from) == 2 && from[0].GetString_().GetSval() == excluded && from[1].GetString_().GetSval() == set.Name
}

// eachConflict joins rows to the stored versions that they overlap. f receives three columns: the
// index in rows, and the start and end of the stored period, which is [0, 1) without valid time. If
// same is true, only versions with equal values match. limit may be nil.
func eachConflict(env *stmt.Env, ex *stmt.Execution, t *schema.Table, rows *column.Batch, same bool, limit *pg.Node, f func(*column.Batch) error) error {
	if ex.Runner == nil {
		ex.Runner = env.OpenRunner(ex, false)
	}
	places := column.New(schema.Int64, rows.N)
	for i := range rows.N {
		places.Append(column.IntValue(schema.Int64, int64(i)))
	}
	all := &column.Batch{N: rows.N, Cols: append(slices.Clone(rows.Cols), places)}
	var b sql.Builder
	k, table, v := conflictKeyOf(t), b.Alias("table"), stmt.BatchRelation(&b, &all)
	stored, given := func(name string) *pg.Node { return sql.Column(table, name) }, make([]*pg.Node, len(t.Schema.Fields))
	for i := range given {
		given[i] = stmt.AddColumn(&b, v, rows.Cols[i].Type)
	}
	sel := sql.Select{
		Columns: []*pg.Node{stmt.AddColumn(&b, v, schema.Int64), stored("_valid_from"), stored("_valid_to")},
		From:    sql.From(env.TableRef(t, table), stmt.VirtualRef(v.Name)),
		Limit:   limit,
	}
	switch from, to := t.Schema.Index(k.from), t.Schema.Index(k.to); {
	case k.from == "":
		sel.Columns[1], sel.Columns[2] = syntax.CastNode(sql.Int(0), schema.Int64), syntax.CastNode(sql.Int(1), schema.Int64)
	case k.to == "":
		sel.Where = []*pg.Node{sql.Equal(stored(k.from), given[from])}
	default:
		sel.Where = []*pg.Node{sql.Op(stored(k.from), "<", given[to]), sql.Op(stored(k.to), ">", given[from])}
	}
	for i := range given {
		switch field := t.Schema.Fields[i].Name; {
		case slices.Contains(k.key, field):
			sel.Where = append(sel.Where, sql.Equal(stored(field), given[i]))
		case same && !k.has(field) && !storedexpr.ComputedOnRead(t.Temporal(), &t.Schema.Fields[i]):
			sel.Where = append(sel.Where, sql.NotDistinct(stored(field), given[i]))
		}
	}
	parsed := syntax.Unguarded(b.Statement(sel.Node()))
	q, err := env.PlanIn(ex.Ctx, parsed, nil, true, stmt.WithVirtual(env.Catalog().In(env.Settings.SearchPath()), v))
	if err != nil {
		return err
	}
	return env.ForEachBatch(ex, &stmt.Prepared{Parsed: parsed, Query: q, Columns: q.Columns, CatalogVersion: env.Txn.CatalogVersion()}, nil, f)
}

// versionedConflict is the conflictHandler of an append-only (temporal or upsert) table. With
// doUpdate, SET is applied to a stored version for the period in which a new row with the same key
// overlaps it. For the rest of its period, the new row is written unchanged.
type versionedConflict struct {
	action conflictAction
	// update is set for doUpdate. It computes the updated stored versions, with their periods
	// clipped to the period of the new row.
	update *updatePlan
	// excluded are the conflicting new rows of the current execution.
	excluded *column.Batch
}

func (s versionedStrategy) prepareConflict(ctx context.Context, env *stmt.Env, p *stmt.Prepared, ins *insertPlan, n *pg.InsertStmt) (conflictHandler, error) {
	vc, t, to, c := &versionedConflict{action: ins.action}, s.table, n.Relation, n.OnConflictClause
	if vc.action.changesStoredRows() {
		// Without a SET list, a new version replaces all columns, including those that it omits.
		if _, err := ResolveTarget(ctx, env, p, to, access.Update, c.GetTargetList()); err != nil {
			return nil, err
		}
	}
	if vc.action == noConflictAction {
		return rejectDuplicates{}, nil
	}
	if vc.action != doUpdate {
		return vc, nil
	}
	vc.update = &updatePlan{verb: "UPDATE", table: t, extra: excludedRows(t, &vc.excluded), onConflict: true}
	values, err := vc.update.assign(p.Parsed, c.TargetList)
	if err != nil {
		return nil, err
	}
	name, by := syntax.AliasOrName(to), conflictKeyOf(t)
	var where []*pg.Node
	for _, k := range by.key {
		where = append(where, sql.Equal(syntax.InternalColumn(name, k), syntax.InternalColumn(excluded, k)))
	}
	from, end := []*pg.Node{syntax.InternalColumn(name, by.from), syntax.InternalColumn(excluded, by.from)},
		[]*pg.Node{syntax.InternalColumn(name, by.to), syntax.InternalColumn(excluded, by.to)}
	switch {
	case by.from == "":
	case by.to == "":
		where = append(where, sql.Equal(from[0], from[1]))
	default:
		where = append(where, sql.Op(from[0], "<", end[1]), sql.Op(end[0], ">", from[1]))
		values[t.Schema.Index(by.from)], values[t.Schema.Index(by.to)] = sql.Greatest(from...), sql.Least(end...)
	}
	sel := fromExcluded(append(where, c.WhereClause))
	sel.FromClause = append(sel.FromClause, sql.From(to)...)
	if err := vc.update.plan(ctx, env, p, name, sel, values, p.ParamTypes); err != nil {
		return nil, err
	}
	for i, t := range vc.update.query.ParamTypes {
		setParam(&p.ParamTypes, i+1, t)
	}
	return vc, nil
}

func (vc *versionedConflict) begin(ex *stmt.Execution, w *tableWriter) {
	w.setBase()
	if vc.action == rejectOverlaps {
		w.retained = w.emptyRows()
		w.collectKeys(ex, nil)
	} else {
		// Buffer all rows until the conflict action runs. The KeyCollector checks no keys here; it
		// only accounts for the rows' memory.
		w.keys, w.bufferOnly = constraint.NewKeyCollector(w.table, ex.FnCtx.Memory), true
		w.keys.Written = w.env.Txn.VisibleRows(w.table.ID)
	}
}

func (vc *versionedConflict) resolve(ex *stmt.Execution, w *tableWriter, params []column.Value) error {
	if vc.action == rejectOverlaps {
		return checkNoOverlap(w.env, ex, w.table, w.retained)
	}
	return vc.applyAction(w.env, ex, w, params)
}

// applyAction decides which of the rows that w has buffered are written.
func (vc *versionedConflict) applyAction(env *stmt.Env, ex *stmt.Execution, w *tableWriter, params []column.Value) error {
	rows, seen := w.rows, w.keys.Written
	w.keys.Release()
	w.rows, w.keys, w.bufferOnly = nil, nil, false
	if rows == nil {
		return nil
	}
	w.watchUpsertKeys(ex, seen)
	overlaps := make([]spans, rows.N)
	// Each new row can overlap every stored version.
	held, size := resource.Reservation{Account: ex.Memory}, int64(0)
	defer func() { _ = held.Set(0) }()
	err := eachConflict(env, ex, w.table, rows, vc.action == skipUnchanged, nil, func(b *column.Batch) error {
		for i := range b.N {
			s := &overlaps[b.Cols[0].Value(i).I]
			before := cap(*s)
			s.add(ex.Ctx, b.Cols[1].Value(i).I, b.Cols[2].Value(i).I)
			size += spanBytes * int64(cap(*s)-before)
		}
		return held.Set(size)
	})
	if err != nil {
		return err
	}
	if vc.action == doUpdate {
		return vc.write(ex, w, rows, overlaps, params)
	}
	earlier := newPeriodIndex(ex, w.table, rows)
	fresh := rows.Where(func(i int) bool {
		from, to := earlier.of(i)
		out := len(overlaps[i]) > 0 || earlier.overlaps(i)
		if vc.action == skipUnchanged {
			out = overlaps[i].cover(from, to) && !earlier.overlaps(i)
		}
		if !out {
			earlier.add(i)
		}
		return !out
	})
	if fresh.N == 0 {
		return nil
	}
	return w.add(fresh)
}

// write executes ON CONFLICT DO UPDATE. overlaps[i] lists the periods in which row i conflicts with
// stored versions. For these periods, write appends the updated versions to w, and for all other
// periods the new row.
func (vc *versionedConflict) write(ex *stmt.Execution, w *tableWriter, rows *column.Batch, overlaps []spans, params []column.Value) error {
	times := newPeriodIndex(ex, w.table, rows)
	w.repeated = map[int]bool{}
	for i := rows.N - 1; i >= 0; i-- {
		if times.overlaps(i) {
			if w.repeated[i] = true; !overlaps[i].cover(times.of(i)) {
				return errUpdatedTwice
			}
		}
		times.add(i)
	}
	vc.excluded = conflictingRows(rows, func(i int) bool { return len(overlaps[i]) > 0 })
	defer func() { vc.excluded = nil }()
	if vc.excluded.N > 0 {
		if _, err := vc.update.collect(ex, strategyOf(w.table).newApplier(ex, w), w, params, nil); err != nil {
			return err
		}
	}
	rest := w.emptyRows() // charged, because a row is repeated for each of its gaps
	for i := range rows.N {
		from, to := times.of(i)
		for _, gap := range overlaps[i].gaps(from, to) {
			times.appendCut(w.table, rest, rows, i, gap)
			w.origins = append(w.origins, origin{input: i})
		}
	}
	if rest.N == 0 {
		return nil
	}
	return w.add(rest)
}
