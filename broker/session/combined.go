package session

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Statements in WITH may write. Each of them runs once, whether its rows are read or not, in the order in
// which they are written down, and the statement behind WITH is the last one. All see what there was before
// the first of them, and the rows that those before them return. What they write is published in one step.

// ctePlan is a prepared statement that has others in its WITH which write or lock rows.
type ctePlan struct{ parts []*ctePart }

// ctePart is one of these statements, or a query of WITH that several of them read.
type ctePart struct {
	*Prepared
	name string        // in WITH, "" for the last one
	rows *column.Batch // that it gave in the execution at hand
}

// partPrefix is the schema under which EXPLAIN finds the relations with the rows of parts.
const partPrefix = "~with"

// partName names the relation with the rows of part i.
func partName(i int) string { return sql.HiddenName(partPrefix + strconv.Itoa(i)) }

// withOf returns where a statement keeps its WITH, nil for one that has none.
func withOf(n *pg.Node) **pg.WithClause {
	switch n := n.Node.(type) {
	case *pg.Node_SelectStmt:
		return &n.SelectStmt.WithClause
	case *pg.Node_InsertStmt:
		return &n.InsertStmt.WithClause
	case *pg.Node_UpdateStmt:
		return &n.UpdateStmt.WithClause
	case *pg.Node_DeleteStmt:
		return &n.DeleteStmt.WithClause
	case *pg.Node_MergeStmt:
		return &n.MergeStmt.WithClause
	}
	return nil
}

// writesInWith tells whether a statement has others in its WITH that write.
func writesInWith(n *pg.Node) bool {
	with := withOf(n)
	return with != nil && slices.ContainsFunc((*with).GetCtes(), func(c *pg.Node) bool {
		return c.GetCommonTableExpr().Ctequery.GetSelectStmt() == nil
	})
}

func prepareWithCTEs(ctx context.Context, env *Env, p *Prepared) (err error) {
	p.sharedVersion, p.catalogVersion = env.txn.sharedVersion(), env.txn.catalogVersion()
	if p.Parsed, err = env.Reparse(p.Parsed); err != nil {
		return err
	}
	c, last := &ctePlan{}, proto.Clone(p.Parsed.Node).(*pg.Node)
	defer exposeCTEs(env, c)()
	with := cmp.Or(*withOf(last), &pg.WithClause{})
	*withOf(last) = nil
	with.Ctes = hoistLockingSubqueries(with.Ctes, last)
	types := slices.Clone(p.declaredTypes)
	var known []*pg.Node // what the next part may read
	for i, n := range with.Ctes {
		cte := n.GetCommonTableExpr()
		if slices.ContainsFunc(with.Ctes[:i], func(o *pg.Node) bool { return o.GetCommonTableExpr().Ctename == cte.Ctename }) {
			return sqlerr.New(sqlerr.DuplicateAlias, "WITH query name %q specified more than once", cte.Ctename).At(int(cte.Location))
		}
		if with.Recursive && slices.ContainsFunc(with.Ctes[i+1:], func(o *pg.Node) bool { return plan.Mentions(cte.Ctequery, o.GetCommonTableExpr().Ctename) }) {
			return sqlerr.Unsupported("a reference to a later query of WITH RECURSIVE").At(int(cte.Location))
		}
		part, names := cte.Ctequery, cte.Aliascolnames
		if part.GetSelectStmt() != nil {
			switch readers := readersOf(cte.Ctename, slices.Delete(slices.Clone(with.Ctes), i, i+1), last); {
			case readers > 0 && hasLockingClause(part): // It must be the outermost query of its plan.
			case readers < 2:
				known = append(known, n)
				continue
			default:
				known, part, names = append(known, n), selectAll(cte.Ctename), nil
			}
		}
		if err := c.add(ctx, env, p, cte.Ctename, part, known, with.Recursive, &types); err != nil {
			return err
		}
		if part != cte.Ctequery {
			known = known[:len(known)-1]
		}
		known = append(known, &pg.Node{Node: &pg.Node_CommonTableExpr{CommonTableExpr: &pg.CommonTableExpr{
			Ctename: cte.Ctename, Aliascolnames: names, Ctequery: selectAll(partName(len(c.parts) - 1)), Location: cte.Location,
		}}})
	}
	if hasLockingClause(last) {
		return sqlerr.Unsupported("FOR UPDATE combined with data-modifying statements")
	}
	if err := c.add(ctx, env, p, "", last, known, with.Recursive, &types); err != nil {
		return err
	}
	p.Columns, p.ParamTypes, p.statement = c.parts[len(c.parts)-1].Columns, defaultParamTypes(types), c
	return nil
}

// selectAll returns SELECT * of a relation.
func selectAll(name string) *pg.Node {
	return sql.Select{Columns: []*pg.Node{sql.Star()}, From: sql.From(sql.Table("", name, ""))}.Node()
}

// readersOf counts who reads a query of WITH: others of them, or the statement behind.
func readersOf(name string, others []*pg.Node, last *pg.Node) (n int) {
	for _, o := range append(others, last) {
		if plan.Mentions(o, name) {
			n++
		}
	}
	return n
}

// readOf returns which queries of WITH a statement reads, also through others of them.
func readOf(n *pg.Node, known []*pg.Node) (out []*pg.Node) {
	readers := []*pg.Node{n}
	for _, c := range slices.Backward(known) {
		if slices.ContainsFunc(readers, func(n *pg.Node) bool { return plan.Mentions(n, c.GetCommonTableExpr().Ctename) }) {
			readers, out = append(readers, c), append(out, c)
		}
	}
	slices.Reverse(out)
	return out
}

// add prepares a part, which may read some queries of WITH. types are those of the parameters, as far as parts
// tell them.
func (c *ctePlan) add(ctx context.Context, env *Env, p *Prepared, name string, n *pg.Node, known []*pg.Node, recursive bool, types *[]schema.Type) error {
	if read := readOf(n, known); len(read) > 0 {
		with := withOf(n)
		*with = &pg.WithClause{Ctes: append(read, (*with).GetCtes()...), Recursive: recursive || (*with).GetRecursive(), Location: -1}
	}
	params, given := plan.Params(n), slices.Clone(*types)
	for i := range slices.Max(append(params, 0)) {
		if !slices.Contains(params, i+1) { // others tell its type
			setParam(&given, i+1, schema.Text)
		}
	}
	parsed := *p.Parsed
	parsed.Node = n
	own, err := preparePart(ctx, env, &parsed, given)
	if err != nil {
		return err
	}
	if t := writtenTable(own); t != nil {
		if err := c.checkTarget(env, t); err != nil {
			return err
		}
	}
	for _, i := range params {
		setParam(types, i, own.ParamTypes[i-1])
	}
	p.redactsRows = p.redactsRows || own.redactsRows
	c.parts = append(c.parts, &ctePart{Prepared: own, name: name})
	return nil
}

func preparePart(ctx context.Context, env *Env, parsed *sql.Statement, given []schema.Type) (*Prepared, error) {
	sel := parsed.Node.GetSelectStmt()
	switch {
	case parsed.Node.GetMergeStmt() != nil:
		return nil, sqlerr.Unsupported("MERGE combined with other data-modifying statements")
	case sel == nil && writesInWith(parsed.Node):
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "WITH clause containing a data-modifying statement must be at the top level")
	case sel == nil:
		return env.Prepare(ctx, parsed, given)
	case len(sel.LockingClause) > 0:
		return env.prepareLockingPart(ctx, parsed, given)
	}
	q, err := env.plan(ctx, parsed, given, env.settings.parsed().keepSubqueries)
	if err != nil {
		return nil, err
	}
	return &Prepared{Parsed: parsed, query: q, Columns: q.Columns, ParamTypes: q.ParamTypes, declaredTypes: given}, nil
}

// writtenTable returns the table that a statement writes to, nil for a query.
func writtenTable(p *Prepared) *schema.Table {
	switch w := p.statement.(type) {
	case *insertPlan:
		return w.table
	case *updatePlan:
		return w.table
	case *versionedUpdate:
		return w.table
	}
	return nil
}

// checkTarget refuses tables of which parts cannot see what there was before the first of them.
func (c *ctePlan) checkTarget(env *Env, t *schema.Table) error {
	if env.txn.temps.of(t) != nil {
		return sqlerr.Unsupported("writing to temporary table " + t.Name + " together with other data-modifying statements")
	}
	if t.Temporal() != nil && slices.ContainsFunc(c.parts, func(x *ctePart) bool { o := writtenTable(x.Prepared); return o != nil && o.ID == t.ID }) {
		return sqlerr.Unsupported("writing twice to temporal table " + baseName(t.Name) + " in one statement")
	}
	return nil
}

// relation returns the rows of a part as a relation.
func (x *ctePart) relation() *plan.Relation {
	v := &plan.Virtual{Schema: partPrefix, Name: x.name, Scan: func(*fn.Context, []int) (*column.Batch, error) { return x.rows, nil }}
	for _, c := range x.Columns {
		v.Cols = append(v.Cols, plan.OutCol{Name: c.Name, Type: c.Type})
	}
	r := &plan.Relation{Virtual: v}
	if x.Columns == nil {
		r.Refused = sqlerr.New(sqlerr.FeatureNotSupported, "WITH query %q does not have a RETURNING clause", x.name)
	}
	return r
}

// exposeCTEs has names mean the rows of parts, until the function that it returns is called.
func exposeCTEs(env *Env, c *ctePlan) (back func()) {
	old := env.cteRelations
	env.cteRelations = c.relations
	return func() { env.cteRelations = old }
}

// planCatalog returns what names mean to the statement at hand.
func (env *Env) planCatalog() plan.Catalog {
	all := env.catalog().In(env.settings.searchPath())
	if env.cteRelations == nil {
		return all
	}
	return plan.Overlay{Base: all, Relations: env.cteRelations()}
}

func (c *ctePlan) relations() map[string]*plan.Relation {
	parts := map[string]*plan.Relation{}
	for i, x := range c.parts {
		parts[partName(i)] = x.relation()
	}
	return parts
}

// Execute implements writing. Where others were faster, a statement outside of a block does all anew.
func (c *ctePlan) Execute(ctx context.Context, env *Env, r *Execution, p *Prepared, params []column.Value) error {
	if err := env.txn.checkNoTimeTravel("a data-modifying statement in WITH"); err != nil {
		return err
	}
	env.beginWithRunner(ctx, r, p.Text(), false)
	if p.catalogVersion != env.txn.catalogVersion() {
		if err := env.reprepare(r.ctx, p); err != nil {
			return err
		}
	}
	return env.retry(r, p, maxConflictAttempts, func(w Statement) error {
		return env.txn.atomically(r.ctx, func() error { return w.(*ctePlan).once(env, r, params) })
	})
}

func (c *ctePlan) once(env *Env, r *Execution, params []column.Value) error {
	if err := env.txn.flushWrites(r.ctx); err != nil {
		return err
	}
	defer env.txn.pinStatementView()()
	defer exposeCTEs(env, c)()
	defer func() {
		for _, x := range c.parts {
			x.rows = nil
		}
	}()
	r.runner = env.openRunner(r, false)
	for _, x := range c.parts {
		r.batches = nil
		if err := x.run(env, r, params[:len(x.ParamTypes)]); err != nil {
			return err
		}
		if x.name != "" && x.Columns != nil {
			x.rows = &column.Batch{}
			for _, c := range x.Columns {
				x.rows.Cols = append(x.rows.Cols, column.New(c.Type, 0))
			}
			for _, b := range r.batches {
				x.rows.Extend(b)
			}
		}
	}
	return nil
}

// mutation is the plan of an INSERT, UPDATE, DELETE or MERGE. The grammar allows no other writing
// statement in WITH.
type mutation interface {
	// once executes the statement without retrying it.
	once(env *Env, r *Execution, params []column.Value) error
}

// run carries a part out; the result has its rows.
func (x *ctePart) run(env *Env, r *Execution, params []column.Value) error {
	if x.isWrite() {
		return x.statement.(mutation).once(env, r, params)
	}
	r.tag = "SELECT"
	return env.forEachBatch(r, x.Prepared, params, func(b *column.Batch) error {
		if err := r.fnCtx.Memory.Take(2 * batchSize(b)); err != nil { // until the result is closed
			return err
		}
		r.batches = append(r.batches, copyRows(b))
		return nil
	})
}

// statementView is what all parts of a statement see.
type statementView struct {
	writes   WriteSet // what the open transaction wrote before
	reading  *snapshot.Reading
	head     uint64 // the latest commit of temporal tables then, or an earlier one
	modified map[uint32]*RowSet
}

// pinStatementView has the queries of a statement see what there is now, until the function that it returns is called.
func (tx *Txn) pinStatementView() (back func()) {
	v := &statementView{writes: WriteSet{slices.Clip(tx.writes.changes)}, reading: tx.readSnapshot(false), modified: map[uint32]*RowSet{}}
	if v.reading == nil {
		v.reading = &snapshot.Reading{Whole: true}
	}
	v.head = tx.baseCommit()
	tx.view = v
	return func() { tx.view = nil }
}

// claimRows returns the rows of a batch, which its first two columns name, that no part has changed or taken away yet: of two
// that would, the first one does, as in PostgreSQL.
func (v *statementView) claimRows(t *schema.Table, b *column.Batch) *column.Batch {
	if v == nil {
		return b
	}
	if v.modified[t.ID] == nil {
		v.modified[t.ID] = &RowSet{}
	}
	return v.modified[t.ID].add(b)
}
