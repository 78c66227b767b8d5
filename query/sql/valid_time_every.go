package sql

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// everyClause is VALID_TIME EVERY 'interval' in GROUP BY.
type everyClause struct {
	at    int    // byte offset of VALID_TIME
	width string // the interval literal, with its quotes
	zone  string // the AT TIME ZONE literal, or ""
}

// invalidRange is the SQLSTATE of EVERY without a finite range of valid time.
const invalidRange = sqlerr.InvalidParameter

func every(s *source, toks []token, i int) (int, error) {
	if i == 0 || !isWord(s.text, toks[i-1], "valid_time") || i+1 >= len(toks) || toks[i+1].kind != tokString {
		return 0, nil
	}
	e, last := everyClause{at: toks[i-1].start, width: s.text[toks[i+1].start:toks[i+1].end]}, i+1
	if s.follows(toks, i+1, "at", "time", "zone") {
		if last = i + 5; last >= len(toks) || toks[last].kind != tokString {
			return 0, sqlerr.New(sqlerr.SyntaxError, "the time zone of VALID_TIME EVERY must be a string, such as 'Europe/Berlin'").At(toks[i+2].start)
		}
		e.zone = s.text[toks[last].start:toks[last].end]
	}
	s.everys = append(s.everys, e)
	s.blank(toks[i].start, toks[last].end)
	return last - i + 1, nil
}

// expandEverys rewrites each SELECT with VALID_TIME EVERY. It adds a relation valid_time of sample
// times and joins each temporal row to the samples at which the row is valid.
func (s *source) expandEverys(tree *pg.ParseResult) error {
	for _, e := range s.everys {
		if err := s.work.canceled(); err != nil {
			return err
		}
		sel := groupedAt(tree.ProtoReflect(), e.at)
		if sel == nil {
			return sqlerr.New(sqlerr.SyntaxError, "VALID_TIME EVERY is only allowed in GROUP BY").At(e.at)
		}
		if err := s.expandEvery(sel, e); err != nil {
			return err
		}
	}
	return nil
}

// groupedAt returns the SELECT whose GROUP BY has a column reference at the given byte offset, or
// nil.
func groupedAt(m protoreflect.Message, at int) (found *pg.SelectStmt) {
	if sel, ok := m.Interface().(*pg.SelectStmt); ok {
		for _, g := range sel.GroupClause {
			if c := g.GetColumnRef(); c != nil && int(c.Location) == at {
				return sel
			}
		}
	}
	EachChild(m, func(child protoreflect.Message) {
		if found == nil {
			found = groupedAt(child, at)
		}
	})
	return found
}

// SampleFunc is the name of the call that VALID_TIME EVERY adds to WHERE for each table in FROM,
// because only the binder knows which tables are temporal. Its arguments are the table's _valid_from
// column, the condition that a row is valid at the sampled time, and a boolean constant that is true
// if an outer join can null-extend the table.
const SampleFunc = "valid_time every"

// fromTable is a table, view, CTE or subquery in FROM.
type fromTable struct {
	name     string
	at       int  // the offset of its name, -1 for a subquery
	nullable bool // an outer join can null-extend it
}

// appendFromTables appends the tables of an item of FROM, but not those of its subqueries.
func appendFromTables(dst []fromTable, n *pg.Node, nullable bool) []fromTable {
	switch x := n.GetNode().(type) {
	case *pg.Node_RangeVar:
		r := x.RangeVar
		return append(dst, fromTable{cmp.Or(r.Alias.GetAliasname(), r.Relname), int(r.Location), nullable})
	case *pg.Node_RangeSubselect:
		r := x.RangeSubselect
		if r.Alias == nil {
			r.Alias = &pg.Alias{Aliasname: fmt.Sprint("subquery ", len(dst)+1)}
		}
		return append(dst, fromTable{r.Alias.Aliasname, -1, nullable})
	case *pg.Node_RangeTableSample:
		return appendFromTables(dst, x.RangeTableSample.Relation, nullable)
	case *pg.Node_JoinExpr:
		j := x.JoinExpr
		full := j.Jointype == pg.JoinType_JOIN_FULL
		dst = appendFromTables(dst, j.Larg, nullable || full || j.Jointype == pg.JoinType_JOIN_RIGHT)
		return appendFromTables(dst, j.Rarg, nullable || full || j.Jointype == pg.JoinType_JOIN_LEFT)
	}
	return dst
}

// expandEvery rewrites one SELECT that has GROUP BY VALID_TIME EVERY. The generated sample times
// cover the intersection of the FOR VALID_TIME ranges of the tables in FROM.
func (s *source) expandEvery(sel *pg.SelectStmt, e everyClause) error {
	var tables []fromTable
	for _, n := range sel.FromClause {
		tables = appendFromTables(tables, n, false)
	}
	var args []*pg.Node
	timestamp := func(n *pg.Node) string {
		args = append(args, n)
		return fmt.Sprintf("$%d::timestamp", len(args))
	}
	var starts, ends, conds []string
	for _, t := range tables {
		var valid *TimeClause
		if ext := s.exts[t.at]; ext.Kind == extTimes && ext.Times != nil {
			valid = ext.Times.Valid
		}
		if valid != nil && valid.Kind == TimeAsOf {
			continue // a table with its own FOR VALID_TIME AS OF is not joined to the sample times
		}
		name := sqlquote.Ident(t.name)
		from, to := name+"._valid_from", name+"._valid_to"
		conds = append(conds, fmt.Sprintf("%q(%s, %s and %s, %t)", SampleFunc, from, e.compare(from, " <= "), e.compare(to, " > "), t.nullable))
		written, _ := treeBytes(conds[len(conds)-1])
		if err := s.work.expand(written); err != nil {
			return err
		}
		if valid == nil || valid.Kind == TimeAll {
			continue
		}
		start, end, less := timestamp(valid.From.Node), timestamp(valid.To.Node), " < "
		if valid.Kind == TimeBetween {
			less = " <= "
		}
		starts, ends, conds = append(starts, start), append(ends, end), append(conds, "valid_time.valid_time"+less+end)
		if e.zone != "" {
			valid.From.Node, valid.To.Node = shift(valid.From.Node, "-"), shift(valid.To.Node, "+")
		}
	}
	if len(starts) == 0 {
		return sqlerr.New(invalidRange, "VALID_TIME EVERY requires a finite valid-time range").At(e.at).
			WithHint("Add FOR VALID_TIME FROM <start> TO <end> after the table name.")
	}
	if err := s.work.expand(0, slices.Repeat(args, 2)...); err != nil { // the query below uses each bound twice
		return err
	}
	// Compute sample n as start + (n-1) * width, and use generate_series only for the numbers n.
	// Its own values drift, because it adds the width repeatedly: a monthly series from January 31
	// stays on the 28th after February.
	more, err := pg.Parse(fmt.Sprintf("select from (select %[1]s + (n - 1) * %[3]s from generate_series(%[1]s, %[2]s + %[3]s, %[3]s) with ordinality s(t, n)) "+
		"valid_time(valid_time) where %[4]s",
		"greatest("+strings.Join(starts, ", ")+")", "least("+strings.Join(ends, ", ")+")", "interval "+e.width, strings.Join(conds, " and ")))
	if err != nil {
		return sqlerr.New(sqlerr.SyntaxError, "%s is not a valid interval for EVERY", e.width).At(e.at)
	}
	x := more.Stmts[0].Stmt.GetSelectStmt()
	clearLocations(x.ProtoReflect())
	substituteParams(x.ProtoReflect(), args)
	if sel.WhereClause != nil {
		where := x.WhereClause.GetBoolExpr()
		where.Args = append(where.Args, sel.WhereClause)
	}
	sel.FromClause, sel.WhereClause = append(sel.FromClause, x.FromClause...), x.WhereClause
	return nil
}

// substituteParams replaces each parameter $n of a generated tree with args[n-1].
func substituteParams(m protoreflect.Message, args []*pg.Node) {
	if n, ok := m.Interface().(*pg.Node); ok && n.GetParamRef() != nil {
		n.Node = args[n.GetParamRef().Number-1].Node
		return
	}
	EachChild(m, func(child protoreflect.Message) { substituteParams(child, args) })
}

// compare returns SQL that compares a valid-time column with the sample time. With AT TIME ZONE the
// samples are local times: date columns compare directly, and timestamp columns are treated as UTC.
// The planner folds the CASE on the column's type.
func (e *everyClause) compare(column, op string) string {
	const at = "valid_time.valid_time"
	if e.zone == "" {
		return column + op + at
	}
	point := "(" + at + " at time zone " + e.zone + ")"
	return "case pg_typeof(" + column + ")::oid when 1082 then " + column + op + at +
		" when 1114 then " + column + op + "(" + point + " at time zone 'UTC') else " + column + op + point + " end"
}

// shift moves the time expression n three days earlier (op "-") or later ("+") and casts it to a
// date. With AT TIME ZONE, expandEvery uses it to widen a table's FOR VALID_TIME range by more than
// any time zone offset.
func shift(n *pg.Node, op string) *pg.Node {
	x, err := pg.Parse("select ((1)::timestamp " + op + " interval '3 days')::date")
	if err != nil {
		panic(err) // unreachable: the SQL is not user input
	}
	clearLocations(x.ProtoReflect())
	out := x.Stmts[0].Stmt.GetSelectStmt().TargetList[0].GetResTarget().Val
	out.GetTypeCast().Arg.GetAExpr().Lexpr.GetTypeCast().Arg = n
	return out
}

// clearLocations removes the locations from a tree that was parsed from generated SQL.
func clearLocations(m protoreflect.Message) {
	if fd := m.Descriptor().Fields().ByName("location"); fd != nil && fd.Kind() == protoreflect.Int32Kind {
		m.Set(fd, protoreflect.ValueOfInt32(-1))
	}
	EachChild(m, clearLocations)
}
