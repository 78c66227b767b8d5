package session

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/define"
	"github.com/alluviumdb/alluvium/broker/stmt/dml"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/planprint"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/query/subcolumn"
)

// The planner formats the plan for EXPLAIN and EXPLAIN ANALYZE. This file adds routing details and
// runtime statistics.

// executeResolver returns the prepared statement that an EXECUTE names, and its arguments.
type executeResolver func(context.Context, *sql.Statement, *pg.ExecuteStmt) (*stmt.Prepared, []column.Value, error)

// explainPlan is a prepared EXPLAIN.
type explainPlan struct {
	analyze  bool
	noCosts  bool   // COSTS off
	format   string // text, json, yaml or xml
	inner    *sql.Statement
	mutation *stmt.Prepared // the prepared form of inner, if it modifies data
	args     []column.Value // arguments of EXPLAIN EXECUTE
}

// prepareExplain prepares EXPLAIN. resolve is used for EXPLAIN EXECUTE.
func prepareExplain(ctx context.Context, env *stmt.Env, p *stmt.Prepared, e *pg.ExplainStmt, resolve executeResolver) error {
	opt, err := parseExplain(e)
	if err != nil {
		return err
	}
	defer enterExplain(env, opt)()
	inner := *p.Parsed
	inner.Node = e.Query
	switch n := e.Query.Node.(type) {
	case *pg.Node_DeclareCursorStmt:
		inner.Node = n.DeclareCursorStmt.Query
	case *pg.Node_ExecuteStmt:
		named, args, err := resolve(ctx, p.Parsed, n.ExecuteStmt)
		if err != nil {
			return err
		}
		if named.Parsed == nil {
			return sqlerr.Unsupported("EXPLAIN of an empty statement")
		}
		if opt.args = args; args != nil {
			p.DeclaredTypes = named.ParamTypes
		}
		inner = *named.Parsed
	}
	if c := inner.Node.GetCreateTableAsStmt(); c != nil && !opt.analyze {
		inner.Node = c.Query
	}
	opt.inner = &inner
	if inner.Node.GetSelectStmt() == nil || syntax.WritesInWith(inner.Node) {
		err = prepareExplainWrite(ctx, env, p, opt)
	} else {
		err = planExplained(ctx, env, p, &inner)
	}
	if err != nil {
		return err
	}
	if p.Statement, p.Kind = opt, stmt.KindRead; opt.args != nil {
		// EXPLAIN EXECUTE includes its arguments, so the client supplies no parameters.
		p.ParamTypes = nil
	}
	p.Columns = []plan.OutCol{stmt.TextColumn("QUERY PLAN")}
	if opt.format == "json" {
		p.Columns[0].Type = schema.JSON
	}
	return nil
}

// enterExplain tells the authorizer that plans will be shown to the user, until done is called.
func enterExplain(env *stmt.Env, ep *explainPlan) (done func()) {
	before := env.Authz.Explaining
	if env.Authz.Explaining = authz.ExplainedOnly; ep.analyze {
		env.Authz.Explaining = authz.ExplainedAndRun
	}
	return func() { env.Authz.Explaining = before }
}

// planExplained plans the statement inside EXPLAIN. It bypasses the plan cache, because the cache
// key would be the text of the whole EXPLAIN statement.
func planExplained(ctx context.Context, env *stmt.Env, p *stmt.Prepared, inner *sql.Statement) error {
	env.RecordVersions(p)
	q, err := env.Plan(ctx, inner, p.DeclaredTypes, env.Settings.Parsed().KeepSubqueries)
	if err != nil {
		return err
	}
	p.Query, p.ParamTypes = q, q.ParamTypes
	return nil
}

func parseExplain(e *pg.ExplainStmt) (*explainPlan, error) {
	opt := &explainPlan{format: "text"}
	for _, o := range e.Options {
		d := o.GetDefElem()
		value := syntax.DefValue(d)
		on, isBool := settings.ParseBool(value)
		if value == "" {
			on, isBool = true, true
		}
		switch name := strings.ToLower(d.Defname); name {
		case "analyze":
			if !isBool {
				return nil, sqlerr.New(sqlerr.InvalidParameter, "EXPLAIN option ANALYZE requires a Boolean value")
			}
			opt.analyze = on
		case "format":
			opt.format = strings.ToLower(value)
			if !slices.Contains([]string{"text", "json", "yaml", "xml"}, opt.format) {
				return nil, sqlerr.New(sqlerr.InvalidParameter, "unrecognized value for EXPLAIN option \"format\": %q", value).At(int(d.Location))
			}
		case "costs":
			if !isBool {
				return nil, sqlerr.New(sqlerr.InvalidParameter, "EXPLAIN option COSTS requires a Boolean value")
			}
			opt.noCosts = !on
		case "verbose", "timing", "summary", "settings", "buffers", "wal", "generic_plan", "memory", "serialize":
			// Accepted for compatibility: the information is either always shown or not available.
		default:
			return nil, sqlerr.New(sqlerr.SyntaxError, "unrecognized EXPLAIN option %q", d.Defname).At(int(d.Location))
		}
	}
	return opt, nil
}

// Execute implements stmt.Statement.
func (ep *explainPlan) Execute(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, params []column.Value) error {
	defer enterExplain(env, ep)()
	if ep.args != nil {
		params = ep.args
	}
	if ep.mutation != nil {
		return ep.explainWrite(ctx, env, ex, p, params)
	}
	replan := func(next *stmt.Prepared) error {
		next.Columns = p.Columns
		return planExplained(ctx, env, next, ep.inner)
	}
	if err := env.ReplanWith(p, replan); err != nil {
		return err
	}
	if ep.analyze && (syntax.HasLockingClause(ep.inner.Node) || p.Query.NestedLocking) {
		return sqlerr.Unsupported("EXPLAIN ANALYZE of a SELECT with FOR UPDATE or FOR SHARE").WithHint("Remove the locking clause.")
	}
	env.BeginWithRunner(ctx, ex, p.Text(), ep.analyze)
	bind := func() (plan.Node, error) { return env.BindPlan(ex, p, params) }
	if ep.analyze {
		bind = func() (plan.Node, error) { return env.BindAndAdmit(ex, p, params) }
	}
	root, err := bind()
	if err != nil {
		return err
	}
	var extra planprint.ExplainOptions
	var tail []string
	if ep.analyze {
		if extra, tail, err = analyze(env, ex, p, root); err != nil {
			return err
		}
	}
	return ep.setResult(ex, p, planprint.ExplainTree(root, addPlanDetails(env, ex, ep, extra)), tail)
}

// addPlanDetails adds costs and routing details to extra, which holds the results of ANALYZE.
func addPlanDetails(env *stmt.Env, ex *stmt.Execution, ep *explainPlan, extra planprint.ExplainOptions) planprint.ExplainOptions {
	extra.Ctx = ex.FnCtx
	if ex.HasHiddenData || ep.mutation != nil && env.Authz.Privileges().Key() != "" {
		// Omit row estimates and segment pruning, which would leak information about rows that a
		// security policy hides.
		return extra
	}
	if !ep.noCosts {
		extra.Costs, extra.Statistics = true, env.Statistics
		if extra.Statistics == nil {
			extra.Statistics = func(uint32) plan.Statistics { return nil }
		}
	}
	extra.NodeLines = func(n plan.Node) []string {
		if g, ok := n.(*plan.Gather); ok {
			return ex.Runner.ExplainGather(g)
		}
		return nil
	}
	learnt := extra.LeafLines
	extra.LeafLines = func(l *plan.Leaf) []string {
		lines := slices.Concat(subcolumn.Explain(ex.FnCtx, l), define.RollupsOf(ex.Ctx, env, l), vectorIndexesOf(env, l), ex.Runner.Explain(l))
		if learnt != nil {
			lines = append(lines, learnt(l)...)
		}
		return lines
	}
	return extra
}

// setResult formats a plan as the rows of ex.
func (ep *explainPlan) setResult(ex *stmt.Execution, p *stmt.Prepared, tree *planprint.Explained, tail []string) error {
	ex.Tag, ex.Columns = "EXPLAIN", p.Columns
	const bytesPerLevel = 128 // JSON indents several lines per operator, and the text is copied
	copies := int64(4)        // of the details, while they are formatted and sent
	if ep.format != "text" {
		copies *= int64(len(`\u0001`)) // the longest escape of one byte
	}
	if err := ex.Memory.Reserve(bytesPerLevel*tree.Indentation(0) + copies*tree.DetailBytes()); err != nil {
		return err
	}
	text, err := ep.print(tree, tail)
	if err != nil {
		return err
	}
	b := &column.Batch{N: len(text), Cols: []*column.Vector{column.New(p.Columns[0].Type, len(text))}}
	for _, line := range text {
		b.Cols[0].AppendString(line)
	}
	ex.Batches = []*column.Batch{b}
	return nil
}

// print formats the output of EXPLAIN: the plan tree, followed by the summary lines in tail.
func (ep *explainPlan) print(tree *planprint.Explained, tail []string) ([]string, error) {
	if ep.format == "text" {
		return append(tree.Text(), tail...), nil
	}
	all := append(planprint.Properties{{Name: "Plan", Value: tree.Properties()}}, planprint.NamedLines(tail)...)
	switch ep.format {
	case "yaml":
		return []string{all.YAML()}, nil
	case "xml":
		return []string{all.XML()}, nil
	}
	text, err := all.JSON()
	return []string{text}, err
}

// analyze runs a plan to completion, and returns per-operator statistics and the summary lines.
func analyze(env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, root plan.Node) (planprint.ExplainOptions, []string, error) {
	start := env.Now()
	var done operatorStats
	rows, err := env.RunPlan(ex, p, root, rel.Env{OnDone: done.add})
	if err != nil {
		return planprint.ExplainOptions{}, nil, err
	}
	defer rows.Close()
	n := 0
	for {
		b, err := rows.Next()
		if err != nil {
			return planprint.ExplainOptions{}, nil, err
		}
		if b == nil {
			break
		}
		n += b.N
	}
	took := env.Now().Sub(start)
	st := ex.Runner.Stats()
	tail := []string{
		fmt.Sprintf("Rows: %d", n),
		fmt.Sprintf("Servers: %d queried, %d responded", st.ServersQueried, st.ServersResponded),
		fmt.Sprintf("Segments: %d pruned by broker, %d queried, %d pruned by server, %d matched (%d consuming)",
			st.PrunedByBroker, st.SegmentsQueried, st.SegmentsPruned, st.SegmentsMatched, st.ConsumingMatched),
		fmt.Sprintf("Documents: %d scanned of %d; entries scanned: %d in filter, %d after",
			st.DocsScanned, st.TotalDocs, st.EntriesScannedInFilter, st.EntriesScannedPostFilter),
	}
	if st.Remote.Segments > 0 {
		tail = append(tail, "Deep Store: "+st.Remote.String())
	}
	tail = append(tail, fmt.Sprintf("Execution Time: %.3f ms", float64(took)/float64(time.Millisecond)))
	rows.Close() // operators report their statistics when they are closed
	return planprint.ExplainOptions{LeafLines: func(l *plan.Leaf) []string { return st.Leaves[l] }, Actual: done.of}, tail, nil
}

// operatorStats collects the runtime statistics of a plan's operators.
type operatorStats struct {
	mu sync.Mutex
	m  map[plan.Node]rel.Stats
}

// add implements rel.Env.OnDone. An operator in a subquery can finish several times.
func (st *operatorStats) add(n plan.Node, s rel.Stats) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.m == nil {
		st.m = map[plan.Node]rel.Stats{}
	}
	was := st.m[n]
	st.m[n] = rel.Stats{Rows: was.Rows + s.Rows, Batches: was.Batches + s.Batches, Time: was.Time + s.Time, PeakBytes: max(was.PeakBytes, s.PeakBytes)}
}

func (st *operatorStats) of(n plan.Node) (planprint.Actual, bool) {
	s, ok := st.m[n]
	return planprint.Actual{Rows: s.Rows, Time: s.Time, PeakBytes: s.PeakBytes}, ok
}

// prepareExplainWrite prepares EXPLAIN of a data-modifying statement.
func prepareExplainWrite(ctx context.Context, env *stmt.Env, p *stmt.Prepared, opt *explainPlan) error {
	own, err := env.Prepare(ctx, opt.inner, p.DeclaredTypes)
	if err != nil {
		return err
	}
	if !own.IsWrite() {
		return sqlerr.Unsupported("EXPLAIN " + syntax.StatementName(opt.inner.Node))
	}
	p.ParamTypes, opt.mutation = own.ParamTypes, own
	return nil
}

// explainWrite describes a data-modifying statement. With ANALYZE, it executes the statement first.
func (ep *explainPlan) explainWrite(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, params []column.Value) error {
	w := ep.mutation
	if w.CatalogVersion != env.Txn.CatalogVersion() {
		var err error
		if w, err = env.Prepare(ctx, ep.inner, w.ParamTypes); err != nil {
			return err
		}
	}
	var tail []string
	if ep.analyze {
		start := env.Now()
		ex.Prepared = w
		if err := w.Statement.Execute(ctx, env, ex, w, params); err != nil {
			return err
		}
		tail = []string{"Rows: " + ex.Tag[strings.LastIndexByte(ex.Tag, ' ')+1:],
			fmt.Sprintf("Execution Time: %.3f ms", float64(env.Now().Sub(start))/float64(time.Millisecond))}
	} else {
		env.BeginWithRunner(ctx, ex, p.Text(), false)
	}
	root, err := dml.Explain(env, ex, w, params, addPlanDetails(env, ex, ep, planprint.ExplainOptions{}))
	if err != nil {
		return err
	}
	return ep.setResult(ex, p, root, tail)
}

// vectorIndexesOf returns the EXPLAIN line for a leaf whose top-N uses an approximate vector index.
func vectorIndexesOf(env *stmt.Env, l *plan.Leaf) []string {
	n := plan.VectorsOf(l, env.Settings.Dialect(), env.Settings.ForServers()).First
	if n == nil {
		return nil
	}
	c, ok := l.VectorIndex(n.Col)
	if !ok || c.Distance != n.Distance {
		return nil
	}
	return []string{fmt.Sprintf("Vector Index: %s, %v, approximate", l.Cols[n.Col].Name, c.Distance)}
}
