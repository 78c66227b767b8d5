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
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// returning is a RETURNING clause, planned as a query over a virtual relation of the written rows.
type returning struct {
	query *stmt.Prepared
	rows  *column.Batch // the written rows, which query reads during the current execution
}

// writtenRows is the internal name of the relation that a RETURNING clause reads. It differs from
// the table's name, so that a subquery in RETURNING can still read the real table.
var writtenRows = sql.HiddenName("written")

// prepareReturning plans a RETURNING clause and sets p.Columns.
func prepareReturning(ctx context.Context, env *stmt.Env, p *stmt.Prepared, t *schema.Table, of *pg.RangeVar, exprs []*pg.Node) (*returning, error) {
	ret := &returning{}
	table, err := env.Resolve(ctx, p.Parsed, of)
	if err != nil {
		return nil, err
	}
	if table == nil {
		return nil, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", of.Relname).At(int(of.Location))
	}
	name := env.TableRef(t, "")
	v := &plan.Virtual{
		Schema:    name.Schemaname,
		Name:      name.Relname,
		Replacing: true,
		Scan:      func(*fn.Context, []int) (*column.Batch, error) { return ret.rows, nil },
	}
	for i := range t.Schema.Fields {
		v.Cols = append(v.Cols, plan.OutCol{Name: t.Schema.Fields[i].Name, Type: t.Schema.Fields[i].Type})
	}
	from := &pg.RangeVar{Relname: writtenRows, Alias: of.Alias, Inh: true, Location: -1}
	parsed := *p.Parsed
	if parsed.Target == of {
		parsed.Target = from
	}
	parsed.Node = sql.Select{Columns: exprs, From: sql.From(from)}.Node()
	parsed.ScalarClause = "RETURNING"
	names := plan.Overlay{Base: env.PlanCatalog(), Relations: map[string]*plan.Relation{writtenRows: {Virtual: v, OID: table.OID, Of: t}}}
	q, err := env.PlanIn(ctx, &parsed, p.ParamTypes, env.Settings.Parsed().KeepSubqueries, names)
	if err != nil {
		return nil, err
	}
	types := p.ParamTypes
	for i, t := range q.ParamTypes {
		setParam(&types, i+1, t)
	}
	p.ParamTypes, p.Columns = types, q.Columns
	ret.query = &stmt.Prepared{Parsed: &parsed, Query: q, ParamTypes: q.ParamTypes, DeclaredTypes: q.ParamTypes}
	return ret, nil
}

// origin describes a row that INSERT has written.
type origin struct {
	input   int  // the index of the input row that caused the write
	updated bool // ON CONFLICT has updated a stored row
}

// inInputOrder sorts the rows that w has retained, and their origins, by their input rows. Clients
// assign the keys that an INSERT returns to their objects by position.
func (w *tableWriter) inInputOrder() {
	if w.origins == nil {
		return
	}
	order := make([]int, len(w.origins))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return w.origins[a].input - w.origins[b].input })
	slices.SortStableFunc(w.origins, func(a, b origin) int { return a.input - b.input })
	for i, v := range w.retained.Cols {
		w.retained.Cols[i] = v.Gather(order)
	}
}

// compute evaluates RETURNING for the rows that w has retained. Clients recognize the rows that ON
// CONFLICT has updated by xmax, which is 0 only for inserted rows.
func (ret *returning) compute(env *stmt.Env, ex *stmt.Execution, w *tableWriter, params []column.Value) ([]*column.Batch, error) {
	rows := w.retained
	xmax := &column.Vector{Type: schema.Type{ID: schema.TypeXID}, N: rows.N, Int64s: make([]int64, rows.N)}
	for i, o := range w.origins {
		if o.updated {
			xmax.Int64s[i] = 2
		}
	}
	ret.rows = &column.Batch{N: rows.N, Cols: append(slices.Clip(rows.Cols), xmax)}
	defer func() { ret.rows = nil }()
	var all []*column.Batch
	err := env.ForEachBatch(ex, ret.query, params[:len(ret.query.ParamTypes)], func(b *column.Batch) error {
		all = append(all, chargedCopy(ex, b))
		return nil
	})
	if err != nil {
		return nil, err
	}
	return all, ex.ReserveOutput(all)
}
