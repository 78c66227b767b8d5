package plan

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/window"
)

// maxListText is the number of list values that a printed expression shows.
const maxListText = 20

// ExprString prints an expression as SQL, in the style of EXPLAIN.
func ExprString(e Expr) string {
	var b strings.Builder
	printExpr(&b, e)
	return b.String()
}

func printExpr(b *strings.Builder, e Expr) {
	switch e := e.(type) {
	case nil:
		b.WriteString("NULL")
	case *ColRef:
		b.WriteString(QuoteName(e.Name, e.Index))
	case *OuterRef:
		fmt.Fprintf(b, "outer%d.#%d", e.Depth, e.Index)
	case *Const:
		b.WriteString(literalString(e.Value))
	case *Param:
		fmt.Fprintf(b, "$%d", e.N)
	case *Call:
		printCall(b, e)
	case *Cast:
		b.WriteByte('(')
		printExpr(b, e.Arg)
		b.WriteString(")::" + e.Typ.String())
	case *And:
		printJoined(b, e.Args, " AND ")
	case *Or:
		printJoined(b, e.Args, " OR ")
	case *Not:
		b.WriteString("(NOT ")
		printExpr(b, e.Arg)
		b.WriteByte(')')
	case *IsNull:
		b.WriteByte('(')
		printExpr(b, e.Arg)
		b.WriteString(map[bool]string{false: " IS NULL)", true: " IS NOT NULL)"}[e.Negated])
	case *In:
		printIn(b, e)
	case *Case:
		printCase(b, e)
	case *Array:
		b.WriteString("ARRAY[")
		PrintList(b, e.Elems)
		b.WriteByte(']')
	case *Let:
		b.WriteString("(LET value = ")
		printExpr(b, e.Value)
		b.WriteString(" IN ")
		printExpr(b, e.Body)
		b.WriteByte(')')
	case *Variable:
		b.WriteString("value")
	case *Subquery:
		printSubquery(b, e)
	case fmt.Stringer: // a column of a logical query
		b.WriteString(e.String())
	default:
		fmt.Fprintf(b, "%T", e)
	}
}

// QuoteName formats a column name for EXPLAIN. An unnamed column is printed as #index.
func QuoteName(name string, index int) string {
	if name == "" {
		return "#" + strconv.Itoa(index)
	}
	ChargeText(len(name))
	for i := range len(name) {
		c := name[i]
		if c != '_' && (c < 'a' || c > 'z') && (i == 0 || c < '0' || c > '9') && c != '.' {
			return sqlquote.Ident(name)
		}
	}
	return name
}

// literalString formats a constant. Numbers and booleans are unquoted, and other values have the
// form 'text'::type.
func literalString(v column.Value) string {
	if v.Null {
		return "NULL"
	}
	// The text of wide numerics and nested rows can be thousands of times larger than the value. The digest keeps
	// the strings of different expressions different.
	const freeBytes, maxGrowth = 1 << 10, 8
	size := fn.TextBytes(column.NewConst(v, 1), 0, 1)
	if size > freeBytes+maxGrowth*fn.ValueBytes(v) {
		return fmt.Sprintf("<%s with SHA-256 %x>", v.Type, sha256.Sum256(column.AppendValue(nil, v)))
	}
	ChargeText(size)
	text := textio.FormatValue(&fn.Context{}, v)
	switch {
	case v.Type.IsNumeric() || v.Type.ID == schema.TypeBool && !v.Type.List:
		return text
	}
	return sqlquote.Literal(text) + "::" + v.Type.String()
}

func printCall(b *strings.Builder, e *Call) {
	name := e.Fn.Name
	if printQuantified(b, e) || printSyntax(b, e) {
		return
	}
	if c := name[0]; c == '_' || c >= 'a' && c <= 'z' {
		b.WriteString(name)
		b.WriteByte('(')
		PrintList(b, e.Args)
		b.WriteByte(')')
		return
	}
	if name == SubscriptName {
		printExpr(b, e.Args[0])
		b.WriteByte('[')
		printExpr(b, e.Args[1])
		b.WriteByte(']')
		return
	}
	b.WriteByte('(')
	if len(e.Args) == 2 {
		printExpr(b, e.Args[0])
		b.WriteByte(' ')
	}
	b.WriteString(name + " ")
	printExpr(b, e.Args[len(e.Args)-1])
	b.WriteByte(')')
}

// printSyntax prints a call that represents special SQL syntax: an array slice, a ROW constructor
// or a VARIADIC call. It returns false for other calls.
func printSyntax(b *strings.Builder, e *Call) bool {
	of, variadic := strings.CutPrefix(e.Fn.Name, VariadicPrefix)
	switch {
	case e.Fn.Name == SliceName:
		printExpr(b, e.Args[0])
		b.WriteByte('[')
		printExpr(b, e.Args[1])
		b.WriteByte(':')
		printExpr(b, e.Args[2])
		b.WriteByte(']')
	case e.Typ.ID == schema.TypeRecord && len(e.Args) > 0 && (of == "row" || of == "whole_row"):
		b.WriteString("ROW(")
		PrintList(b, e.Args[1:])
		b.WriteByte(')')
	case variadic:
		b.WriteString(of + "(")
		last := len(e.Args) - 1
		if PrintList(b, e.Args[:last]); last > 0 {
			b.WriteString(", ")
		}
		b.WriteString("VARIADIC ")
		printExpr(b, e.Args[last])
		b.WriteByte(')')
	default:
		return false
	}
	return true
}

// printQuantified prints x op ANY (array) and x op ALL (array).
func printQuantified(b *strings.Builder, e *Call) bool {
	if op, ok := strings.CutPrefix(e.Fn.Name, AnyElementPrefix); ok || e.Fn.Name == BetweenName {
		printAnyElement(b, e, op)
		return true
	}
	word := "ANY"
	op, ok := strings.CutPrefix(e.Fn.Name, AnyPrefix)
	if !ok {
		word = "ALL"
		if op, ok = strings.CutPrefix(e.Fn.Name, AllPrefix); !ok {
			return false
		}
	}
	b.WriteByte('(')
	printExpr(b, e.Args[0])
	b.WriteString(" " + op + " " + word + " (")
	printExpr(b, e.Args[1])
	b.WriteString("))")
	return true
}

// printAnyElement prints ANY (array) op x and ANY (array) BETWEEN x AND y.
func printAnyElement(b *strings.Builder, e *Call, op string) {
	b.WriteString("(ANY (")
	printExpr(b, e.Args[0])
	if e.Fn.Name == BetweenName {
		b.WriteString(") BETWEEN ")
		printExpr(b, e.Args[1])
		b.WriteString(" AND ")
		printExpr(b, e.Args[2])
	} else {
		b.WriteString(") " + op + " ")
		printExpr(b, e.Args[1])
	}
	b.WriteByte(')')
}

// PrintList writes comma-separated expressions in the format of ExprString.
func PrintList(b *strings.Builder, list []Expr) {
	for i, e := range list {
		if i > 0 {
			b.WriteString(", ")
		}
		printExpr(b, e)
	}
}

func printJoined(b *strings.Builder, list []Expr, sep string) {
	b.WriteByte('(')
	for i, e := range list {
		if i > 0 {
			b.WriteString(sep)
		}
		printExpr(b, e)
	}
	b.WriteByte(')')
}

func printIn(b *strings.Builder, e *In) {
	b.WriteByte('(')
	printExpr(b, e.Arg)
	if e.Negated {
		b.WriteString(" NOT")
	}
	b.WriteString(" IN (")
	for i := range min(e.List.N, maxListText) {
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteString(literalString(e.List.Value(i)))
	}
	if e.List.N > maxListText {
		fmt.Fprintf(b, ", … %d more", e.List.N-maxListText)
	}
	if e.HasNull {
		b.WriteString(", NULL")
	}
	b.WriteString("))")
}

func printCase(b *strings.Builder, e *Case) {
	b.WriteString("CASE")
	for _, w := range e.Whens {
		b.WriteString(" WHEN ")
		printExpr(b, w.Cond)
		b.WriteString(" THEN ")
		printExpr(b, w.Then)
	}
	if e.Else != nil {
		b.WriteString(" ELSE ")
		printExpr(b, e.Else)
	}
	b.WriteString(" END")
}

func printSubquery(b *strings.Builder, e *Subquery) {
	name := [...]string{"", "EXISTS", "ANY", "ALL", "ARRAY"}[e.Kind]
	if e.Arg != nil {
		printExpr(b, e.Arg)
		if e.Op != nil {
			b.WriteString(" " + e.Op.Name + " ")
		}
	}
	b.WriteString(name + "(SubPlan")
	if e.Correlated {
		b.WriteString(" per row")
	}
	b.WriteByte(')')
}

// AggString prints an aggregation.
func AggString(c *AggCall) string {
	var b strings.Builder
	b.WriteString(c.Spec.Name + "(")
	if c.Spec.Distinct {
		b.WriteString("DISTINCT ")
	}
	if c.Merges {
		b.WriteString("PARTIAL ")
	}
	if len(c.Args) == 0 {
		b.WriteByte('*')
	}
	PrintList(&b, c.Args)
	params := c.Params
	if params == nil {
		for _, p := range c.Spec.Params {
			params = append(params, &Const{Value: p})
		}
	}
	if len(params) > 0 && len(c.Args) > 0 {
		b.WriteString(", ")
	}
	PrintList(&b, params)
	if len(c.OrderBy) > 0 {
		b.WriteString(" ORDER BY " + KeysString(c.OrderBy))
	}
	b.WriteByte(')')
	if c.Filter != nil {
		b.WriteString(" FILTER (WHERE ")
		printExpr(&b, c.Filter)
		b.WriteByte(')')
	}
	return b.String()
}

// KeysString formats sort keys as in ORDER BY.
func KeysString(keys []SortKey) string {
	var b strings.Builder
	for i, k := range keys {
		if i > 0 {
			b.WriteString(", ")
		}
		printExpr(&b, k.Expr)
		if k.Desc {
			b.WriteString(" DESC")
		}
		if k.NullsFirst != k.Desc {
			b.WriteString(map[bool]string{true: " NULLS FIRST", false: " NULLS LAST"}[k.NullsFirst])
		}
	}
	return b.String()
}

// WindowString prints a window function for EXPLAIN.
func WindowString(c *WindowCall) string {
	var b strings.Builder
	if c.Agg != nil {
		b.WriteString(AggString(c.Agg))
	} else {
		b.WriteString(c.Func + "(")
		PrintList(&b, c.Args)
		b.WriteByte(')')
	}
	if c.IgnoreNulls {
		b.WriteString(" IGNORE NULLS")
	}
	var parts []string
	if len(c.PartitionBy) > 0 {
		var list strings.Builder
		PrintList(&list, c.PartitionBy)
		parts = append(parts, "PARTITION BY "+list.String())
	}
	if len(c.OrderBy) > 0 {
		parts = append(parts, "ORDER BY "+KeysString(c.OrderBy))
	}
	if !c.Frame.equal(&DefaultFrame) {
		parts = append(parts, c.Frame.String())
	}
	return b.String() + " OVER (" + strings.Join(parts, " ") + ")"
}

var (
	frameModes = map[window.Mode]string{window.Range: "RANGE", window.RowsMode: "ROWS", window.Groups: "GROUPS"}
	frameEnds  = map[window.Bound]string{
		window.UnboundedPreceding: "UNBOUNDED PRECEDING", window.Preceding: "PRECEDING", window.CurrentRow: "CURRENT ROW",
		window.Following: "FOLLOWING", window.UnboundedFollowing: "UNBOUNDED FOLLOWING",
	}
	frameExcludes = map[window.Exclude]string{
		window.ExcludeCurrentRow: " EXCLUDE CURRENT ROW", window.ExcludeGroup: " EXCLUDE GROUP", window.ExcludeTies: " EXCLUDE TIES",
	}
)

// String returns the frame in SQL.
func (f *WindowFrame) String() string {
	end := func(b FrameBound) string {
		if b.Offset == nil {
			return frameEnds[b.Kind]
		}
		return ExprString(b.Offset) + " " + frameEnds[b.Kind]
	}
	return frameModes[f.Mode] + " BETWEEN " + end(f.Start) + " AND " + end(f.End) + frameExcludes[f.Exclude]
}
