package dml

import (
	"context"
	"maps"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/security/access"
)

// Loader is an INSERT whose rows the caller supplies, as COPY FROM does. It applies defaults,
// constraints, row policies and the table's upsert mode. In a temporal table, it acts like PUT.
type Loader struct{ ins insertPlan }

// NewLoader returns a Loader for a table from ResolveTarget. Call SetColumns before using it.
func NewLoader(ctx context.Context, env *stmt.Env, p *stmt.Prepared, t *schema.Table) (Loader, error) {
	rules, err := constraint.RulesWithPolicies(ctx, env, p, t, access.Insert)
	return Loader{insertPlan{table: t, rules: rules, conflict: rejectDuplicates{}}}, err
}

// SetColumns declares which columns of the table the input supplies. cols holds their schema
// indexes in input order.
func (l *Loader) SetColumns(ctx context.Context, env *stmt.Env, p *stmt.Prepared, target *pg.RangeVar, cols []int) (err error) {
	l.mapColumns(cols)
	l.ins.nullOmittedColumns()
	l.ins.conflict, err = strategyOf(l.ins.table).prepareConflict(ctx, env, p, &l.ins, &pg.InsertStmt{Relation: target})
	return err
}

func (l *Loader) mapColumns(cols []int) {
	l.ins.from, l.ins.exempt = make([]int, len(l.ins.table.Schema.Fields)), cols
	for i := range l.ins.from {
		l.ins.from[i] = slices.Index(cols, i)
	}
}

// WithConstants returns a copy of l for an input that has only the fields in cols. constants
// supplies values for omitted fields, by field index.
func (l *Loader) WithConstants(cols []int, constants map[int]column.Value) Loader {
	next := *l
	next.mapColumns(cols)
	next.ins.fixed = map[int]column.Value{}
	maps.Copy(next.ins.fixed, l.ins.fixed)
	maps.Copy(next.ins.fixed, constants)
	return next
}

// Constant returns the value that WithConstants gave to a field.
func (l *Loader) Constant(field int) column.Value { return l.ins.fixed[field] }

// FillDefaults returns the input values v of a column, with each NULL replaced by the column's
// default. The optional Boolean vector explicit marks the NULLs that the input spelled out, which
// are kept.
func (l *Loader) FillDefaults(ctx *fn.Context, field int, v, explicit *column.Vector) (_ *column.Vector, err error) {
	defer sqlerr.RecoverAbort(&err)
	missing := func(i int) bool { return v.IsNull(i) && (explicit == nil || explicit.IsNull(i) || !explicit.Bools[i]) }
	count := 0
	for i := range v.N {
		if missing(i) {
			count++
		}
	}
	if count == 0 {
		return v, nil
	}
	defaults, err := l.ins.defaultValues(ctx, field, count)
	if err == nil {
		defaults, err = constraint.Coerce(ctx, l.ins.table, &l.ins.table.Schema.Fields[field], defaults)
	}
	if err != nil {
		return nil, err
	}
	out, next := column.NewCharged(ctx.Memory, v.Type, v.N), 0
	for i := range v.N {
		if missing(i) {
			out.Append(defaults.Value(next))
			next++
		} else {
			out.AppendFrom(v, i)
		}
	}
	return out, nil
}

// BuildRows converts input rows to rows of the table and checks them. It may modify src.
func (l *Loader) BuildRows(ctx *fn.Context, src *column.Batch) (*column.Batch, error) {
	return l.ins.buildRows(ctx, src)
}

// Load is one execution of a Loader. It must be closed.
type Load struct {
	ex       *stmt.Execution
	w        *tableWriter
	conflict conflictHandler
}

// Begin starts a load.
func (l *Loader) Begin(env *stmt.Env, ex *stmt.Execution) *Load {
	w := newTableWriter(ex.Ctx, ex.Memory, env, l.ins.table)
	l.ins.conflict.begin(ex, w)
	return &Load{ex: ex, w: w, conflict: l.ins.conflict}
}

// MayBuffer reports whether the caller may collect more rows for AddOwned, if it has the given bytes so far.
func (l *Load) MayBuffer(bytes int) bool {
	return bytes < txn.BlockBytes && (l.w.temp != nil || l.w.bufferOnly || l.w.growBlock(int64(bytes)))
}

// AddCopy writes a copy of rows from BuildRows.
func (l *Load) AddCopy(rows *column.Batch) error { return l.w.add(rows) }

// AddOwned writes rows from BuildRows and takes ownership of them.
func (l *Load) AddOwned(rows *column.Batch) error { return l.w.addOwned(rows) }

// AddBorrowed writes rows from BuildRows. The caller may still read them, but must not modify them.
func (l *Load) AddBorrowed(rows *column.Batch) error { return l.w.addBorrowed(rows) }

// Rejected returns the rejected records that the next block of rows will carry. The caller may add to them.
func (l *Load) Rejected() *blockstore.Rejected { return &l.w.rejected }

// TakeSpare returns a batch whose memory the caller may reuse with VectorFor, or nil.
func (l *Load) TakeSpare() *column.Batch {
	spare := l.w.spare
	l.w.spare = nil
	return spare
}

// Finish checks unique and foreign keys, and then commits the rows or adds them to the open
// transaction. It returns the row count, which is meaningless after an error.
func (l *Load) Finish() (n int64, err error) {
	if err := l.conflict.resolve(l.ex, l.w, nil); err != nil {
		return 0, err
	}
	return l.w.n, l.w.withSplitChecks(l.ex, l.w.finish)
}

// Close discards the rows unless Finish has succeeded.
func (l *Load) Close() { l.w.close() }
