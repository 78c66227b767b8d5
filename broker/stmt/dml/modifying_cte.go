package dml

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Each data-modifying CTE runs exactly once, whether or not its result is read. The CTEs run in the
// order of the text, followed by the main statement. All parts see the data as it was before the
// first part, plus the RETURNING rows of earlier parts. Foreign keys are checked after the last part,
// and all writes commit atomically.

// ctePlan is a prepared statement with data-modifying or locking CTEs.
type ctePlan struct {
	parts   []*ctePart
	results map[string]*plan.Relation // the result of each part, by partName
}

// ctePart is one step of a ctePlan: a CTE that is executed separately, or the main statement. A
// read-only CTE is executed separately only if it locks rows or is referenced by several
// statements.
type ctePart struct {
	*stmt.Prepared
	name string        // the CTE's name; "" for the main statement
	rows *column.Batch // the rows that this step returned in the current execution
}

// partPrefix is the internal schema name of the virtual relations that hold the results of
// separately executed CTEs. EXPLAIN uses the name to recognize scans of these results.
const partPrefix = "~with"

// partName returns the name of the relation that holds the result of step i of a ctePlan.
func partName(i int) string { return sql.HiddenName(partPrefix + strconv.Itoa(i)) }

// PrepareWithCTEs prepares a statement that has data-modifying CTEs or locking subqueries.
func PrepareWithCTEs(ctx context.Context, env *stmt.Env, p *stmt.Prepared) (err error) {
	env.RecordVersions(p)
	if p.Parsed, err = env.Reparse(p.Parsed); err != nil {
		return err
	}
	c, last := &ctePlan{results: map[string]*plan.Relation{}}, proto.Clone(p.Parsed.Node).(*pg.Node)
	defer exposeCTEs(env, c)()
	with := cmp.Or(*syntax.WithOf(last), &pg.WithClause{})
	*syntax.WithOf(last) = nil
	with.Ctes = hoistLockingSubqueries(with.Ctes, last)
	types := slices.Clone(p.DeclaredTypes)
	var known []*pg.Node // the earlier CTEs, which the next CTE or the main statement may reference
	held, before := resource.Reservation{Account: env.Planning.Memory}, env.PlannedBytes
	for i, n := range with.Ctes {
		if err := cmp.Or(env.Planning.Canceled(), held.Set(env.PlannedBytes-before)); err != nil {
			return err
		}
		cte := n.GetCommonTableExpr()
		if slices.ContainsFunc(with.Ctes[:i], func(o *pg.Node) bool { return o.GetCommonTableExpr().Ctename == cte.Ctename }) {
			return sqlerr.New(sqlerr.DuplicateAlias, "WITH query name %q specified more than once", cte.Ctename).At(int(cte.Location))
		}
		if with.Recursive && mentionsAnyCTE(cte.Ctequery, with.Ctes[i+1:]) {
			return sqlerr.Unsupported("a forward reference between WITH RECURSIVE queries").At(int(cte.Location))
		}
		part, names := cte.Ctequery, cte.Aliascolnames
		if part.GetSelectStmt() != nil {
			switch readers := countCTEReferences(cte.Ctename, slices.Delete(slices.Clone(with.Ctes), i, i+1), last); {
			case readers > 0 && syntax.HasLockingClause(part):
				// Execute the CTE separately, because only the outermost query of a plan can lock
				// rows.
			case readers < 2:
				known = append(known, n)
				continue
			default:
				known, part, names = append(known, n), syntax.SelectAll(cte.Ctename), nil
			}
		}
		if err := c.add(ctx, env, p, cte.Ctename, part, known, with.Recursive, &types); err != nil {
			return err
		}
		if part != cte.Ctequery {
			known = known[:len(known)-1]
		}
		known = append(known, &pg.Node{Node: &pg.Node_CommonTableExpr{CommonTableExpr: &pg.CommonTableExpr{
			Ctename: cte.Ctename, Aliascolnames: names, Ctequery: syntax.SelectAll(partName(len(c.parts) - 1)), Location: cte.Location,
		}}})
	}
	if syntax.HasLockingClause(last) {
		return sqlerr.Unsupported("FOR UPDATE combined with data-modifying statements")
	}
	if err := c.add(ctx, env, p, "", last, known, with.Recursive, &types); err != nil {
		return err
	}
	p.Columns, p.ParamTypes, p.Statement = c.parts[len(c.parts)-1].Columns, defaultParamTypes(types), c
	return nil
}

// mentionsAnyCTE reports whether n references one of ctes directly.
func mentionsAnyCTE(n *pg.Node, ctes []*pg.Node) bool {
	names := sqltree.MentionedNames(n)
	return slices.ContainsFunc(ctes, func(c *pg.Node) bool { return names[c.GetCommonTableExpr().Ctename] })
}

// countCTEReferences counts the statements that reference a CTE, among the other CTEs (others) and the main
// statement (last).
func countCTEReferences(name string, others []*pg.Node, last *pg.Node) (n int) {
	for _, o := range append(others, last) {
		if sqltree.Mentions(o, name) {
			n++
		}
	}
	return n
}

// referencedCTEs returns the CTEs that a statement references, directly or indirectly.
func referencedCTEs(n *pg.Node, known []*pg.Node) (out []*pg.Node) {
	names := sqltree.MentionedNames(n)
	for _, c := range slices.Backward(known) {
		if names[c.GetCommonTableExpr().Ctename] {
			maps.Copy(names, sqltree.MentionedNames(c))
			out = append(out, c)
		}
	}
	slices.Reverse(out)
	return out
}

// add prepares a CTE or the main statement as the next step of c. known lists the CTEs that are in
// scope. types accumulates the parameter types that the steps infer.
func (c *ctePlan) add(
	ctx context.Context, env *stmt.Env, p *stmt.Prepared, name string, n *pg.Node, known []*pg.Node,
	recursive bool, types *[]schema.Type,
) error {
	if read := referencedCTEs(n, known); len(read) > 0 {
		with := syntax.WithOf(n)
		*with = &pg.WithClause{Ctes: append(read, (*with).GetCtes()...), Recursive: recursive || (*with).GetRecursive(), Location: -1}
	}
	params, given := sqltree.Params(n), slices.Clone(*types)
	for _, number := range params {
		if err := typecheck.CheckParamNumber(number, -1); err != nil {
			return err
		}
	}
	slices.Sort(params)
	for i := range slices.Max(append(params, 0)) {
		if _, used := slices.BinarySearch(params, i+1); !used {
			// This step does not use the parameter, so any type will do. Another step determines
			// the real type.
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
	p.RedactsRows = p.RedactsRows || own.RedactsRows
	env.PlannedBytes += own.ParameterBytes() // each part has its own lists of types
	part := &ctePart{Prepared: own, name: name}
	c.results[partName(len(c.parts))] = part.relation()
	c.parts = append(c.parts, part)
	return nil
}

func preparePart(ctx context.Context, env *stmt.Env, parsed *sql.Statement, given []schema.Type) (*stmt.Prepared, error) {
	sel := parsed.Node.GetSelectStmt()
	switch {
	case parsed.Node.GetMergeStmt() != nil:
		return nil, sqlerr.Unsupported("MERGE combined with other data-modifying statements")
	case sel == nil && syntax.WritesInWith(parsed.Node):
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "WITH clause containing a data-modifying statement must be at the top level")
	case sel == nil:
		return env.Prepare(ctx, parsed, given)
	case len(sel.LockingClause) > 0:
		return env.PrepareLockingPart(ctx, parsed, given)
	}
	q, err := env.Plan(ctx, parsed, given, env.Settings.Parsed().KeepSubqueries)
	if err != nil {
		return nil, err
	}
	return &stmt.Prepared{Parsed: parsed, Query: q, Columns: q.Columns, ParamTypes: q.ParamTypes, DeclaredTypes: given}, nil
}

// writtenTable returns the target table of a statement, or nil for a query.
func writtenTable(p *stmt.Prepared) *schema.Table {
	switch w := p.Statement.(type) {
	case *insertPlan:
		return w.table
	case *updatePlan:
		return w.table
	}
	return nil
}

// checkTarget rejects a write to t that would break the rule that all CTEs and the main statement
// see the data as it was before the statement. The rule cannot be upheld for a write to a temporary
// table, or for a second write to the same append-only table.
func (c *ctePlan) checkTarget(env *stmt.Env, t *schema.Table) error {
	if env.Txn.Temps.Of(t) != nil {
		return sqlerr.New(sqlerr.FeatureNotSupported, "cannot combine a write to temporary table %s with other data-modifying statements", t.Name)
	}
	if t.Model().Versioned() &&
		slices.ContainsFunc(c.parts, func(p *ctePart) bool { o := writtenTable(p.Prepared); return o != nil && o.ID == t.ID }) {
		return sqlerr.Unsupported("writing twice to temporal or stream table " + catalog.BaseName(t.Name) + " in one statement")
	}
	return nil
}

// relation returns the result of a separately executed CTE as a relation that later steps can read.
func (p *ctePart) relation() *plan.Relation {
	v := &plan.Virtual{Schema: partPrefix, Name: p.name, Scan: func(*fn.Context, []int) (*column.Batch, error) { return p.rows, nil }}
	for _, c := range p.Columns {
		v.Cols = append(v.Cols, plan.OutCol{Name: c.Name, Type: c.Type})
	}
	r := &plan.Relation{Virtual: v}
	if p.Columns == nil {
		r.ReadErr = sqlerr.New(sqlerr.FeatureNotSupported, "WITH query %q does not have a RETURNING clause", p.name)
	}
	return r
}

// exposeCTEs makes the results of c's separately executed CTEs visible to the planner, until the
// returned function is called.
func exposeCTEs(env *stmt.Env, c *ctePlan) (back func()) {
	old := env.CTERelations
	env.CTERelations = c.results
	return func() { env.CTERelations = old }
}

// Execute implements stmt.Statement.
func (c *ctePlan) Execute(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, params []column.Value) error {
	if err := env.Txn.CheckNoTimeTravel("a data-modifying statement in WITH"); err != nil {
		return err
	}
	env.BeginWithRunner(ctx, ex, p.Text(), false)
	if p.CatalogVersion != env.Txn.CatalogVersion() {
		if err := env.Reprepare(ex.Ctx, p); err != nil {
			return err
		}
	}
	var tables []uint32
	for _, part := range c.parts {
		if t := writtenTable(part.Prepared); t != nil {
			tables = append(tables, t.ID)
		}
	}
	return env.Retry(ex, p, tables, func(w stmt.Statement) error {
		return env.Txn.Atomically(ex.Ctx, func() error { return w.(*ctePlan).once(env, ex, params) })
	})
}

func (c *ctePlan) once(env *stmt.Env, ex *stmt.Execution, params []column.Value) error {
	if err := env.Txn.FlushWrites(ex.Ctx); err != nil {
		return err
	}
	defer env.Txn.PinStatementView()()
	defer exposeCTEs(env, c)()
	defer func() {
		for _, p := range c.parts {
			p.rows = nil
		}
	}()
	ex.Runner = env.OpenRunner(ex, false)
	for _, p := range c.parts {
		ex.Batches = nil
		if err := p.run(env, ex, params[:len(p.ParamTypes)]); err != nil {
			return err
		}
		if p.name != "" && p.Columns != nil {
			p.rows = &column.Batch{}
			for _, c := range p.Columns {
				p.rows.Cols = append(p.rows.Cols, column.NewCharged(ex.Memory, c.Type, 0))
			}
			for _, b := range ex.Batches {
				p.rows.Extend(b)
			}
		}
	}
	return constraint.CheckImmediate(env, ex)
}

// mutation is the plan of an INSERT, UPDATE, DELETE or MERGE. The grammar allows no other writing
// statement in WITH.
type mutation interface {
	// once executes the statement without retrying it.
	once(env *stmt.Env, ex *stmt.Execution, params []column.Value) error
}

// run executes one CTE or the main statement, and leaves its result in ex.Batches.
func (p *ctePart) run(env *stmt.Env, ex *stmt.Execution, params []column.Value) error {
	if p.IsWrite() {
		return p.Statement.(mutation).once(env, ex, params)
	}
	ex.Tag = "SELECT"
	err := env.ForEachBatch(ex, p.Prepared, params, func(b *column.Batch) error {
		// The memory stays reserved until the statement's result is closed.
		if err := ex.FnCtx.Memory.Reserve(2 * txn.BatchSize(b)); err != nil {
			return err
		}
		ex.Batches = append(ex.Batches, chargedCopy(ex, b))
		return nil
	})
	if err != nil {
		return err
	}
	return ex.ReserveOutput(ex.Batches)
}
