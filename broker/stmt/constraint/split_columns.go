package constraint

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// maxFilterKeys is the largest number of written rows for which CheckSplitColumns restricts its
// scan to their keys. With more rows, it scans the whole table.
const maxFilterKeys = 1000

// SplitColumns returns the generated columns of a temporal table whose expressions can fail after a
// write has shortened a stored row's valid-time period.
func SplitColumns(t *schema.Table) (fields []int) {
	for i := range t.Schema.Fields {
		f := &t.Schema.Fields[i]
		if storedexpr.ComputedOnRead(t.Temporal(), f) && !t.Temporal().IsSystemTime(f.Name) && !isPeriodLength(t.Temporal(), f) {
			fields = append(fields, i)
		}
	}
	return fields
}

// isPeriodLength reports whether the generated column f is the length of the valid-time period (end
// - start), with a type that can hold any length. Such a column cannot fail when a period is
// shortened.
func isPeriodLength(x *schema.Temporal, f *schema.Field) bool {
	return (f.Type == schema.Int32 || f.Type == schema.Int64 || f.Type == schema.Interval) && comparesColumns(f.Computed) &&
		storedexpr.ReferencesColumn(x.ValidFrom, f.Computed) && storedexpr.ReferencesColumn(x.ValidTo, f.Computed)
}

// CheckSplitColumns checks the generated columns in fields after the transaction's writes have
// split the valid-time periods of stored rows. If a column cannot be computed for a shortened
// period, it returns the same error as an INSERT would. keys holds the key columns of the written
// rows, or is nil if they are unknown.
//
// Periods that were already committed are ignored, because stream ingestion may have split them
// without this check.
func CheckSplitColumns(env *stmt.Env, ex *stmt.Execution, t *schema.Table, fields []int, keys *column.Batch) error {
	rules, err := RulesOf(ex.Ctx, env, t)
	if err != nil || keys != nil && keys.N == 0 {
		return err
	}
	for _, field := range fields {
		x := rules.Generated[field]
		var b sql.Builder
		q := sql.Select{From: fromAllPeriods(env, &b, t, "pending", sql.PointPending), Where: keyFilter(t, keys)}
		for _, input := range x.Fields {
			q.Columns = append(q.Columns, sql.Column(t.Schema.Fields[input].Name))
		}
		if !storedexpr.ReferencesColumn(t.Temporal().ValidFrom, t.Schema.Fields[field].Computed) {
			// The generated column does not depend on the start of the valid-time period. A row
			// whose period still ends at infinity therefore keeps its stored value and needs no
			// check.
			q.Where = append(q.Where, sql.Op(sql.Column(t.Temporal().ValidTo), "<", sql.String("infinity")))
		}
		var invalid error
		generate := func(inputs *column.Batch) error {
			rows := &NewRows{Batch: column.Batch{N: inputs.N, Cols: make([]*column.Vector, len(t.Schema.Fields))}}
			for i, input := range x.Fields {
				rows.Cols[input] = inputs.Cols[i]
			}
			invalid = (&Rules{Generated: map[int]*RowExpr{field: x}}).Generate(ex.FnCtx, t, rows)
			return invalid
		}
		// Most tables have no invalid rows, so try a plain scan first. If the scan finds an invalid
		// row, repeat it with an anti join that excludes committed rows.
		if err = scanUnguarded(env, ex, b.Statement(q.Node()), generate); invalid != nil {
			committed := sql.Select{Columns: []*pg.Node{sql.True()}, From: fromAllPeriods(env, &b, t, "committed", sql.PointTime), Where: keyFilter(t, keys)}
			for _, name := range append(slices.Clone(t.Temporal().Key), t.Temporal().ValidFrom, t.Temporal().ValidTo) {
				committed.Where = append(committed.Where, sql.Equal(sql.Column("committed", name), sql.Column("pending", name)))
			}
			q.Where = append(q.Where, sql.Not(committed.Exists()))
			err = scanUnguarded(env, ex, b.Statement(q.Node()), generate)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// keyFilter returns conditions that select at least the rows of t with the given keys.
func keyFilter(t *schema.Table, keys *column.Batch) (conditions []*pg.Node) {
	if keys == nil || keys.N > maxFilterKeys {
		return nil
	}
	// Format the keys with default settings, because a session setting such as extra_float_digits
	// could round them.
	format := &fn.Context{}
	for c, name := range t.Temporal().Key {
		list := &pg.List{}
		for i := range keys.N {
			list.Items = append(list.Items, sql.String(textio.FormatValue(format, keys.Cols[c].Value(i))))
		}
		in := sql.Equal(sql.Column(name), &pg.Node{Node: &pg.Node_List{List: list}})
		in.GetAExpr().Kind = pg.A_Expr_Kind_AEXPR_IN
		conditions = append(conditions, in)
	}
	return conditions
}
