package session

import (
	"context"
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Statement is a prepared statement that writes rows.
type Statement interface {
	// Execute carries the statement out, and sets the result's tag and rows.
	Execute(ctx context.Context, env *Env, r *Execution, p *Prepared, params []column.Value) error
}

// insertPlan is a prepared INSERT.
type insertPlan struct {
	table *schema.Table
	// from has for each column of the table which value of the source it gets, -1 for its
	// default.
	from []int
	// fixed are the values of columns that come from none and not from their default either.
	fixed     map[int]column.Value
	rules     *rules     // nil without
	values    *valueRows // of VALUES, nil for a query
	query     *Prepared  // of a query, nil for VALUES
	returning *returning // nil without
	conflict  *onConflict
	// rejectOverlaps tells that the rows are for a temporal table, which must know nothing of their keys at
	// their times.
	rejectOverlaps bool
	// action are rows for a temporal table that are not written. changed is what is written in their place with
	// doUpdate.
	action  conflictAction
	changed *versionedConflict
}

// resolveTarget finds the table that a statement is to change, with the privileges that it needs: on some columns, or for nil on all.
func resolveTarget(ctx context.Context, env *Env, p *Prepared, r *pg.RangeVar, need access.Privileges, columns []*pg.Node) (*schema.Table, error) {
	if env.txn.Writer == nil {
		return nil, sqlerr.Unsupported("writing to this server").At(int(r.Location))
	}
	p.sharedVersion = env.txn.sharedVersion()
	p.catalogVersion, p.systemTime = env.txn.catalogVersion(), env.settings.parsed().systemTimeText
	own := *p.Parsed // others have the same
	own.Target, own.TargetFor, p.Parsed = r, uint32(need), &own
	id, schemaName := sql.Ident{Name: r.Relname, Quoted: true}, r.Schemaname
	if ids := p.Parsed.Idents(int(r.Location)); len(ids) > 0 {
		id = ids[len(ids)-1]
	}
	rel, err := env.catalog().In(env.settings.searchPath()).Relation(env.FnContext(ctx), schemaName, id.Name, id.Quoted)
	loc := int(r.Location)
	switch {
	case err != nil:
		return nil, err
	case rel == nil:
		return nil, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", r.Relname).At(loc)
	case rel.Virtual != nil && rel.Virtual.Schema == tempSchema:
		return env.txn.temps.find(rel.Virtual.Name).table, nil
	case isMaterialized(env.catalog(), rel):
		return nil, sqlerr.New(sqlerr.WrongObjectType, "cannot change materialized view %q", r.Relname).At(loc).WithHint("Write to its underlying tables instead.")
	case rel.View != nil:
		return nil, sqlerr.Unsupported("writing to view " + strconv.Quote(r.Relname)).At(loc).WithHint("Write to its underlying table instead.")
	case rel.Virtual != nil && rel.Virtual.Schema == "pg_catalog":
		return nil, sqlerr.Unsupported("writing to the system catalog " + r.Relname).At(loc)
	case rel.Table == nil:
		return nil, sqlerr.New(sqlerr.WrongObjectType, "cannot write to relation %q because it is a virtual table", r.Relname).At(loc)
	}
	if err := authorizeWrite(env, p, rel, need, columns); err != nil {
		return nil, err
	}
	if rel.Offline != nil || rel.Table.Config.Consumes() {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "cannot write to relation %q because it ingests from a stream", r.Relname).At(loc).WithHint("%s", streamHint(rel.Table))
	}
	return rel.Table, nil
}

// streamHint says how the rows of a table with a stream are changed.
func streamHint(t *schema.Table) string {
	u := t.Config.Upsert
	if u == nil {
		return "To add rows, send them to the stream. To delete rows, run \"alluvium table purge\"."
	}
	gone := ""
	if u.Deleted != "" {
		gone = ", or deletes that row if " + u.Deleted + " is true"
	}
	return "A stream record replaces the row with the same primary key" + gone + ". Tables created WITH (stream.writable = true) also accept SQL writes."
}

func isMaterialized(c Reader, rel *plan.Relation) bool {
	k := c.ByID(catalog.ObjectID(rel.OID))
	return k != nil && k.Object != nil && k.Object.Kind == catalog.KindMaterialized
}

// columnsOf resolves the column list of INSERT and COPY; none means all in their order.
func columnsOf(parsed *sql.Statement, t *schema.Table, list []*pg.Node) ([]int, error) {
	var out []int
	if len(list) == 0 {
		for i := range t.Schema.Fields {
			out = append(out, i)
		}
		return out, nil
	}
	for _, n := range list {
		id, loc := sql.Ident{Name: n.GetString_().GetSval()}, -1
		if c := n.GetResTarget(); c != nil {
			id.Name, loc = c.Name, int(c.Location)
			if len(c.Indirection) > 0 {
				return nil, sqlerr.Unsupported("assigning to an element or field of a column").At(loc)
			}
			if ids := parsed.Idents(loc); len(ids) > 0 {
				id = ids[0]
			}
		}
		i, err := t.Schema.Lookup(id.Name, id.Quoted)
		switch {
		case err != nil:
			return nil, sqlerr.New(sqlerr.AmbiguousColumn, "%w", err).At(loc)
		case i < 0:
			return nil, sqlerr.New(sqlerr.UndefinedColumn, "column %q of relation %q does not exist", id.Name, t.Name).At(loc)
		case slices.Contains(out, i):
			return nil, sqlerr.New(sqlerr.DuplicateColumn, "column %q specified more than once", id.Name).At(loc)
		}
		out = append(out, i)
	}
	return out, nil
}

func prepareInsert(ctx context.Context, env *Env, p *Prepared, n *pg.InsertStmt) error {
	need := access.Insert
	if p.Parsed.Puts() {
		need |= access.Update
	}
	t, err := resolveTarget(ctx, env, p, n.Relation, need, n.Cols)
	if err != nil {
		return err
	}
	cols, err := columnsOf(p.Parsed, t, n.Cols)
	if err != nil {
		return err
	}
	ins := &insertPlan{table: t}
	if err := checkPut(p.Parsed, t, n); err != nil {
		return err
	}
	if isVersioned(t) {
		if err := ins.resolveConflictAction(p.Parsed, n); err != nil {
			return err
		}
	}
	for _, cte := range n.WithClause.GetCtes() {
		conflict := &pg.Node{Node: &pg.Node_OnConflictClause{OnConflictClause: n.OnConflictClause}}
		if n.OnConflictClause != nil && plan.Mentions(conflict, cte.GetCommonTableExpr().GetCtename()) {
			return sqlerr.Unsupported("a reference to a WITH query in ON CONFLICT").At(int(n.OnConflictClause.Location))
		}
	}
	sel := n.SelectStmt.GetSelectStmt()
	var given int
	switch {
	case sel == nil: // DEFAULT VALUES
		given, ins.values = 0, &valueRows{rows: [][]cell{nil}}
	case plainValues(sel) && valuesReturnSet(sel):
		if len(sel.ValuesLists) > 1 {
			return sqlerr.Unsupported("a set-returning function in a multi-row VALUES list")
		}
		if slices.ContainsFunc(sel.ValuesLists[0].GetList().GetItems(), func(v *pg.Node) bool { return v.GetSetToDefault() != nil }) {
			return sqlerr.Unsupported("DEFAULT in VALUES with a set-returning function")
		}
		given, err = ins.prepareQuery(ctx, env, p, cols, len(n.Cols) > 0, valuesAsSelect(sel.ValuesLists[0]), n.WithClause)
	case plainValues(sel) && n.WithClause == nil:
		given, err = ins.prepareValues(ctx, env, p, cols, len(n.Cols) > 0, sel)
	default:
		given, err = ins.prepareQuery(ctx, env, p, cols, len(n.Cols) > 0, sel, n.WithClause)
	}
	if err != nil {
		return err
	}
	ins.from = make([]int, len(t.Schema.Fields))
	for i := range ins.from {
		ins.from[i] = slices.Index(cols[:given], i)
		if err := ins.identity(i, n.Override); err != nil {
			return err
		}
	}
	ins.nullOmittedColumns()
	if ins.rules, err = rulesWithPolicies(ctx, env, p, t, access.Insert); err != nil {
		return err
	}
	p.statement = ins
	switch {
	case ins.action == doUpdate:
		ins.changed, err = prepareVersionedConflict(ctx, env, p, t, n.Relation, n.OnConflictClause)
	case isVersioned(t): // see meets
	case n.OnConflictClause != nil:
		ins.conflict, err = prepareConflict(ctx, env, p, t, n.Relation, n.OnConflictClause)
	default:
		ins.conflict, err = prepareImplicitUpsert(ctx, env, p, t, n.Relation, ins.from)
	}
	if err != nil {
		return err
	}
	if exprs := n.ReturningClause.GetExprs(); len(exprs) > 0 {
		ins.returning, err = prepareReturning(ctx, env, p, t, n.Relation, exprs)
	}
	return err
}

// identity does what OVERRIDING says of a column that numbers rows, which else takes no values.
func (ins *insertPlan) identity(i int, override pg.OverridingKind) error {
	f, at := &ins.table.Schema.Fields[i], ins.from[i]
	if f.Identity == "" || at < 0 {
		return nil
	}
	if override == pg.OverridingKind_OVERRIDING_USER_VALUE && !ddl.Generated(f) {
		ins.from[i] = -1
		return nil
	}
	given := func(row []cell) bool { return row[at].kind != cellDefault }
	if ddl.Generated(f) {
		if ins.values != nil && !slices.ContainsFunc(ins.values.rows, given) {
			return nil
		}
		return generatedInsertError(f)
	}
	if f.Identity != "always" || override == pg.OverridingKind_OVERRIDING_SYSTEM_VALUE || ins.values != nil && !slices.ContainsFunc(ins.values.rows, given) {
		return nil
	}
	return sqlerr.New(sqlerr.GeneratedAlways, "cannot insert a non-DEFAULT value into column %q", f.Name).
		WithDetail("Column %q is an identity column defined as GENERATED ALWAYS.", f.Name).WithHint("Use OVERRIDING SYSTEM VALUE to override.")
}

// checkCount compares the number of values with that of columns.
func checkCount(values, columns int, named bool, loc int) error {
	switch {
	case values > columns:
		return sqlerr.New(sqlerr.SyntaxError, "INSERT has more expressions than target columns").At(loc)
	case values < columns && named:
		return sqlerr.New(sqlerr.SyntaxError, "INSERT has more target columns than expressions").At(loc)
	}
	return nil
}

// prepareQuery plans the query whose rows are inserted.
func (ins *insertPlan) prepareQuery(ctx context.Context, env *Env, p *Prepared, cols []int, named bool, sel *pg.SelectStmt, with *pg.WithClause) (int, error) {
	own := &pg.SelectStmt{}
	copySelect(own, sel)
	if with != nil && own.WithClause != nil {
		return 0, sqlerr.Unsupported("using WITH both before INSERT and in its query").At(int(with.Location))
	} else if with != nil {
		own.WithClause = with
	}
	types := slices.Clone(p.declaredTypes)
	ins.typeTargets(own, cols, &types)
	parsed := *p.Parsed
	parsed.Node = &pg.Node{Node: &pg.Node_SelectStmt{SelectStmt: own}}
	q, err := env.plan(ctx, &parsed, types, env.settings.parsed().keepSubqueries)
	if err != nil {
		return 0, err
	}
	if err := checkCount(len(q.Columns), len(cols), named, -1); err != nil {
		return 0, err
	}
	for i, c := range q.Columns {
		if err := checkAssignable(&ins.table.Schema.Fields[cols[i]], c.Type, -1); err != nil {
			return 0, err
		}
	}
	ins.query = &Prepared{Parsed: &parsed, query: q, Columns: q.Columns, ParamTypes: q.ParamTypes, declaredTypes: types, catalogVersion: p.catalogVersion}
	p.ParamTypes = q.ParamTypes
	return len(q.Columns), nil
}

// typeTargets gives texts and parameters that are output columns by themselves the type of the
// column that takes them.
func (ins *insertPlan) typeTargets(sel *pg.SelectStmt, cols []int, types *[]schema.Type) {
	if len(sel.TargetList) > len(cols) {
		return // there is an error to report, or a star
	}
	list := slices.Clone(sel.TargetList)
	for i, n := range list {
		t := n.GetResTarget()
		to := paramType(ins.table.Schema.Fields[cols[i]].Type)
		if ref := t.GetVal().GetParamRef(); ref != nil {
			setParam(types, int(ref.Number), to)
			continue
		}
		if c := t.GetVal().GetAConst(); c == nil || c.GetSval() == nil && !c.Isnull || to == schema.Text {
			continue
		}
		cast := &pg.TypeCast{Arg: t.Val, TypeName: typeNameOf(to), Location: -1}
		list[i] = &pg.Node{Node: &pg.Node_ResTarget{ResTarget: &pg.ResTarget{
			Name: t.Name, Location: t.Location, Val: &pg.Node{Node: &pg.Node_TypeCast{TypeCast: cast}},
		}}}
	}
	sel.TargetList = list
}

func typeNameOf(t schema.Type) *pg.TypeName {
	name := func(s string) *pg.Node { return &pg.Node{Node: &pg.Node_String_{String_: &pg.String{Sval: s}}} }
	out := &pg.TypeName{Names: []*pg.Node{name("pg_catalog"), name(fn.InternalName(t.Base()))}, Typemod: -1, Location: -1}
	if t.List {
		out.ArrayBounds = []*pg.Node{{Node: &pg.Node_Integer{Integer: &pg.Integer{Ival: -1}}}}
	}
	return out
}

// setParam gives a parameter a type unless the client has declared one.
func setParam(types *[]schema.Type, number int, t schema.Type) {
	for len(*types) < number {
		*types = append(*types, schema.Type{})
	}
	if x := &(*types)[number-1]; x.ID == schema.TypeInvalid || x.ID == schema.TypeUnknown {
		*x = t
	}
}

// Execute implements writing. A statement outside of a block that met a change of the table is
// prepared and carried out again: nothing of it was kept.
func (ins *insertPlan) Execute(ctx context.Context, env *Env, r *Execution, p *Prepared, params []column.Value) error {
	if err := env.txn.checkWritable(); err != nil {
		return err
	}
	if ins.values != nil && ins.values.exprs == nil && ins.returning == nil {
		env.Begin(ctx, r, p.Text())
	} else {
		env.beginWithRunner(ctx, r, p.Text(), false)
	}
	if ins.table.ID == 0 && env.txn.temps.of(ins.table) == nil { // the temporary table is another by now
		if err := prepareInsert(r.ctx, env, p, p.Parsed.Node.GetInsertStmt()); err != nil {
			return err
		}
	}
	times := maxAttempts
	if ins.conflict != nil { // others may write the same keys all the time
		times = maxConflictAttempts
	}
	return env.retry(r, p, times, func(w Statement) error { return w.(*insertPlan).once(env, r, params) })
}

// maxAttempts is how often an INSERT outside of a block is tried when its table changes.
const maxAttempts = 4

// retry carries out a statement that writes. Outside of a block it is prepared and tried
// again, some times in all, when others were faster: nothing of it was kept.
func (env *Env) retry(r *Execution, p *Prepared, times int, once func(Statement) error) error {
	if err := env.reprepareIfStale(r.ctx, p); err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		err := once(p.statement)
		if sqlerr.Code(err) != sqlerr.SerializationFailure || env.txn.defersCommit() || attempt == times {
			return err
		}
		r.runner = env.openRunner(r, false) // one looks at one state all the time
		if err := env.reprepare(r.ctx, p); err != nil {
			return err
		}
	}
}

// reprepareIfStale prepares a statement again that was prepared before others changed definitions: a table may have other
// columns by now, and others may refer to its rows. So may a table that is read as of another time.
func (env *Env) reprepareIfStale(ctx context.Context, p *Prepared) error {
	if p.sharedVersion == env.txn.sharedVersion() && p.systemTime == env.settings.parsed().systemTimeText {
		return nil
	}
	return env.reprepare(ctx, p)
}

func (env *Env) reprepare(ctx context.Context, p *Prepared) error {
	next, err := env.Prepare(ctx, p.Parsed, p.ParamTypes)
	if err != nil {
		return err
	}
	if !sameShape(p, next) {
		return sqlerr.New(sqlerr.FeatureNotSupported, "cached plan must not change result type")
	}
	*p = *next
	return nil
}

func (ins *insertPlan) once(env *Env, r *Execution, params []column.Value) error {
	k := newTableWriter(r.ctx, env, ins.table)
	defer k.close()
	if ins.rejectOverlaps || ins.action != noConflictAction {
		if err := env.txn.checkNoTimeTravel("INSERT"); err != nil {
			return err
		}
		k.hasBase, k.base = ins.table.Temporal() != nil, env.txn.baseCommit()
	}
	if ins.returning != nil || ins.rejectOverlaps {
		k.retained = emptyRows(ins.table)
	}
	k.keys, k.bufferOnly = newKeyChecker(env, r, ins.table, nil), ins.conflict != nil || ins.action != noConflictAction
	if ins.action != noConflictAction { // it counts the memory of the rows
		k.keys = newKeyCollector(ins.table, r.fnCtx.Memory)
	}
	if !k.bufferOnly {
		k.refs = newForeignKeyChecker(env, r, ins.table, nil)
	}
	var err error
	if ins.values != nil {
		err = ins.writeValues(env, r, k, params)
	} else {
		err = ins.writeQuery(env, r, k, params)
	}
	var gone *RowSet
	switch {
	case err != nil:
	case ins.rejectOverlaps:
		err = checkNoOverlap(env, r, ins.table, k.retained)
	case ins.action != noConflictAction:
		err = ins.applyConflictAction(env, r, k, params)
	case ins.conflict != nil:
		gone, err = ins.conflict.resolve(env, r, k, params)
	default:
		err = k.checkKeys(r, nil)
	}
	if err == nil && ins.returning != nil { // it may fail, and then nothing is written
		fresh := k.retained.N
		if ins.conflict != nil {
			fresh = k.keys.fresh
		}
		r.batches, err = ins.returning.compute(env, r, k.retained, fresh, params)
	}
	if err != nil {
		return err
	}
	if err := k.finishWithDeletes(gone, ins.conflict.catalogIndex()); err != nil {
		return err
	}
	if k.spare != nil && k.spare.N < 1000 {
		env.spare.put(ins, k.spare)
	}
	r.tag = "INSERT 0 " + strconv.FormatInt(k.n, 10)
	return nil
}

// writeQuery inserts the rows of a query.
func (ins *insertPlan) writeQuery(env *Env, r *Execution, k *tableWriter, params []column.Value) error {
	return env.forEachBatch(r, ins.query, params[:min(len(params), len(ins.query.ParamTypes))], func(b *column.Batch) error {
		out, err := ins.buildRows(r.fnCtx, b)
		if err != nil {
			return err
		}
		return k.add(out)
	})
}

// missing returns what a column gets that the source does not give.
func (ins *insertPlan) missing(ctx *fn.Context, i, n int) (*column.Vector, error) {
	if x, ok := ins.fixed[i]; ok {
		return column.NewConst(x, n), nil
	}
	if v, ok, err := ins.rules.evalDefault(ctx, i, n); ok {
		return v, err
	}
	x, err := defaultValue(ctx, &ins.table.Schema.Fields[i])
	return column.NewConst(x, n), err
}

// buildRows makes the columns of the table of those that the source gives.
func (ins *insertPlan) buildRows(ctx *fn.Context, src *column.Batch) (*column.Batch, error) {
	out := &column.Batch{N: src.N, Cols: make([]*column.Vector, len(ins.from))}
	for i, from := range ins.from {
		f := &ins.table.Schema.Fields[i]
		if ins.rules != nil && ins.rules.generated[i] != nil {
			continue
		}
		var v *column.Vector
		if from >= 0 {
			v = src.Cols[from]
		} else {
			var err error
			if v, err = ins.missing(ctx, i, src.N); err != nil {
				return nil, err
			}
		}
		var err error
		if out.Cols[i], err = coerce(ctx, ins.table, f, v); err != nil {
			return nil, err
		}
	}
	if err := ins.rules.generate(ctx, ins.table, out); err != nil {
		return nil, err
	}
	if err := normalizePeriods(ctx, ins.table, out); err != nil {
		return nil, err
	}
	return out, ins.rules.check(ctx, ins.table, out)
}

// Kind classifies a Statement. It decides whether a read-only session may run the statement, how
// far the broker catches up first, and whether partial results are acceptable.
type Kind uint8

// The zero value is KindWrite, so a statement is treated as a write unless it declares otherwise.
const (
	KindWrite Kind = iota // DML, COPY FROM, COPY TO files, and commands outside PostgreSQL's grammar
	KindDDL
	KindRead // EXPLAIN and COPY TO STDOUT; the statement inside has its own kind
)
