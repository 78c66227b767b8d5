package session

import (
	"slices"
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// keyLookup is a prepared query for the rows of a table that have one of some keys.
type keyLookup struct {
	query *Prepared
	keys  *column.Batch // of the execution at hand, and their places
}

// lookupOf names the lookup of rows by some columns of a table.
type lookupOf struct {
	table   *schema.Table
	columns string
}

// wanted is the name of the keys in the query.
const wanted = "wanted"

// withVirtual returns a catalog that also finds a virtual relation by its unqualified name.
func withVirtual(base plan.Catalog, v *plan.Virtual) plan.Catalog {
	return plan.Overlay{Base: base, Relations: map[string]*plan.Relation{v.Name: {Virtual: v}}}
}

// maxLookups bounds the lookups that a session keeps.
const maxLookups = 64

// lookupBy returns the lookup by some columns, which the session keeps while the table stays as it is.
func (s *Session) lookupBy(r *Result, t *schema.Table, columns []string) (*keyLookup, error) {
	of := lookupOf{t, strings.Join(columns, "\x00")}
	if l := s.knownLookup(of); l != nil {
		return l, nil
	}
	l := &keyLookup{}
	v, where := wantedKeys(t, columns, &l.keys)
	v.Cols = append(v.Cols, plan.OutCol{Name: "place", Type: schema.Int64})
	sel := &pg.SelectStmt{
		TargetList:  []*pg.Node{resTarget(columnRef("t", "_segment")), resTarget(columnRef("t", "_row")), resTarget(columnRef(wanted, "place"))},
		FromClause:  []*pg.Node{{Node: &pg.Node_RangeVar{RangeVar: s.rangeVar(t)}}, wantedVar()},
		WhereClause: &pg.Node{Node: &pg.Node_BoolExpr{BoolExpr: where}},
	}
	return s.keepLookup(r, of, l, &Statement{Node: &pg.Node{Node: &pg.Node_SelectStmt{SelectStmt: sel}}}, v)
}

// knownLookup returns a lookup that the session has, nil if it has none or definitions have changed.
func (s *Session) knownLookup(of lookupOf) *keyLookup {
	if l := s.lookups[of]; l != nil && l.query.catalog == s.version() {
		return l
	}
	return nil
}

// keepLookup prepares the query of a lookup, in which v has the keys, and keeps it.
func (s *Session) keepLookup(r *Result, of lookupOf, l *keyLookup, stmt *Statement, v *plan.Virtual) (*keyLookup, error) {
	stmt.Unguarded = true
	q, err := s.planIn(r.ctx, stmt, nil, true, withVirtual(s.catalog().In(s.searchPath()), v))
	if err != nil {
		return nil, err
	}
	l.query = &Prepared{stmt: stmt, query: q, Columns: q.Columns, catalog: s.version(), keyLookup: true}
	if len(s.lookups) >= maxLookups {
		clear(s.lookups)
	}
	if s.lookups == nil {
		s.lookups = map[lookupOf]*keyLookup{}
	}
	s.lookups[of] = l
	return l, nil
}

// wantedKeys returns a relation of the rows that keys points to, which are values of some columns of a table, and
// the condition that the table, as t, has them.
func wantedKeys(t *schema.Table, columns []string, keys **column.Batch) (*plan.Virtual, *pg.BoolExpr) {
	v := &plan.Virtual{Schema: "pg_temp", Name: wanted, Batches: oneBatch(keys)}
	where := &pg.BoolExpr{Boolop: pg.BoolExprType_AND_EXPR, Location: -1}
	for i, c := range columns {
		name := "k" + strconv.Itoa(i)
		v.Cols = append(v.Cols, plan.OutCol{Name: name, Type: t.Schema.Fields[t.Schema.Index(c)].Type})
		where.Args = append(where.Args, equal(columnRef("t", c), columnRef(wanted, name)))
	}
	return v, where
}

// wantedVar names the relation of wantedKeys in FROM.
func wantedVar() *pg.Node {
	return &pg.Node{Node: &pg.Node_RangeVar{RangeVar: &pg.RangeVar{Relname: wanted, Inh: true, Location: -1}}}
}

// oneBatch gives the rows that b points to when they are asked for.
func oneBatch(b **column.Batch) func(*fn.Context, []int) func() (*column.Batch, error) {
	return func(*fn.Context, []int) func() (*column.Batch, error) {
		rows := *b
		return func() (*column.Batch, error) {
			out := rows
			rows = nil
			return out, nil
		}
	}
}

// rangeVar names a table as t, whatever the search path is.
func (s *Session) rangeVar(t *schema.Table) *pg.RangeVar {
	space, name := schema.SplitSchema(t.Name)
	switch {
	case s.temps.of(t) != nil:
		space = tempSchema
	case space == "":
		space = schema.PublicSchema
	}
	return &pg.RangeVar{Schemaname: space, Relname: name, Inh: true, Alias: &pg.Alias{Aliasname: "t"}, Location: -1}
}

func equal(a, b *pg.Node) *pg.Node {
	op := &pg.Node{Node: &pg.Node_String_{String_: &pg.String{Sval: "="}}}
	return &pg.Node{Node: &pg.Node_AExpr{AExpr: &pg.A_Expr{Kind: pg.A_Expr_Kind_AEXPR_OP, Name: []*pg.Node{op}, Lexpr: a, Rexpr: b, Location: -1}}}
}

// keyMatch receives the number of a new row, and the segment of a stored row with the same key.
type keyMatch func(row int, segment []byte) error

// find calls f with each row that has the key of one in the table. gone are rows that the statement
// takes away, nil for none.
func (k *newKeys) find(s *Session, r *Result, key *uniqueKey, gone *goneRows, f keyMatch) error {
	defer s.inPresent(r)()
	return k.findSeen(s, r, key, gone, f)
}

// inPresent has queries of a statement see the rows that there are, also where the transaction reads a
// snapshot, until the function that it returns is called: keys are about these.
func (s *Session) inPresent(r *Result) (back func()) {
	if !s.readsPast() {
		return func() {}
	}
	old := r.runner
	r.runner = s.newRunnerOf(r, false, "", nil)
	return func() { r.runner = old }
}

// findSeen is find among the rows that the statement sees.
func (k *newKeys) findSeen(s *Session, r *Result, key *uniqueKey, gone *goneRows, f keyMatch) error {
	if s.looseMeets(k) { // else nobody need see them for this
		if err := s.stageLoose(r.ctx); err != nil {
			return err
		}
	}
	var version *pb.TableRead
	if s.serializable() && s.temps.of(k.table) == nil {
		version = s.tableVersion(k.table.ID)
	}
	found := func(segment []byte, row int64, place int) error {
		if version != nil {
			s.noteKeyRead(version)
		}
		if gone.has(segment, row) {
			return nil
		}
		return f(place, segment)
	}
	if key.index == nil {
		return s.lookUp(r, k.table, key.Columns, key.cols, k.rows.N, found)
	}
	l, err := s.lookupByIndex(r, k.table, key)
	if err != nil {
		return err
	}
	return s.lookWith(r, l, key.cols, k.rows.N, found)
}

// lookUp calls f with each row of a table that has, in some columns, the values of one of n rows: with
// where it is, and the number of that one. What the transaction has gathered and not staged is not
// looked at.
func (s *Session) lookUp(r *Result, t *schema.Table, columns []string, values []*column.Vector, n int, f func(segment []byte, row int64, place int) error) error {
	l, err := s.lookupBy(r, t, columns)
	if err != nil {
		return err
	}
	return s.lookWith(r, l, values, n, f)
}

// lookWith runs a lookup for the values of n rows.
func (s *Session) lookWith(r *Result, l *keyLookup, values []*column.Vector, n int, f func(segment []byte, row int64, place int) error) error {
	places := column.New(schema.Int64, n)
	for i := range n {
		places.Append(column.IntValue(schema.Int64, int64(i)))
	}
	l.keys = &column.Batch{N: n, Cols: append(slices.Clone(values), places)}
	defer func() { l.keys = nil }()
	rows, err := s.within(r, l.query, nil)
	if err != nil {
		return err
	}
	defer rows.Close()
	for {
		b, err := rows.Next()
		if err != nil || b == nil {
			return err
		}
		for i := range b.N {
			if err := f(b.Cols[0].Value(i).B, b.Cols[1].Value(i).I, int(b.Cols[2].Value(i).I)); err != nil {
				return err
			}
		}
	}
}
