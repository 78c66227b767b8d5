package session

import (
	"math"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Rows of temporal tables are only ever added. PUT INTO and COPY read nothing: a row says what is
// true in its time, whatever was known before. INSERT looks first whether something is known there
// (checkNoOverlap), DELETE and UPDATE turn what they find into such rows (revise.go). Both tell the log as
// of which commit they looked, and are carried out again when there is a later one.

// CommitIndex is the part of Writer that knows commits of temporal tables.
type CommitIndex interface {
	// Head returns the number of the latest commit that statements of this broker see.
	Head() uint64
}

// head returns the number of the latest commit.
func (tx *Txn) head() uint64 {
	if w := tx.Writer; w != nil {
		return w.Head()
	}
	return 0
}

// baseCommit returns the commit as of which a statement that is about to read sees temporal tables, or an
// earlier one.
func (tx *Txn) baseCommit() uint64 {
	if tx.view != nil {
		return tx.view.head
	}
	if tx.repeatable() && tx.snapshot != nil {
		return tx.snapshotHead
	}
	return tx.head()
}

// checkNoTimeTravel refuses statements that look at a temporal table to change it where the session looks
// at its past.
func (tx *Txn) checkNoTimeTravel(verb string) error {
	if err := tx.checkNoSnapshot(verb); err != nil {
		return err
	}
	if k := tx.settings.parsed(); k.systemTime == nil && k.validTime == nil {
		return nil
	}
	return sqlerr.New(sqlerr.ReadOnlyTransaction, "cannot execute %s while system_time or valid_time is set", verb).
		WithHint("Run RESET system_time and RESET valid_time first, or use PUT INTO, which does not read the table.")
}

// checkPut refuses PUT INTO for tables that keep no history.
func checkPut(parsed *sql.Statement, t *schema.Table, n *pg.InsertStmt) error {
	if t.Temporal() == nil && parsed.Puts() {
		return sqlerr.New(sqlerr.WrongObjectType, "cannot use PUT INTO because %q is not a temporal table", baseName(t.Name)).At(int(n.Relation.Location)).WithHint("Use INSERT instead.")
	}
	return nil
}

// normalizePeriods completes and checks the valid time of rows of a temporal table: one without an end has
// none, and one that is empty is an error.
func normalizePeriods(ctx *fn.Context, t *schema.Table, rows *column.Batch) error {
	x := t.Temporal()
	if x == nil {
		return nil
	}
	for _, name := range append(slices.Clone(x.Key), x.ValidFrom) {
		if i := t.Schema.Index(name); rows.Cols[i].HasNulls() {
			return notNullError(t, &t.Schema.Fields[i])
		}
	}
	if x.Forward {
		return nil
	}
	from, at := rows.Cols[t.Schema.Index(x.ValidFrom)], t.Schema.Index(x.ValidTo)
	if rows.Cols[at].HasNulls() {
		rows.Cols[at] = nullToInfinity(rows.Cols[at])
	}
	to := rows.Cols[at]
	if row := firstEmpty(from.Flatten(), to.Flatten()); row >= 0 {
		return sqlerr.New(sqlerr.InvalidPeriod, "invalid valid time period for table %q: end %s is not after start %s", baseName(t.Name),
			fn.FormatValue(ctx, to.Value(row)), fn.FormatValue(ctx, from.Value(row))).WithHint("The end of a period is exclusive. A row without an end is valid until another row supersedes it.")
	}
	return nil
}

// firstEmpty returns the first row whose time does not begin before it ends, -1 for none.
func firstEmpty(from, to *column.Vector) int {
	if from.Kind() == schema.KindInt32 {
		return firstNotLess(from.Int32s[:from.N], to.Int32s)
	}
	return firstNotLess(from.Int64s[:from.N], to.Int64s)
}

func firstNotLess[T int32 | int64](a, b []T) int {
	for i, x := range a {
		if x >= b[i] {
			return i
		}
	}
	return -1
}

// nullToInfinity returns ends of valid time with infinity in the place of NULL.
func nullToInfinity(v *column.Vector) *column.Vector {
	forever := int64(math.MaxInt64)
	if v.Kind() == schema.KindInt32 {
		forever = math.MaxInt32
	}
	out := column.New(v.Type, v.N)
	for i := range v.N {
		x := v.Value(i)
		if x.Null {
			x = column.IntValue(v.Type, forever)
		}
		out.Append(x)
	}
	return out
}

// checkNoOverlap refuses rows of an INSERT into a temporal table whose key has a value at their time, in
// the table or among themselves.
func checkNoOverlap(env *Env, r *Execution, t *schema.Table, rows *column.Batch) error {
	if rows.N == 0 {
		return nil
	}
	x := t.Temporal()
	earlier := newPeriodIndex(t, rows)
	from := rows.Cols[t.Schema.Index(x.ValidFrom)]
	to := from
	if !x.Forward {
		to = rows.Cols[t.Schema.Index(x.ValidTo)]
	}
	taken := func(row int) error {
		_, name := schema.SplitSchema(t.Name)
		e := sqlerr.New(sqlerr.PeriodTaken, "%s of table %q already has a value for that valid time", describeKey(r.fnCtx, x.Key, earlier.keys, row), name).
			WithHint("Use PUT INTO to replace the value. The previous value remains in the history.")
		if x.Forward {
			return e.WithDetail("The row is valid from %s.", fn.FormatValue(r.fnCtx, from.Value(row)))
		}
		return e.WithDetail("The row is valid from %s to %s.", fn.FormatValue(r.fnCtx, from.Value(row)), fn.FormatValue(r.fnCtx, to.Value(row)))
	}
	for i := range rows.N {
		if earlier.overlaps(i) {
			return taken(i)
		}
		earlier.add(i)
	}
	return eachConflict(env, r, t, rows, false, sql.Int(1), func(b *column.Batch) error { return taken(int(b.Cols[0].Value(0).I)) })
}

// firstRowOf returns the first row of a prepared query as a part of a statement, nil for none.
func (env *Env) firstRowOf(r *Execution, q *Prepared) (*column.Batch, error) {
	rows, err := env.query(r, q, nil)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for {
		b, err := rows.Next()
		if err != nil || b == nil {
			return nil, err
		}
		if b.N > 0 {
			return b.Where(func(i int) bool { return i == 0 }), nil
		}
	}
}
