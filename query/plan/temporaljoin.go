package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/sysfn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// sequenced makes a join a SEQUENCED JOIN: rows are joined for the time in which both are true, which
// the columns valid_from and valid_to tell. all are the names that the join has by itself.
func (b *binder) sequenced(item *joinItem, all, left, right []*nsItem) ([]*nsItem, error) {
	lf, lt, err := validTime(left)
	if err != nil {
		return nil, err
	}
	rf, rt, err := validTime(right)
	if err != nil {
		return nil, err
	}
	for _, pair := range [][]Expr{{lf, rt}, {rf, lt}} {
		cond, err := b.call("<", pair, -1)
		if err != nil {
			return nil, err
		}
		item.on = append(item.on, cond)
	}
	from, err := b.call("greatest", []Expr{lf, rf}, -1)
	if err != nil {
		return nil, err
	}
	to, err := b.call("least", []Expr{lt, rt}, -1)
	if err != nil {
		return nil, err
	}
	both := &nsItem{colsVisible: true, cols: []nsCol{{"valid_from", from}, {"valid_to", to}}}
	return append(withoutSequence(all), both), nil
}

// isSequence tells the columns that a SEQUENCED JOIN has of its own.
func isSequence(it *nsItem) bool {
	return it.rel == nil && it.name == "" && len(it.cols) == 2 && it.cols[0].name == "valid_from" && it.cols[1].name == "valid_to"
}

// withoutSequence leaves out the columns of an inner SEQUENCED JOIN: those of the outer one say more.
func withoutSequence(items []*nsItem) (out []*nsItem) {
	for _, it := range items {
		if !isSequence(it) {
			out = append(out, it)
		}
	}
	return out
}

// validTime returns when the rows of one side of a SEQUENCED JOIN are true.
func validTime(items []*nsItem) (from, to Expr, err error) {
	if i := slices.IndexFunc(items, isSequence); i >= 0 {
		return items[i].cols[0].expr, items[i].cols[1].expr, nil
	}
	var found *relation
	for _, it := range items {
		if it.rel != nil && it.rel.temporal != nil {
			if found != nil {
				return nil, nil, sqlerr.Unsupported("a SEQUENCED JOIN with multiple temporal tables on one side")
			}
			found = it.rel
		}
	}
	if found == nil {
		return nil, nil, sqlerr.New(sqlerr.WrongObjectType, "SEQUENCED JOIN requires temporal tables on both sides")
	}
	f, _ := found.pseudo("_valid_from")
	t, _ := found.pseudo("_valid_to")
	return found.ref(f, -1), found.ref(t, -1), nil
}

// knownAt has a temporal table in a join read, for each row of the other side, as of a time that this
// row tells: all that was ever known is read, and the join has the condition that it was known then.
func (b *binder) knownAt(rel *relation, p sql.TimePoint, sc *scope) error {
	if p.Kind == sql.PointTag {
		return sqlerr.Unsupported("a tag name that varies by row").At(nodeLoc(p.Node))
	}
	from, to := "_sys_from", "_sys_to"
	if p.Kind == sql.PointTime {
		from, to = "_sys_from_at", "_sys_to_at"
	}
	f, _ := rel.pseudo(from)
	t, _ := rel.pseudo(to)
	x := exprBinder{binder: b, sc: sc, clause: "FOR SYSTEM_TIME"}
	at, err := x.expr(p.Node)
	if err == nil {
		at, err = b.coerce(at, rel.cols[f].typ, false, nodeLoc(p.Node))
	}
	if err == nil {
		err = b.mustRemember(rel, at)
	}
	if err != nil {
		return err
	}
	begun, err := b.call("<=", []Expr{rel.ref(f, -1), at}, -1)
	if err != nil {
		return err
	}
	over, err := b.call(">", []Expr{rel.ref(t, -1), at}, -1)
	if err != nil {
		return err
	}
	b.known = append(b.known, begun, &Or{Args: []Expr{&IsNull{Arg: rel.ref(t, -1)}, over}})
	return nil
}

// perRowSystemTime returns the value of a system time pseudocolumn of a table that is read as of a
// column, or nil for any other column. The scan reads all of system time, but the statement must
// see what a query as of a single commit sees: no row has been superseded yet.
func (r *relation) perRowSystemTime(col, loc int) Expr {
	if r.temporal == nil || r.temporal.Asked.System == nil || !r.temporal.Asked.System.PerRow {
		return nil
	}
	switch r.cols[col].pseudo {
	case "_sys_from":
		col, _ = r.pseudo("_commit")
	case "_sys_from_at":
		col, _ = r.pseudo("_asserted_at")
	case "_sys_to", "_sys_to_at":
		return &Const{Value: column.NullValue(r.cols[col].typ)}
	default:
		return nil
	}
	return r.ref(col, loc)
}

// mustRemember has each row of the other side fail that tells a time which a temporal table has forgotten, whether or not
// anything is known of its key by now. All of these rows have to be looked at for that, also where the join drops some.
func (b *binder) mustRemember(rel *relation, at Expr) error {
	var commit uint64
	var micros int64
	if h := b.ctx.Session; h != nil {
		commit, micros = h.KnownSince(rel.table.Table.ID)
	}
	b.moving = true // the horizon of the table
	since := column.IntValue(schema.Int64, int64(commit))
	rel.temporal.Asked.System.To = TimePoint{Kind: sql.PointVersion, Expr: &Const{Value: since}}
	if commit == 0 {
		return nil
	}
	if at.Type().IsTime() {
		since = column.IntValue(schema.TimestampTZ, micros)
	}
	known, err := b.call(sysfn.HistoryCheckName, []Expr{at, &Const{Value: since}}, -1)
	if err != nil {
		return err
	}
	f, _ := rel.pseudo("_sys_from")
	b.demanded = &demanded{known, &IsNull{Arg: rel.ref(f, -1), Negated: true}}
	return nil
}

// demanded is what a join demands of each row of its left side, and what tells that the row has a partner.
type demanded struct{ known, partner Expr }

// of returns the join, which looks at all rows of its left side if something is demanded of them.
func (d *demanded) of(item *joinItem) fromItem {
	if d == nil {
		return item
	}
	all := &fromGroup{items: []fromItem{item}, where: []Expr{d.known}}
	if item.whole = true; item.kind == JoinInner {
		item.kind, all.where = JoinLeft, append(all.where, d.partner)
	}
	return all
}

// perRow returns the moment of a table that is another one for each row beside it, nil where it is not.
func perRow(t *sql.Times) *sql.TimePoint {
	if t == nil || t.System == nil || t.System.Kind != sql.TimeAsOf || !hasColumn(t.System.From.Node) {
		return nil
	}
	return &t.System.From
}

func hasColumn(n *pg.Node) (found bool) {
	walkSyntax(n.ProtoReflect(), func(m protoreflect.Message) {
		if _, ok := m.Interface().(*pg.ColumnRef); ok {
			found = true
		}
	})
	return found
}

// nearestWithin adds to the conditions of an ASOF JOIN that what is chosen of a temporal table is still true,
// and that it is no farther away than TOLERANCE allows.
func (b *binder) nearestWithin(item *joinItem) error {
	left, at, op, err := item.nearest()
	if left == nil || err != nil {
		return err // the planner refuses one without an inequality
	}
	right := bare(at)
	far, err := b.toleranceOf(item, right)
	if err != nil {
		return err
	}
	add := func(op string, a, c Expr) error {
		cond, err := b.call(op, []Expr{a, c}, -1)
		item.on = append(item.on, cond)
		return err
	}
	begins, ok := right.(*colVar)
	if !ok || !begins.rel.beginsAt(begins.col) || op == "<" || op == "<=" {
		switch {
		case far == nil:
			return nil
		case op == "<" || op == "<=":
			left, right = right, left
		}
		last, err := b.call("+", []Expr{right, far}, -1)
		if err != nil {
			return err
		}
		return add("<=", left, last)
	}
	to, _ := begins.rel.pseudo("_valid_to")
	end := begins.rel.ref(to, -1)
	if far == nil {
		// Of one key, and as of one commit, one row at most is true then: any join finds it.
		asked := begins.rel.temporal.Asked.System
		known := asked == nil || asked.Kind == sql.TimeAsOf || len(b.known) > 0
		item.asof = len(relsOf(item.right)) > 1 || !known || !tellsApart(at) || !begins.rel.keyed(item.on)
		return add("<", left, end)
	}
	if begins.rel.table.Table.Temporal().Forward { // what is true until the next one was said of one moment
		if err := add("<", left, end); err != nil {
			return err
		}
		end, op = right, "<="
	} else {
		op = "<"
	}
	last, err := b.call("+", []Expr{end, far}, -1)
	if err != nil {
		return err
	}
	return add(op, left, last)
}

// beginsAt tells that a column has the beginning of the valid time of a temporal table.
func (r *relation) beginsAt(col int) bool {
	return r.temporal != nil && (r.cols[col].pseudo == "_valid_from" || r.cols[col].source >= 0 && r.table.Table.Schema.Fields[r.cols[col].source].Name == r.table.Table.Temporal().ValidFrom)
}

// keyed tells that conditions give each column of the key of a temporal table a value.
func (r *relation) keyed(conds []Expr) bool {
	for _, name := range r.table.Table.Temporal().Key {
		if !slices.ContainsFunc(conds, func(c Expr) bool {
			x, ok := c.(*Call)
			return ok && x.Fn.Name == "=" && (r.isKey(x.Args[0], name) && !r.in(x.Args[1]) || r.isKey(x.Args[1], name) && !r.in(x.Args[0]))
		}) {
			return false
		}
	}
	return true
}

// isKey tells that an expression has another value for each one of a column.
func (r *relation) isKey(e Expr, name string) bool {
	v, ok := bare(e).(*colVar)
	return ok && tellsApart(e) && v.rel == r && r.cols[v.col].source >= 0 && r.table.Table.Schema.Fields[r.cols[v.col].source].Name == name
}

// in tells that an expression has a column of the relation.
func (r *relation) in(e Expr) bool {
	return contains(e, func(x Expr) bool { v, ok := x.(*colVar); return ok && v.rel == r })
}

// nearest returns the sides of the inequality by which an ASOF JOIN chooses, as left op right; nil for none.
func (j *joinItem) nearest() (left, right Expr, op string, err error) {
	l, r := relsOf(j.left), relsOf(j.right)
	all := l.union(r)
	side := func(e Expr, rels relSet) bool {
		used := all.used(e)
		return len(used) > 0 && rels.containsAll(used)
	}
	for _, c := range j.on {
		x, ok := c.(*Call)
		if !ok || len(x.Args) != 2 || !isInequality(x.Fn.Name) {
			continue
		}
		a, z, word := x.Args[0], x.Args[1], x.Fn.Name
		if side(a, r) {
			a, z, word = z, a, mirrored[word]
		}
		switch {
		case !side(a, l) || !side(z, r):
		case left != nil:
			return nil, nil, "", sqlerr.New(sqlerr.SyntaxError, "ASOF JOIN requires exactly one inequality between columns of both sides").
				WithHint("To match on the valid time of a temporal table, use a condition such as a.day WITHIN b.VALID_TIME.")
		default:
			left, right, op = a, z, word
		}
	}
	return left, right, op, nil
}

// bare returns an expression without casts around it.
func bare(e Expr) Expr {
	if c, ok := e.(*Cast); ok {
		return bare(c.Arg)
	}
	return e
}

// tellsApart tells that the casts around an expression make different values of different ones.
func tellsApart(e Expr) bool {
	c, ok := e.(*Cast)
	if !ok {
		return true
	}
	from := c.Arg.Type()
	return tellsApart(c.Arg) && (schema.Widens(from, c.Typ) || from.ID == schema.TypeDate && c.Typ.IsTime())
}

// toleranceOf returns the TOLERANCE of a join, whose right side is chosen by an expression; nil for none.
func (b *binder) toleranceOf(item *joinItem, right Expr) (Expr, error) {
	if item.tolerance == nil {
		return nil, nil
	}
	x := exprBinder{binder: b, sc: &scope{}, clause: "TOLERANCE"}
	loc := nodeLoc(item.tolerance.Node)
	far, err := x.expr(item.tolerance.Node)
	if err == nil && right.Type().IsTime() && far.Type().ID == schema.TypeUnknown {
		far, err = b.coerce(far, schema.Interval, false, loc)
	}
	return far, err
}
