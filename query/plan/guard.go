package plan

import (
	"maps"
	"slices"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/sql"
)

// A restricted relation is bound like any other. When all of the statement is, it is replaced by a subquery that has the
// conditions and masks: from there on the plan is that of SQL in which they are written out, and no rewrite, index or cache
// has to know of them. shield.go keeps errors from telling of the rows that are left out.

// Guard says what a statement may see. It is asked for each name of a relation and each call of a function of users.
type Guard interface {
	// Relation returns what is kept from the statement of a relation, nil for nothing, or why it must not be read.
	Relation(r *Relation, use Use) (*Restriction, error)
	// Function returns why a function must not be called, nil if it may. within is as in Use.
	Function(f *Function, within []uint32) error
	// SideEffect returns an error if a built-in function with a side effect must not be called.
	SideEffect(call *Call, within []uint32) error
	// Barrier reports whether the rows that a security_barrier view omits must be hidden from the
	// statement. It returns an error if the statement would reveal them.
	Barrier(v *View) (bool, error)
}

// Use is where a statement names a relation.
type Use struct {
	// Name is the name in the statement's tree.
	Name *pg.RangeVar
	// View is the object id of the view whose query has the name, 0 outside of views.
	View uint32
	// Within holds the object ids of the views and functions whose definitions lead to the name,
	// outermost first. For a policy or mask it begins with the table. The slice must not be retained.
	Within []uint32
}

// SideEffect holds the arguments of a call of Guard.SideEffect.
type SideEffect struct {
	Call   *Call
	Within []uint32
}

// Restriction is what a statement does not see of a relation.
type Restriction struct {
	// Instead, when not nil, is read in the place of the relation.
	Instead *Relation
	// Column tells whether a column may be named, by its id, 0 for pseudo columns; nil allows all. Denied is the error else.
	Column func(id uint32) bool
	Denied error
	// Rows are conditions of which a row must fulfil one in each list.
	Rows [][]*RowRule
	// Masks stand in the place of columns, by their ids.
	Masks map[uint32]*RowRule
}

// RowRule is an expression over a row of a table.
type RowRule struct {
	// What names it in errors.
	What string
	// Stmt is SELECT and the expression. Names of tables and functions in it mean what Catalog says.
	Stmt    *sql.Statement
	Catalog Catalog
	// Reads are the columns that it may name, by their ids.
	Reads map[uint32]string
	// Own tells that who asks has written it. Like the statement, it must not fail for rows that others hide.
	Own bool
}

// OwnLocation is the location of a column reference that the client did not write, and whose value it does not get: it
// needs no privilege and is not masked. An UPDATE copies the columns so that it does not set.
const OwnLocation = -2

// restricted is a relation of FROM with its restriction.
type restricted struct {
	item *relItem
	*Restriction
	// around are the tables whose policies lead to it.
	around []uint32
}

// guarded is what a binder keeps for its Guard.
type guarded struct {
	inView      uint32   // as Use.View
	definitions []uint32 // as Use.Within
	inPolicies  []uint32 // the tables whose policies are being bound
	inRule      bool     // one of them, or a mask, is
	restricted  []restricted
	barriers    []*query // of views with security_barrier
	reads       []uint32
	unchecked   []SideEffect // as in Query
	storedReads int          // how often a stored table was named
	// ahead are the constants of plain policies, passing those of the statement's conditions.
	ahead, passing     []Expr
	hides, policyReads bool // as in Query
}

// allow asks the guard about a relation, and returns the one that is read.
func (b *binder) allow(found *Relation, name *pg.RangeVar) (*Relation, *Restriction, error) {
	if b.opt.Guard == nil {
		return found, nil, nil
	}
	if !slices.Contains(b.reads, found.OID) {
		b.reads = append(b.reads, found.OID)
	}
	if found.Table != nil {
		b.storedReads++
	}
	x, err := b.opt.Guard.Relation(found, Use{name, b.inView, b.definitions})
	if x != nil && x.Instead != nil {
		found = x.Instead
	}
	return found, x, err
}

// enter records that the definition of an object is being bound, until leave is called.
func (b *binder) enter(oid uint32) (leave func()) {
	b.definitions = append(b.definitions, oid)
	return func() { b.definitions = b.definitions[:len(b.definitions)-1] }
}

// allowCall asks the guard about a call of a built-in function.
func (b *binder) allowCall(call *Call) error {
	if !hasSideEffect(call.Fn) {
		return nil
	}
	if b.opt.Guard == nil {
		b.unchecked = append(b.unchecked, SideEffect{call, slices.Clone(b.definitions)})
		return nil
	}
	return b.opt.Guard.SideEffect(call, b.definitions)
}

// hasSideEffect reports whether a function changes the session or anything outside of it. currval
// and lastval count too: they check privileges as they run, and a default would store their result.
func hasSideEffect(f *fn.Func) bool {
	if f.Volatility != fn.Volatile && !f.NeedsSession {
		return false
	}
	return f.Name == "set_config" || f.Name == "currval" || f.Name == "lastval" || slices.Contains(changing, fn.PinotName(f.Name))
}

// restrict notes that a relation is to be restricted when the statement is bound.
func (b *binder) restrict(it fromItem, x *Restriction) {
	if x != nil {
		item := it.(*relItem)
		item.rel.restricted = true
		b.restricted = append(b.restricted, restricted{item, x, b.inPolicies})
	}
}

// applyRestrictions refuses columns that the statement must not name, and puts subqueries in the place of relations.
func (b *binder) applyRestrictions(q *query) error {
	if len(b.restricted)+len(b.barriers) == 0 {
		return nil
	}
	leaky := b.leakyConditions(q)
	for i := 0; i < len(b.restricted); i++ { // policies may read restricted tables
		x := b.restricted[i]
		uses := countUses(q)
		if err := x.checkColumns(uses); err != nil {
			return err
		}
		if len(x.Rows)+len(x.Masks) == 0 {
			continue
		}
		if slices.Contains(x.around, x.item.rel.table.OID) {
			return sqlerr.New("42P17", "infinite recursion detected in policy for relation %q", x.item.rel.table.name())
		}
		if err := b.enclose(q, x, uses, leaky); err != nil {
			return err
		}
		b.hides = true
	}
	for _, view := range b.barriers {
		b.bar(view, leaky)
	}
	return b.ctx.Canceled()
}

// columnID returns the id of the column of a table or view that a column of a relation is, 0 for a pseudo column.
func (r *relation) columnID(col int) uint32 {
	switch c := &r.cols[col]; {
	case r.table == nil: // a view
		return uint32(col + 1)
	case c.pseudo != "":
		return 0
	default:
		return r.table.Definition().Schema.Fields[c.source].ID
	}
}

// Definition returns the table whose columns a relation has, nil if there is none.
func (r *Relation) Definition() *schema.Table {
	if r.Table != nil {
		return r.Table
	}
	return r.Of
}

func (x restricted) checkColumns(uses useCounts) error {
	rel := x.item.rel
	for i := range rel.cols {
		if x.Column != nil && uses.count(rel, i) > 0 && !rel.cols[i].own && !x.Column(rel.columnID(i)) {
			return x.Denied
		}
	}
	return nil
}

// enclose replaces a relation by a subquery of it.
func (b *binder) enclose(q *query, x restricted, uses useCounts, leaky bool) error {
	inner := x.item.rel
	b.inPolicies = append(slices.Clip(x.around), inner.table.OID)
	body := &selectBody{from: &fromGroup{items: []fromItem{&relItem{inner}}}}
	sub, places := &query{body: body}, map[int]int{}
	for i, n := 0, len(inner.cols); i < n; i++ {
		if uses.count(inner, i) == 0 {
			continue
		}
		e, err := b.shown(x, i)
		if err != nil {
			return err
		}
		c := inner.cols[i]
		places[i] = len(sub.cols)
		body.targets, sub.cols = append(body.targets, target{name: c.name, expr: e}), append(sub.cols, queryCol{name: c.name, typ: c.typ})
	}
	if len(x.Rows) > 0 {
		cond, err := b.rowCondition(inner, x.Rows)
		if err != nil {
			return err
		}
		plain := b.plainPolicy(cond)
		if !plain && leaky {
			if sets := withSets(cond, inner); b.plainPolicy(withoutSets(sets)) {
				cond, plain = sets, true
			}
		}
		body.from.where, inner.shielded = Conjuncts(cond), true
		if !plain {
			b.bar(sub, leaky)
		}
	}
	outer := newQueryRelation(inner.name, sub)
	substitute(q, func(e Expr) Expr {
		if v, ok := e.(*colVar); ok && v.rel == inner {
			return &colVar{rel: outer, col: places[v.col], typ: v.typ, loc: v.loc}
		}
		return e
	})
	x.item.rel = outer
	return nil
}

// bar makes a subquery a barrier. leaky tells that the statement has conditions that can fail.
func (b *binder) bar(sub *query, leaky bool) {
	b.ahead, b.passing, b.hides = append(b.ahead, b.passing...), nil, true
	sub.barrier, sub.fenced = true, leaky
}

// shown returns what the statement gets for a column of a restricted relation.
func (b *binder) shown(x restricted, col int) (Expr, error) {
	rel := x.item.rel
	c := rel.cols[col]
	rule := x.Masks[rel.columnID(col)]
	if rule == nil || c.own {
		return &colVar{rel: rel, col: col, typ: c.typ, loc: -1}, nil
	}
	return b.bindRule(rel, rule, func(x *exprBinder, n *pg.Node) (Expr, error) {
		e, err := x.expr(n)
		if err != nil {
			return nil, err
		}
		return x.coerce(e, c.typ, true, -1)
	})
}

// rowCondition binds what rows must fulfil.
func (b *binder) rowCondition(rel *relation, rows [][]*RowRule) (Expr, error) {
	var all, own []Expr
	for _, rules := range rows {
		var any []Expr
		for _, rule := range rules {
			e, err := b.bindRule(rel, rule, func(x *exprBinder, n *pg.Node) (Expr, error) { return x.condition(n, "POLICY") })
			if err != nil {
				return nil, err
			}
			any = append(any, e)
		}
		if len(rules) == 1 && rules[0].Own {
			own = append(own, any[0])
		} else {
			all = append(all, foldLogic(any, true))
		}
	}
	// Only a plain policy is sure to be in the leaf's filter, ahead of what can fail.
	if len(own) > 0 && !leakproof(foldLogic(own, false), foldsAtBind) && !b.plainPolicy(foldLogic(slices.Clone(all), false)) {
		return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: because %s has policies, a token's row filter can only compare columns with constants", rel.table.name())
	}
	return foldLogic(append(all, own...), false), nil
}

// bindRule binds the expression of a rule. It means the same to everybody: it is in PostgreSQL's dialect, sees values as
// they are stored, has its times in UTC unless they name a zone, and reads other tables as they are now.
func (b *binder) bindRule(rel *relation, rule *RowRule, bind func(*exprBinder, *pg.Node) (Expr, error)) (out Expr, err error) {
	space, name := schema.SplitSchema(rel.table.Definition().Name)
	row := &nsItem{name: name, schema: space, relVisible: true, colsVisible: true}
	for _, id := range slices.Sorted(maps.Keys(rule.Reads)) {
		i := rel.table.Definition().Schema.IndexID(id)
		if i < 0 {
			return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "%s of table %s references column %q, which does not exist", rule.What, name, rule.Reads[id]).
				WithHint("The owner of the table or an administrator can change or drop it.")
		}
		row.cols = append(row.cols, nsCol{rule.Reads[id], rel.ref(rel.storedColumn(i), -1)})
	}
	ctx, asOf, times, view, reads := b.ctx, b.asOf, b.times, b.inView, b.storedReads
	defer func() { b.ctx, b.asOf, b.times, b.inView, b.inRule = ctx, asOf, times, view, false }()
	defer b.enter(rel.table.OID)()
	plain := *ctx
	plain.Dialect, plain.Styles, plain.Zone = fn.Postgres, pgtype.Styles{}, ""
	b.ctx, b.asOf, b.times, b.inView, b.inRule = &plain, "", nil, 0, true
	err = b.within(rule.Stmt, rule.Catalog, rule.What, func(sel *pg.SelectStmt) (err error) {
		b.opt.Dialect, b.opt.Pinot, b.opt.SystemTime = fn.Postgres, PinotRules{}, nil
		x := &exprBinder{binder: b, sc: &scope{items: []*nsItem{row}}, clause: "policy expressions"}
		out, err = bind(x, sel.TargetList[0].GetResTarget().GetVal())
		return err
	})
	b.policyReads = b.policyReads || b.storedReads > reads
	return out, err
}

// storedColumn returns the column of a relation for a field of its table, with its NULLs.
func (r *relation) storedColumn(field int) int {
	if r.fields != nil {
		r.field(field)
	}
	if i := slices.IndexFunc(r.cols, func(c relCol) bool { return c.source == field && c.pseudo == "" && c.stored == r.filled }); i >= 0 {
		return i
	}
	f := &r.table.Definition().Schema.Fields[field]
	r.cols = append(r.cols, relCol{name: f.Name, typ: f.Type, source: field, hidden: true, stored: r.filled})
	return len(r.cols) - 1
}

// ownColumn returns the twin of a column for references at OwnLocation.
func (r *relation) ownColumn(col int) int {
	twin := r.cols[col]
	twin.own, twin.hidden = true, true
	if !slices.Contains(r.cols, twin) {
		r.cols = append(r.cols, twin)
	}
	return slices.Index(r.cols, twin)
}

// PrepareRule plans SELECT of what rows of a table must fulfil, or with a column's id of its mask, FROM the table.
func PrepareRule(ctx *fn.Context, table *Relation, x *Restriction, masked uint32, guard Guard) (q *Query, err error) {
	defer contain(&err)
	c := foldContext(ctx)
	c.Dialect = fn.Postgres
	b := &binder{ctx: c, opt: Options{Guard: guard}, stmt: &sql.Statement{}, literals: map[*Const]int{}, sizes: map[Expr]int{}}
	item := &relItem{newTableRelation(table, table.name())}
	var e Expr
	if masked != 0 {
		e, err = b.shown(restricted{item: item, Restriction: x}, item.rel.field(table.Table.Schema.IndexID(masked)))
	} else {
		e, err = b.rowCondition(item.rel, x.Rows)
	}
	if err != nil {
		return nil, err
	}
	body := &selectBody{from: &fromGroup{items: []fromItem{item}}, targets: []target{{name: noName, expr: e}}}
	bound := &query{body: body, cols: []queryCol{{name: noName, typ: e.Type()}}}
	if err := b.applyRestrictions(bound); err != nil {
		return nil, err
	}
	return b.plan(bound)
}

// ReadRule reads the text of an expression over a row of a table. simple tells that it has no subquery.
func ReadRule(text string, t *schema.Table) (rule *RowRule, simple bool, err error) {
	list, err := sql.Parse("SELECT ("+text+"\n)", false)
	if err != nil {
		return nil, false, err
	}
	if len(list) != 1 || list[0].Node.GetSelectStmt() == nil || !sql.Balanced(text) {
		return nil, false, sqlerr.New(sqlerr.SyntaxError, "expected a single expression: %s", text)
	}
	rule, simple = &RowRule{Stmt: &list[0], Reads: map[uint32]string{}}, true
	walkSyntax(list[0].Node.ProtoReflect(), func(m protoreflect.Message) {
		switch n := m.Interface().(type) {
		case *pg.SubLink:
			simple = false
		case *pg.ParamRef:
			err = sqlerr.New(sqlerr.UndefinedParameter, "there is no parameter $%d", n.Number)
		case *pg.ColumnRef:
			name := n.Fields[len(n.Fields)-1].GetString_().GetSval()
			if i, _ := t.Schema.Lookup(name, name != lower(name)); i >= 0 {
				rule.Reads[t.Schema.Fields[i].ID] = t.Schema.Fields[i].Name
			}
		}
	})
	return rule, simple, err
}

// fence is an OFFSET that skips nothing: no operator is moved past it.
var fence = &Const{Value: column.IntValue(schema.Int64, 0)}
