package sqlbind

import (
	"cmp"
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/sql"
)

// desugarHistory returns the query for HISTORY(table). It lists every version of every row, with the
// commits that added and superseded the version and the author of the commit that added it. If
// shadowed is set, it includes versions that were overwritten within their own commit.
func desugarHistory(t *schema.Table, space, name string, shadowed bool) *sql.Statement {
	// The table alias is used only as a qualifier, so it cannot collide with a column name.
	const rows = "t"
	var q sql.Select
	for i := range t.Schema.Fields {
		q.Columns = append(q.Columns, sql.Column(rows, t.Schema.Fields[i].Name))
	}
	if t.Temporal().Forward {
		q.Columns = append(q.Columns, sql.As(sql.Column(rows, "_valid_to"), "valid_to"))
	}
	for _, c := range []string{"sys_from", "sys_to", "asserted_at"} {
		q.Columns = append(q.Columns, sql.As(sql.Column(rows, "_"+c), c))
	}
	// Look up commit metadata with scalar functions, because a join with system.commits could scan
	// all commits.
	for _, c := range []string{"author", "message"} {
		q.Columns = append(q.Columns, sql.As(sql.Call("_commit_"+c, sql.Column(rows, "_sys_from")), c))
	}
	all := &sql.TimeClause{Kind: sql.TimeAll}
	if shadowed {
		all.Kind = sql.TimeShadowed
	}
	var tree sql.Builder
	q.From = sql.From(tree.WithTimes(sql.Table(space, name, rows), sql.Times{System: all}))
	return tree.Statement(q.Node())
}

// desugarDiff returns the query for DIFF, which compares two states of a table. It splits the
// valid-time periods at the boundaries of both states, compares each piece, and coalesces adjacent
// pieces with the same change. expired is true if part of the table's history has expired.
func desugarDiff(t *schema.Table, space, name string, args *sql.Diff, expired bool) (*sql.Statement, error) {
	d := &diffBuilder{table: sql.Table(space, name, ""), args: args, expired: expired}
	var keys, values []*pg.Node
	for i := range t.Schema.Fields {
		switch x, name := t.Temporal(), t.Schema.Fields[i].Name; {
		case x.InKey(name):
			k := "_k" + strconv.Itoa(len(d.keys)) + "_"
			d.keys, d.sources = append(d.keys, k), append(d.sources, sql.As(sql.Column(name), k))
			keys = append(keys, sql.As(sql.Column("r", k), name))
		case name != x.ValidFrom && name != x.ValidTo:
			v := "_v" + strconv.Itoa(len(d.values)) + "_"
			d.values, d.sources = append(d.values, v), append(d.sources, sql.As(sql.Column(name), v))
			d.names, d.pairs = append(d.names, name), append(d.pairs, "old_"+v, "new_"+v)
			values = append(values, sql.As(sql.Column("r", "old_"+v), "old_"+name), sql.As(sql.Column("r", "new_"+v), "new_"+name))
		}
	}
	q := sql.Select{
		With:    slices.Concat(d.states(), d.pieces(), d.runs(), d.commits()),
		Columns: slices.Concat(keys, columns("r", "valid_from", "valid_to", "change"), values, columns("r", "changed_columns"), columns("m", "commits")),
		From:    sql.LeftJoin(fromCTE("r")[0], cteRef("m"), d.sameKey("m", "r", sql.Equal(sql.Column("m", "valid_from"), sql.Column("r", "valid_from")))),
	}
	if t.Temporal().SystemOnly() {
		q.Columns = slices.Delete(q.Columns, len(keys), len(keys)+2) // drop valid_from and valid_to
	}
	if args.ValidFrom.Text != "" {
		before := "<"
		if args.ValidTo.Text == "" || args.Valid == sql.TimeBetween {
			before = "<="
		}
		q.Where = []*pg.Node{
			sql.Op(sql.Column("r", "valid_from"), before, d.parse(cmp.Or(args.ValidTo, args.ValidFrom))),
			sql.Op(d.parse(args.ValidFrom), "<", sql.Column("r", "valid_to")),
		}
	}
	return d.tree.Statement(q.Node()), d.err
}

// diffBuilder builds the CTEs of Diff. The table's columns are renamed to _k0_, _v0_ and so on where
// the table is read, and get their names back in the result. No name inside the query can therefore
// collide with one of them.
type diffBuilder struct {
	tree    sql.Builder
	table   *pg.RangeVar
	args    *sql.Diff
	expired bool
	err     error // first error from parsing an argument of DIFF

	sources      []*pg.Node // select list that renames the table's columns
	keys, values []string   // internal names of the key and value columns
	names        []string   // original names of the value columns
	pairs        []string   // names of the result columns with the old and the new value of each value column
}

func (d *diffBuilder) parse(expression sql.Excerpt) *pg.Node {
	n, err := d.tree.Excerpt(expression)
	d.err = cmp.Or(d.err, err)
	return n
}

// states returns three CTEs: "h" has the row versions that changed between DIFF's two points in
// system time, "a" has the table's state at the first point, and "z" its state at the second.
func (d *diffBuilder) states() []*pg.Node {
	read := func(when sql.TimeClause, more ...string) *pg.Node {
		period := []*pg.Node{sql.As(sql.Column("_valid_from"), "_from_"), sql.As(sql.Column("_valid_to"), "_to_")}
		q := sql.Select{Columns: slices.Concat(d.sources, period, columns("", more...)), From: sql.From(d.tree.WithTimes(d.table, sql.Times{System: &when}))}
		if d.args.Keys.Text != "" {
			q.Where = []*pg.Node{d.parse(d.args.Keys)}
		}
		return q.Node()
	}
	state := func(at, other sql.TimePoint, bound string) *pg.Node {
		if at.Kind == sql.PointPending || other.Kind == sql.PointPending {
			// One side of the DIFF includes uncommitted writes. The CTE "h" holds only committed
			// row versions, so read the table AS OF this point instead.
			return read(sql.TimeClause{Kind: sql.TimeAsOf, From: at, Current: true})
		}
		if d.expired {
			// History retention may have kept the table's state at this point but deleted later
			// changes. The CTE "h" may thus be incomplete, so read the table AS OF this point
			// instead.
			return read(sql.TimeClause{Kind: sql.TimeAsOf, From: at, To: other})
		}
		// Select the state from the changed row versions in the CTE "h". There, _sys_from is NULL
		// for a version that existed at the start of the DIFF range, and _sys_to is NULL for a
		// version that exists at its end.
		return sql.Select{
			Columns: append(d.key("", d.values...), columns("", "_from_", "_to_")...),
			From:    fromCTE("h"),
			Where:   []*pg.Node{sql.IsNull(sql.Column(bound))},
		}.Node()
	}
	from, to := sql.TimePoint{Kind: d.args.FromKind, Node: d.parse(d.args.From)}, sql.TimePoint{Kind: d.args.ToKind, Node: d.parse(d.args.To)}
	// In a TimeChanges clause, Current signals that the table's old and new state will be derived
	// from the returned row versions. That is the case only if no history has expired.
	changes := read(sql.TimeClause{Kind: sql.TimeChanges, From: from, To: to, Current: !d.expired}, "_sys_from", "_sys_to")
	return []*pg.Node{hiddenCTE("h", changes), hiddenCTE("a", state(from, to, "_sys_from")), hiddenCTE("z", state(to, from, "_sys_to"))}
}

// pieces returns the CTEs that compare the two states period by period:
//   - "cuts" has the valid-time boundaries of each key in either state.
//   - "c" has the pieces, which are the periods between consecutive boundaries.
//   - "d" has the pieces in which the states differ.
func (d *diffBuilder) pieces() []*pg.Node {
	bounds := func(state, bound string) sql.Select {
		return sql.Select{Columns: d.key("", bound), From: fromCTE(state)}
	}
	covers := func(state string) *pg.Node {
		start := sql.Column("c", "_from_")
		return d.sameKey(state, "c", sql.Op(sql.Column(state, "_from_"), "<=", start), sql.Op(start, "<", sql.Column(state, "_to_")))
	}
	added, removed := sql.IsNull(sql.Column("a", "_from_")), sql.IsNull(sql.Column("z", "_from_"))
	change := sql.Case(added, sql.String("ADDED"), removed, sql.String("REMOVED"), sql.String("CHANGED"))
	outputs, differs := append(d.key("c", "_from_", "_to_"), sql.As(change, "change")), []*pg.Node{sql.Op(added, "<>", removed)}
	for _, v := range d.values {
		a, z := sql.Column("a", v), sql.Column("z", v)
		outputs, differs = append(outputs, sql.As(a, "old_"+v), sql.As(z, "new_"+v)), append(differs, sql.Distinct(a, z))
	}
	return []*pg.Node{
		hiddenCTE("cuts", sql.Union(false, bounds("a", "_from_"), bounds("a", "_to_"), bounds("z", "_from_"), bounds("z", "_to_"))),
		hiddenCTE("c", sql.Select{Columns: append(d.key("", "_from_"), sql.As(d.window("lead", "_from_"), "_to_")), From: fromCTE("cuts")}.Node()),
		hiddenCTE("d", sql.Select{
			Columns: outputs,
			From:    sql.LeftJoin(sql.LeftJoin(fromCTE("c")[0], cteRef("a"), covers("a"))[0], cteRef("z"), covers("z")),
			Where:   []*pg.Node{sql.IsNotNull(sql.Column("c", "_to_")), sql.Or(differs...)},
		}.Node()),
	}
}

// runs returns the CTEs that coalesce adjacent valid-time periods with the same change into runs.
// "g" marks the first period of each run, "n" numbers the runs, and "r" has one row per run.
func (d *diffBuilder) runs() []*pg.Node {
	change := sql.Column("change")
	continues := []*pg.Node{sql.Equal(d.window("lag", "_to_"), sql.Column("_from_")), sql.Equal(d.window("lag", "change"), change)}
	for _, v := range d.pairs {
		continues = append(continues, sql.NotDistinct(d.window("lag", v), sql.Column(v)))
	}
	var names []*pg.Node
	for i, v := range d.values {
		differs := sql.And(sql.Equal(change, sql.String("CHANGED")), sql.Distinct(sql.Column("old_"+v), sql.Column("new_"+v)))
		names = append(names, sql.Case(differs, sql.String(d.names[i])))
	}
	changed := sql.Cast(sql.Null(), sql.TypeName("text", true))
	if len(names) > 0 {
		changed = sql.Call("array_remove", sql.Cast(sql.Array(names...), sql.TypeName("text", true)), sql.Null())
	}
	outputs := append(d.key(""), sql.As(sql.Call("min", sql.Column("_from_")), "valid_from"), sql.As(sql.Call("max", sql.Column("_to_")), "valid_to"), change)
	outputs = append(append(outputs, columns("", d.pairs...)...), sql.As(changed, "changed_columns"))
	return []*pg.Node{
		hiddenCTE("g", sql.Select{
			Columns: []*pg.Node{sql.Star(), sql.As(sql.Case(sql.And(continues...), sql.Int(0), sql.Int(1)), "_begins_")},
			From:    fromCTE("d"),
		}.Node()),
		hiddenCTE("n", sql.Select{Columns: []*pg.Node{sql.Star(), sql.As(d.window("sum", "_begins_"), "_run_")}, From: fromCTE("g")}.Node()),
		hiddenCTE("r", sql.Select{Columns: outputs, From: fromCTE("n"), GroupBy: append(d.key("", "_run_", "change"), columns("", d.pairs...)...)}.Node()),
	}
}

// commits returns the CTEs that attribute each changed period to commits. "j" has the changed row
// versions that overlap the period, and "m" has the commits that added or superseded those
// versions.
func (d *diffBuilder) commits() []*pg.Node {
	overlaps := d.sameKey("h", "r", sql.Op(sql.Column("h", "_from_"), "<", sql.Column("r", "valid_to")),
		sql.Op(sql.Column("r", "valid_from"), "<", sql.Column("h", "_to_")))
	added := sql.Select{Columns: append(d.key("", "valid_from"), sql.As(sql.Column("_sys_from"), "_commit_")), From: fromCTE("j")}
	superseded := sql.Select{Columns: d.key("", "valid_from", "_sys_to"), From: fromCTE("j")}
	return []*pg.Node{
		hiddenCTE("j", sql.Select{
			Columns: append(d.key("r", "valid_from"), columns("h", "_sys_from", "_sys_to")...),
			From:    sql.Join(fromCTE("r")[0], cteRef("h"), overlaps),
		}.Node()),
		hiddenCTE("m", sql.Select{
			Columns: append(d.key("", "valid_from"), sql.As(sql.DistinctSorted(sql.Call("array_agg", sql.Column("_commit_"))), "commits")),
			From:    []*pg.Node{sql.Subquery(sql.Union(true, added, superseded), "u")},
			Where:   []*pg.Node{sql.IsNotNull(sql.Column("_commit_"))},
			GroupBy: d.key("", "valid_from"),
		}.Node()),
	}
}

// key returns references to the key columns of relation, followed by the columns in more.
func (d *diffBuilder) key(relation string, more ...string) []*pg.Node {
	return columns(relation, slices.Concat(d.keys, more)...)
}

// sameKey returns a join condition that equates the key columns of relations a and b, ANDed with
// the predicates in more.
func (d *diffBuilder) sameKey(a, b string, more ...*pg.Node) *pg.Node {
	var equal []*pg.Node
	for _, k := range d.keys {
		equal = append(equal, sql.Equal(sql.Column(a, k), sql.Column(b, k)))
	}
	return sql.And(append(equal, more...)...)
}

// window returns the expression function(column) OVER (PARTITION BY key ORDER BY start of valid
// time).
func (d *diffBuilder) window(function, column string) *pg.Node {
	return sql.Over(sql.Call(function, sql.Column(column)), d.key(""), sql.Column("_from_"))
}

// columns returns column references, which are unqualified if relation is empty.
func columns(relation string, names ...string) (refs []*pg.Node) {
	for _, name := range names {
		if relation == "" {
			refs = append(refs, sql.Column(name))
		} else {
			refs = append(refs, sql.Column(relation, name))
		}
	}
	return refs
}

// hiddenCTE defines a CTE that cannot shadow a table in the arguments of DIFF, because table names
// cannot begin with a dollar sign.
func hiddenCTE(name string, query *pg.Node) *pg.Node { return sql.CTE("$"+name, query) }

func cteRef(name string) *pg.RangeVar { return sql.Table("", "$"+name, name) }
func fromCTE(name string) []*pg.Node  { return sql.From(cteRef(name)) }
