package plan

import (
	"maps"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Row-level security and column masks. A restricted relation is first bound like any other. After
// the whole statement is bound, the relation is replaced with a subquery that applies the policies
// and masks. From then on the query is ordinary SQL, so indexes and caches need no special
// handling. Package rls prevents errors from leaking hidden rows.

// Guard enforces access control during binding. The binder consults it for each relation and each
// user-defined function.
type Guard interface {
	// Relation returns the restrictions on a relation, nil if there are none, or an error if access
	// is denied.
	Relation(r *Relation, use Use) (*Restriction, error)
	// Function returns an error if the function must not be called. within is as in Use.
	Function(f *Function, within []uint32) error
	// SideEffect returns an error if a built-in function with a side effect must not be called.
	SideEffect(call *Call, within []uint32) error
	// Barrier reports whether the rows that a security_barrier view omits must be hidden from the
	// statement. It returns an error if the statement would reveal them.
	Barrier(v *View) (bool, error)
}

// Use describes a reference to a relation.
type Use struct {
	// Name is the name in the statement's tree.
	Name *pg.RangeVar
	// View is the OID of the view that contains the reference, or 0.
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

// Restriction holds the column privileges, row policies and masks that apply to a relation.
type Restriction struct {
	// Instead, if set, replaces the relation.
	Instead *Relation
	// Column reports whether the column with an ID, 0 for pseudocolumns, may be referenced. Nil
	// allows all. Denied is the error for a forbidden column.
	Column func(id uint32) bool
	Denied error
	// Rows holds the policies. A row must satisfy at least one rule of every list.
	Rows [][]*RowRule
	// Masks maps column IDs to the expressions that replace the columns.
	Masks map[uint32]*RowRule
}

// RowRule is a policy or mask expression over one row of a table.
type RowRule struct {
	// What names the rule in errors.
	What string
	// Stmt is "SELECT expression". Catalog resolves its tables and functions.
	Stmt    *sql.Statement
	Catalog Catalog
	// Reads maps the IDs of the columns that the rule may reference to their names.
	Reads map[uint32]string
	// Own is true if the requesting user wrote the rule. Like the statement, it must not raise
	// errors for rows that other rules hide.
	Own bool
}

// OwnLocation is the source position of a generated column reference whose value the client never
// sees. It needs no privilege and is not masked. UPDATE uses it to copy the columns that it does
// not set.
const OwnLocation = -2

// restricted is a relation of FROM with its restriction.
type restricted struct {
	item *relItem
	*Restriction
	// around lists the tables whose policies led to this relation, to detect recursion.
	around []uint32
}

// securityState is the binder's access control state.
type securityState struct {
	inView      uint32   // as Use.View
	definitions []uint32 // as Use.Within
	inPolicies  []uint32 // the tables whose policies are being bound
	restricted  []restricted
	barriers    []*query // queries of security_barrier views
	reads       []uint32
	unchecked   []SideEffect // calls with side effects that no Guard checked
	storedReads int          // number of references to stored tables
	// ahead holds the constants to evaluate before any row is read. passing holds the constants of
	// the statement's predicates, which join ahead once there is a barrier.
	ahead, passing     []Expr
	hides, policyReads bool // as in Result
}

// allow checks a relation with the guard, and returns the relation to read and its restrictions.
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
	x, err := b.opt.Guard.Relation(found, Use{Name: name, View: b.inView, Within: b.definitions})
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

// allowCall checks a call of a built-in function with the guard.
func (b *binder) allowCall(call *Call) error {
	if !hasSideEffect(call.Fn) {
		return nil
	}
	if b.opt.Guard == nil {
		b.unchecked = append(b.unchecked, SideEffect{Call: call, Within: slices.Clone(b.definitions)})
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
	return f.Name == "set_config" || f.Name == "currval" || f.Name == "lastval" || slices.Contains(sideEffectFunctions, fn.PinotName(f.Name))
}

// restrict queues a restriction for applyRestrictions.
func (b *binder) restrict(it fromItem, x *Restriction) {
	if x != nil {
		item := it.(*relItem)
		item.rel.restricted = true
		b.restricted = append(b.restricted, restricted{item, x, b.inPolicies})
	}
}

// applyRestrictions checks column privileges, and applies policies, masks and security barriers.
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
			return sqlerr.New("42P17", "infinite recursion detected in policy for relation %q", x.item.rel.table.qualifier())
		}
		if err := b.wrapInPolicies(q, x, uses, leaky); err != nil {
			return err
		}
		b.hides = true
	}
	for _, view := range b.barriers {
		b.makeBarrier(view, leaky)
	}
	return b.ctx.Canceled()
}

// columnID returns the table or view column ID of column col, or 0 for a pseudocolumn.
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
		if x.Column != nil && uses.count(rel, i) > 0 && !rel.cols[i].unmasked && !x.Column(rel.columnID(i)) {
			return x.Denied
		}
	}
	return nil
}

// wrapInPolicies replaces a relation with a subquery that applies its policies and masks.
func (b *binder) wrapInPolicies(q *query, x restricted, uses useCounts, leaky bool) error {
	inner := x.item.rel
	b.inPolicies = append(slices.Clip(x.around), inner.table.OID)
	body := &selectBody{from: &fromGroup{items: []fromItem{&relItem{rel: inner}}}}
	sub, places := &query{body: body}, map[int]int{}
	for i, n := 0, len(inner.cols); i < n; i++ {
		if uses.count(inner, i) == 0 {
			continue
		}
		e, err := b.maskedColumn(x, i)
		if err != nil {
			return err
		}
		c := inner.cols[i]
		places[i] = len(sub.cols)
		body.targets, sub.cols = append(body.targets, target{name: c.name, expr: e}), append(sub.cols, outputColumn{name: c.name, typ: c.typ})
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
		body.from.where, inner.hasPolicy = Conjuncts(cond), true
		if !plain {
			b.makeBarrier(sub, leaky)
		}
	}
	outer := newQueryRelation(inner.name, sub)
	substitute(q, func(e Expr) Expr {
		if v, ok := e.(*columnVar); ok && v.rel == inner {
			return &columnVar{rel: outer, col: places[v.col], typ: v.typ, loc: v.loc}
		}
		return e
	})
	x.item.rel = outer
	return nil
}

// makeBarrier makes a subquery a security barrier. leaky is true if the statement has predicates
// that are not leakproof.
func (b *binder) makeBarrier(sub *query, leaky bool) {
	b.ahead, b.passing, b.hides = append(b.ahead, b.passing...), nil, true
	sub.barrier, sub.fenced = true, leaky
}

// maskedColumn returns a column of a restricted relation, with its mask applied.
func (b *binder) maskedColumn(x restricted, col int) (Expr, error) {
	rel := x.item.rel
	c := rel.cols[col]
	rule := x.Masks[rel.columnID(col)]
	if rule == nil || c.unmasked {
		return &columnVar{rel: rel, col: col, typ: c.typ, loc: -1}, nil
	}
	return b.bindRule(rel, rule, func(x *exprBinder, n *pg.Node) (Expr, error) {
		e, err := x.expr(n)
		if err != nil {
			return nil, err
		}
		return x.coerce(e, c.typ, true, -1)
	})
}

// rowCondition binds the policies of a relation as one predicate.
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
	// Only a plain policy is guaranteed to run in the leaf's filter before predicates that can
	// fail.
	if len(own) > 0 && !leakproof(foldLogic(own, false), foldsAtBind) && !b.plainPolicy(foldLogic(slices.Clone(all), false)) {
		return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: because %s has policies, a token's row filter can only compare columns with constants", rel.table.qualifier())
	}
	return foldLogic(append(all, own...), false), nil
}

// bindRule binds a policy or mask independently of the session. It uses PostgreSQL's dialect and
// UTC, sees stored NULLs, and reads the current state of other tables.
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
	defer func() { b.ctx, b.asOf, b.times, b.inView, b.fixedZone = ctx, asOf, times, view, false }()
	defer b.enter(rel.table.OID)()
	plain := *ctx
	plain.Dialect, plain.Styles, plain.Zone = fn.Postgres, fn.Styles{}, ""
	b.ctx, b.asOf, b.times, b.inView, b.fixedZone = &plain, "", nil, 0, true
	err = b.within(rule.Stmt, rule.Catalog, rule.What, func(sel *pg.SelectStmt) (err error) {
		b.dialect, b.pinotRules, b.opt.SystemTime = fn.Postgres, PinotRules{}, nil
		x := &exprBinder{binder: b, sc: &scope{items: []*nsItem{row}}, clause: "policy expressions"}
		out, err = bind(x, sel.TargetList[0].GetResTarget().GetVal())
		return err
	})
	b.policyReads = b.policyReads || b.storedReads > reads
	return out, err
}

// storedColumn returns the column that reads a table field without Pinot's default values.
func (r *relation) storedColumn(field int) int {
	if r.fields != nil {
		r.fieldColumn(field)
	}
	if i := slices.IndexFunc(r.cols, func(c relationColumn) bool { return c.source == field && c.pseudo == "" && c.stored == r.defaulted }); i >= 0 {
		return i
	}
	f := &r.table.Definition().Schema.Fields[field]
	r.cols = append(r.cols, relationColumn{name: f.Name, typ: f.Type, source: field, hidden: true, stored: r.defaulted})
	return len(r.cols) - 1
}

// unmaskedColumn returns the hidden duplicate of a column that references at OwnLocation use.
func (r *relation) unmaskedColumn(col int) int {
	twin := r.cols[col]
	twin.unmasked, twin.hidden = true, true
	if !slices.Contains(r.cols, twin) {
		r.cols = append(r.cols, twin)
	}
	return slices.Index(r.cols, twin)
}

// PrepareRule plans a query that selects the policy predicate from a table or, if masked is a
// column ID, that column's mask.
func PrepareRule(ctx *fn.Context, table *Relation, x *Restriction, masked uint32, guard Guard) (q *Query, err error) {
	defer recoverPanic(&err)
	c := foldContext(ctx)
	c.Dialect = fn.Postgres
	bound, err := Policy(c, table, x, masked, guard)
	if err != nil {
		return nil, err
	}
	return optimize(c, bound, Options{})
}

// Policy binds a query that selects the policy predicate from a table or, if masked is a column
// ID, that column's mask.
func Policy(ctx *fn.Context, table *Relation, x *Restriction, masked uint32, guard Guard) (_ *Result, err error) {
	b := newBinder(ctx, &sql.Statement{}, Options{Guard: guard})
	item := &relItem{rel: newTableRelation(table, table.qualifier())}
	var e Expr
	if masked != 0 {
		e, err = b.maskedColumn(restricted{item: item, Restriction: x}, item.rel.fieldColumn(table.Table.Schema.IndexID(masked)))
	} else {
		e, err = b.rowCondition(item.rel, x.Rows)
	}
	if err != nil {
		return nil, err
	}
	body := &selectBody{from: &fromGroup{items: []fromItem{item}}, targets: []target{{name: noName, expr: e}}}
	bound := &query{body: body, cols: []outputColumn{{name: noName, typ: e.Type()}}}
	if err := b.applyRestrictions(bound); err != nil {
		return nil, err
	}
	return b.result(bound), nil
}

// ReadRule parses a policy or mask expression over table t. simple is true if it has no subquery.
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
			if i, _ := t.Schema.Lookup(name, name != strings.ToLower(name)); i >= 0 {
				rule.Reads[t.Schema.Fields[i].ID] = t.Schema.Fields[i].Name
			}
		}
	})
	return rule, simple, err
}

// barrierOffset is the OFFSET 0 that keeps operators from being pushed into a security barrier.
var barrierOffset = &Const{Value: column.IntValue(schema.Int64, 0)}
