package plan

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/window"
)

// maxListText is the number of list values that a printed expression shows.
const maxListText = 20

type printer struct {
	strings.Builder
	exact bool // see ExprSQL
}

// ExprSQL is like ExprString, but for text that is parsed again: it quotes keywords, gives constants their types and
// abbreviates no list. Not every expression has a SQL form, so callers must compare the result of parsing with e.
func ExprSQL(e Expr) string {
	b := printer{exact: true}
	printExpr(&b, e)
	return b.String()
}

// ExprString prints an expression as SQL, in the style of EXPLAIN.
func ExprString(e Expr) string {
	var b printer
	printExpr(&b, e)
	return b.String()
}

func printExpr(b *printer, e Expr) {
	switch e := e.(type) {
	case nil:
		b.WriteString("NULL")
	case *ColRef:
		b.WriteString(b.identifier(e.Name, QuoteName(e.Name, e.Index)))
	case *OuterRef:
		fmt.Fprintf(b, "outer%d.#%d", e.Depth, e.Index)
	case *Const:
		b.WriteString(b.literal(e.Value))
	case *Param:
		fmt.Fprintf(b, "$%d", e.N)
	case *Call:
		printCall(b, e)
	case *Cast:
		printJoined(b, []Expr{e.Arg}, "")
		// The binder adds the cast from json to jsonb. An explicit one would be stricter.
		if !b.exact || e.Arg.Type() != schema.JSON || e.Typ != schema.JSONB {
			b.WriteString("::" + b.typeName(e.Typ))
		}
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
		printList(b, e.Elems)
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

// identifier returns name as the parser needs it, or inExplain.
func (b *printer) identifier(name, inExplain string) string {
	if b.exact && name != "" {
		return pgtype.QuoteIdent(name)
	}
	return inExplain
}

// unlimitedTypeNames avoids the names character and bit, which imply the length 1.
var unlimitedTypeNames = strings.NewReplacer("character varying", "varchar", "character", "bpchar", "bit varying", "varbit", "bit", `"bit"`)

func (b *printer) typeName(t schema.Type) string {
	if b.exact && t.Length == 0 {
		return unlimitedTypeNames.Replace(t.String())
	}
	return t.String()
}

// literal formats a constant as 'text'::type. EXPLAIN omits the quotes and the type of numbers and booleans.
func (b *printer) literal(v column.Value) string {
	if v.Null && b.exact {
		return "NULL::" + b.typeName(v.Type)
	} else if v.Null {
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
	if v.Type == schema.Int32 && v.I >= 0 || !b.exact && (v.Type.IsNumeric() || v.Type == schema.Bool) {
		return text
	}
	return sqlquote.Literal(text) + "::" + b.typeName(v.Type)
}

func printCall(b *printer, e *Call) {
	name := e.Fn.Name
	if printQuantified(b, e) || printSyntax(b, e) {
		return
	}
	if c := name[0]; c == '_' || c >= 'a' && c <= 'z' || len(e.Args) > 2 {
		if !slices.Contains([]string{"coalesce", "greatest", "least"}, name) { // these keywords are the syntax of the call
			name = b.identifier(name, name)
		}
		b.WriteString(name + "(")
		printList(b, e.Args)
		b.WriteByte(')')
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

// printSyntax prints a call that represents special SQL syntax: an array subscript or slice, a ROW constructor
// or a VARIADIC call. It returns false for other calls.
func printSyntax(b *printer, e *Call) bool {
	of, variadic := strings.CutPrefix(e.Fn.Name, VariadicPrefix)
	switch {
	case e.Fn.Name == SubscriptName || e.Fn.Name == SliceName || e.Fn.Name == slicesName:
		printSubscripts(b, e)
	case e.Fn.Name == flatName: // the binder adds this call
		printExpr(b, e.Args[0])
	case e.Typ.ID == schema.TypeRecord && len(e.Args) > 0 && (of == "row" || of == "whole_row"):
		b.WriteString("ROW(")
		printList(b, e.Args[1:])
		b.WriteByte(')')
	case variadic:
		b.WriteString(of + "(")
		last := len(e.Args) - 1
		if printList(b, e.Args[:last]); last > 0 {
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

// printSubscripts prints array[i] or array[a:b][c:d].
func printSubscripts(b *printer, e *Call) {
	_, isColumn := e.Args[0].(*ColRef)
	if inner, ok := e.Args[0].(*Call); isColumn || ok && inner.Fn.Name == SubscriptName && e.Args[0].Type().List {
		printExpr(b, e.Args[0]) // one subscript for each dimension
	} else {
		printJoined(b, e.Args[:1], "")
	}
	for bounds := range slices.Chunk(e.Args[1:], 2) {
		b.WriteByte('[')
		if printExpr(b, bounds[0]); len(bounds) == 2 {
			b.WriteByte(':')
			printExpr(b, bounds[1])
		}
		b.WriteByte(']')
	}
}

// printQuantified prints x op ANY (array) and x op ALL (array).
func printQuantified(b *printer, e *Call) bool {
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
func printAnyElement(b *printer, e *Call, op string) {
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

// ListString prints comma-separated expressions in the format of ExprString.
func ListString(list []Expr) string {
	var b printer
	printList(&b, list)
	return b.String()
}

func printList(b *printer, list []Expr) {
	for i, e := range list {
		if i > 0 {
			b.WriteString(", ")
		}
		printExpr(b, e)
	}
}

func printJoined(b *printer, list []Expr, sep string) {
	b.WriteByte('(')
	for i, e := range list {
		if i > 0 {
			b.WriteString(sep)
		}
		printExpr(b, e)
	}
	b.WriteByte(')')
}

func printIn(b *printer, e *In) {
	b.WriteByte('(')
	printExpr(b, e.Arg)
	if e.Negated {
		b.WriteString(" NOT")
	}
	b.WriteString(" IN (")
	shown := e.List.N
	if !b.exact {
		shown = min(shown, maxListText)
	}
	for i := range shown {
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteString(b.literal(e.List.Value(i)))
	}
	if e.List.N > shown {
		fmt.Fprintf(b, ", … %d more", e.List.N-shown)
	}
	if e.HasNull && shown > 0 {
		b.WriteString(", NULL")
	} else if e.HasNull {
		b.WriteString("NULL")
	}
	b.WriteString("))")
}

func printCase(b *printer, e *Case) {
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

func printSubquery(b *printer, e *Subquery) {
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
	var b printer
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
	printList(&b, c.Args)
	params := c.Params
	if params == nil {
		for _, p := range c.Spec.Params {
			params = append(params, &Const{Value: p})
		}
	}
	if len(params) > 0 && len(c.Args) > 0 {
		b.WriteString(", ")
	}
	printList(&b, params)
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
	var b printer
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
	var b printer
	if c.Agg != nil {
		b.WriteString(AggString(c.Agg))
	} else {
		b.WriteString(c.Func + "(")
		printList(&b, c.Args)
		b.WriteByte(')')
	}
	if c.IgnoreNulls {
		b.WriteString(" IGNORE NULLS")
	}
	var parts []string
	if len(c.PartitionBy) > 0 {
		parts = append(parts, "PARTITION BY "+ListString(c.PartitionBy))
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
