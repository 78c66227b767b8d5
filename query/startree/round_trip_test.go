package startree_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/query/startree"
)

// literals has constants of each type whose text is easily misread.
var literals = map[string][]string{
	"bool": {"t", "f"}, "int2": {"1", "-32768"}, "int4": {"2", "-2147483648"}, "int8": {"-3", "-9223372036854775808"},
	"float4": {"0.1", "NaN", "-0"}, "float8": {"2", "1e300", "-Infinity", "0.30000000000000004"}, "numeric": {"2", "-1.50", "NaN", "1e40"},
	"numeric(9,2)": {"1"}, "text": {"year", `it's \ "x"`, "UTC", "NULL", ""}, "varchar(5)": {"ab"}, "char(4)": {"ab"}, "bytea": {`\x00ff`},
	"date": {"2026-01-02", "0044-03-15 BC"}, "timestamp": {"2026-01-02 03:04:05.678", "infinity"}, "timestamptz": {"2026-01-02 03:04+05"},
	"time": {"03:04"}, "interval": {"5 min", "-1 mon +2 days"}, "json": {`{"a":  1}`}, "jsonb": {`{"a": [1.0]}`, "null"},
	"uuid": {"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"}, "inet": {"10.0.0.1/8"}, "int4[]": {"{1,NULL}", "{}"}, "text[]": {`{a,"b c"}`},
	"int4[][]": {"{{1,2},{3,4}}"},
}

// syntaxForms are the expressions that are not plain calls. Each @ is an operand of the same type, and each # an integer.
var syntaxForms = []string{
	"@ IS NULL", "@ IS NOT NULL", "@ IS DISTINCT FROM @", "@ IS NOT DISTINCT FROM @", "@ IS TRUE", "@ IS NOT FALSE", "@ IS UNKNOWN",
	"NOT @", "@ AND @", "@ OR @ AND @", "@ BETWEEN @ AND @", "@ NOT BETWEEN SYMMETRIC @ AND @", "@ IN (@, @)", "@ NOT IN (@, @, NULL)",
	"@ IN (1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22)", "@ = ANY (ARRAY[@, @])", "# < ALL (@)", "# = ANY (@)",
	"CASE WHEN # > 1 THEN @ END", "CASE @ WHEN @ THEN @ ELSE @ END", "coalesce(@, @)", "nullif(@, @)", "greatest(@, @)", "least(@, @)",
	"@[#]", "@[#][#]", "@[#:#]", "@[:#]", "@[#:#][#:#]", "(@[#:#])[#]", "@['a']", "ARRAY[@, @]", "(ARRAY[@, @])[#]", "ROW(@, @) < ROW(@, @)",
	"ROW(@, #) IS NULL", "- @", "- @ ^ @", "@ - (@ - @)", "@ * (@ + #)", "@ / #", "@ || @", "extract(year FROM @)", "extract(epoch FROM @)",
	"@ AT TIME ZONE 'Asia/Tokyo'", "position(@ IN @)", "substring(@ FROM # FOR #)", "trim(LEADING @ FROM @)", "overlay(@ PLACING @ FROM #)",
	"@ LIKE @", "@ NOT ILIKE @ ESCAPE '!'", "@ SIMILAR TO @", "(@, @) OVERLAPS (@, @)", "@ IS NORMALIZED", `@ COLLATE "C"`,
	"jsonb_extract_path('{}', VARIADIC @)", "make_interval(days => #)",
}

type expressionGenerator struct {
	*rand.Rand
	table *schema.Table
	types []string
}

func newExpressionGenerator() *expressionGenerator {
	g := &expressionGenerator{Rand: rand.New(rand.NewPCG(1, 2)), table: &schema.Table{ID: 1, Name: "t", Config: &schema.TableConfig{}, Schema: &schema.Schema{Name: "t"}}}
	for name := range literals {
		g.types = append(g.types, name)
	}
	slices.Sort(g.types)
	awkward := []string{"user", "select", "a.b", "Up", `q"`, "true", "current_date", "left", "int", "1"}
	for i, name := range g.types {
		f := schema.Field{ID: uint32(i + 1), Name: fmt.Sprint("c", i), Type: columnType(name)}
		if i%2 == 0 && i/2 < len(awkward) {
			f.Name = awkward[i/2]
		}
		g.table.Schema.Fields = append(g.table.Schema.Fields, f)
	}
	return g
}

func columnType(name string) schema.Type {
	switch name {
	case "int4[][]":
		return schema.NestedOf(schema.Int32.AsList().AsList())
	case "numeric(9,2)":
		return schema.Type{ID: schema.TypeNumeric, Precision: 9, Scale: 2}
	case "varchar(5)":
		return schema.Type{ID: schema.TypeVarchar, Length: 5}
	case "char(4)":
		return schema.Type{ID: schema.TypeChar, Length: 4}
	}
	return pgtype.MustType(name)
}

// operand returns a column, a constant or a CASE of the type g.types[at].
func (g *expressionGenerator) operand(at int) string {
	name := g.types[at]
	switch n := g.IntN(12); {
	case n < 6:
		return sqlquote.Ident(g.table.Schema.Fields[at].Name)
	case n == 6:
		return "(NULL::" + name + ")"
	case n == 7:
		return "(" + g.fill("CASE WHEN # > 0 THEN @ ELSE @ END", at) + ")"
	}
	return "(" + sqlquote.Literal(literals[name][g.IntN(len(literals[name]))]) + "::" + name + ")"
}

var placeholder = regexp.MustCompile("[@#]")

func (g *expressionGenerator) fill(form string, at int) string {
	return placeholder.ReplaceAllStringFunc(form, func(p string) string {
		if p == "#" {
			return g.operand(slices.Index(g.types, "int4"))
		}
		return g.operand(at)
	})
}

// call returns a call of f. An argument has a random type if there is no column of its own.
func (g *expressionGenerator) call(name string, f *fn.Func) string {
	var args []string
	other := g.IntN(len(g.types))
	for _, t := range f.Args {
		at := slices.IndexFunc(g.table.Schema.Fields, func(c schema.Field) bool { return c.Type == t })
		if at < 0 {
			at = other
		}
		args = append(args, g.operand(at))
	}
	if name[0] == '_' || name[0] >= 'a' && name[0] <= 'z' {
		return sqlquote.Ident(name) + "(" + strings.Join(args, ", ") + ")"
	}
	return strings.Join(slices.Insert(args, max(len(args)-1, 0), name), " ")
}

// expressions returns every syntax form for every type, every cast and a call of every overload. Many are invalid.
func (g *expressionGenerator) expressions() (out []string) {
	for at := range g.types {
		for _, form := range syntaxForms {
			out = append(out, g.fill(form, at))
		}
		for _, to := range g.types {
			out = append(out, g.operand(at)+"::"+to)
		}
	}
	for _, name := range builtins.Names() {
		for _, f := range builtins.Overloads(name) {
			out = append(out, g.call(name, f))
		}
	}
	return out
}

// withoutSQL matches the expressions whose SQL binds differently: the jsonb equality of NULLIF and of a simple CASE,
// functions that are called by a quoted keyword, and a constant || that is folded only at execution.
var withoutSQL = regexp.MustCompile(`CASE WHEN .* = .*::jsonb?\b|CASE WHEN .*("left"|c13)\)? = |^COUNT\((coalesce\(|"!?~~"\(|\('.* \|\| ')`)

// A tree's config stores expressions as SQL. Rollup fails unless that SQL compiles to the view's own expression, so
// it must either succeed or name what a star-tree cannot store.
func TestStoredExpressionsCompileBack(t *testing.T) {
	g, ctx := newExpressionGenerator(), &fn.Context{Context: t.Context()}
	stored := 0
	for range testutil.Scale(1, 10) {
		for _, e := range g.expressions() {
			stmts, err := sql.Parse("SELECT count("+e+") FROM t", false)
			if err != nil {
				continue
			}
			q, err := compiler.Prepare(ctx, &stmts[0], plan.Options{Catalog: plan.OneTable{Table: g.table}})
			if err != nil || plan.OnlyLeaf(q.Root) == nil || !plan.OnlyLeaf(q.Root).Aggregate {
				continue
			}
			switch _, _, err := startree.Rollup(ctx, q.Root); {
			case err == nil:
				stored++
			case strings.Contains(err.Error(), "supports only columns, constants, and immutable"):
			case strings.Contains(err.Error(), "cannot store this form") && withoutSQL.MatchString(err.Error()):
			default:
				t.Errorf("%s: %v", e, err)
			}
		}
	}
	if stored < 1000 {
		t.Errorf("only %d expressions were stored", stored)
	}
}
