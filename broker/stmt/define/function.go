package define

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/query/window"
)

// createFunction executes CREATE FUNCTION … LANGUAGE sql.
func createFunction(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "CREATE FUNCTION"
	c := p.Parsed.Node.GetCreateFunctionStmt()
	if c.IsProcedure {
		return tag, sqlerr.Unsupported("CREATE PROCEDURE")
	}
	def, err := functionDefinition(c)
	if err != nil {
		return tag, err
	}
	name := syntax.RangeVarOf(syntax.StringValues(c.Funcname))
	if isBuiltin(name.Relname) {
		return tag, sqlerr.New(ddl.DuplicateFunction, "cannot create function %q because a built-in function has the same name", name.Relname)
	}
	at, err := object.ResolveNewName(env, name.Schemaname, name.Relname, -1)
	if err != nil {
		return tag, err
	}
	at.Raw = object.Signature(at.Raw, def.Args)
	parsed, err := readSelect(env, def.SQL)
	if err != nil {
		return tag, err
	}
	rec := object.NewRecorder(env)
	parse := func(text string) (*sql.Statement, error) {
		if text == def.SQL { // parsing the body again would charge it again
			return parsed, nil
		}
		return readSelect(env, text)
	}
	f := catalog.FunctionOf(at.Base, def, parse, rec)
	if err := validateFunction(ctx, env, f); err != nil {
		return tag, err
	}
	if err := cmp.Or(rec.CheckPermanent(), parsed.CheckQualifiers("", "")); err != nil {
		return tag, err
	}
	for i := range def.Args {
		if def.Args[i].Default, err = rewriteDefaultLiterals(ctx, env, def.Args[i].Default, f.Args[i].Type); err != nil {
			return tag, err
		}
	}
	def.Refs = rec.Refs
	old := env.Catalog().ObjectNamed(catalog.KindFunction, at.Raw)
	if old != nil && !c.Replace {
		return tag, sqlerr.New(ddl.DuplicateFunction, "function %q already exists with same argument types", at.Base)
	}
	if old != nil && closesCycle(env, old.Id, object.Uses(rec.Refs)) {
		return tag, sqlerr.Unsupported("a recursive function").WithDetail("A function depends on every overload of the functions that it calls.")
	}
	if old != nil {
		if err := checkSameResult(old, def); err != nil {
			return tag, err
		}
	}
	if err := checkEndpoint(env, at, def, old.GetId()); err != nil {
		return tag, err
	}
	next := &pb.SQLObject{
		Id:      old.GetId(),
		Version: old.GetVersion(),
		Kind:    catalog.KindFunction,
		Name:    at.Raw,
		Uses:    object.Uses(rec.Refs),
		Owner:   env.Authz.User,

		CreatedMicros: old.GetCreatedMicros(), // UNDROP TABLE compares it
	}
	return tag, preserveCalls(ctx, env, findCallers(env, at.Base), func() error {
		return object.Put(ctx, env, ex, next, def, ddl.DuplicateFunction)
	})
}

// isBuiltin reports whether a built-in function has the name, which no user-defined function can then have.
func isBuiltin(name string) bool {
	name = strings.ToLower(name)
	return builtins.Exists(name, fn.Postgres) || agg.Exists(name) || window.Exists(name)
}

// rewriteDefaultLiterals returns text, the default of a parameter of type t, with literals that mean the same in every session.
// Those of the body are left alone, because PostgreSQL also parses a body for each caller.
func rewriteDefaultLiterals(ctx context.Context, env *stmt.Env, text string, t schema.Type) (string, error) {
	if !constraint.MayHaveLiterals(text) {
		return text, nil
	}
	var b sql.Builder
	value, err := b.Expression(text)
	if err != nil {
		return "", err
	}
	q := sql.Select{Columns: []*pg.Node{syntax.CastNode(value, t)}}
	literals := constraint.NewLiteralRewriter(env)
	opt := plan.Options{Catalog: object.NewRecorder(env), Literals: literals.Observe, DefinitionOnly: true}
	if _, err := env.Compile(ctx, b.Statement(q.Node()), opt); err != nil {
		return "", err
	}
	e, err := plan.ParseStoredExpression(text, false) // assigns the same locations as the builder
	if err != nil {
		return "", err
	}
	return e.Apply(literals.Edits()), nil
}

// checkSameResult rejects a replacement with another result type, which would change or break the
// views that call the function.
func checkSameResult(old *pb.SQLObject, def *catalog.Definition) error {
	var before catalog.Definition
	if err := json.Unmarshal(old.Definition, &before); err != nil {
		return err
	}
	// As in PostgreSQL, the name of a single column is not part of the type.
	sameColumn := func(a, b catalog.Column) bool {
		return a.Type == b.Type && (a.Name == b.Name || len(def.Columns) == 1)
	}
	if before.Set != def.Set || before.Returns != def.Returns || !slices.EqualFunc(before.Columns, def.Columns, sameColumn) {
		return sqlerr.New(ddl.InvalidFunction, "cannot change return type of existing function").WithHint("Use DROP FUNCTION first.")
	}
	return nil
}

func functionDefinition(c *pg.CreateFunctionStmt) (*catalog.Definition, error) {
	def := &catalog.Definition{}
	if err := functionOptions(c, def); err != nil {
		return nil, err
	}
	const maxParameters = 2000 // more than the 100 arguments and 1,600 columns that PostgreSQL allows
	if len(c.Parameters) > maxParameters {
		return nil, sqlerr.New("54023", "functions cannot have more than %d arguments and result columns", maxParameters)
	}
	for _, n := range c.Parameters {
		a := n.GetFunctionParameter()
		if a.ArgType.Setof {
			return nil, sqlerr.New(ddl.InvalidFunction, "functions cannot accept set arguments").At(int(a.Location))
		}
		typ, err := object.SignatureType(a.ArgType)
		if err != nil {
			return nil, err
		}
		col := catalog.Column{Name: a.Name, Type: typ.String()}
		switch a.Mode {
		case pg.FunctionParameterMode_FUNC_PARAM_IN, pg.FunctionParameterMode_FUNC_PARAM_DEFAULT:
			if a.Name != "" && slices.ContainsFunc(def.Args, func(c catalog.Column) bool { return c.Name == a.Name }) {
				return nil, sqlerr.New(ddl.InvalidFunction, "parameter name %q used more than once", a.Name).At(int(a.Location))
			}
			if a.Defexpr == nil && len(def.Args) > 0 && def.Args[len(def.Args)-1].Default != "" {
				return nil, sqlerr.New(ddl.InvalidFunction, "input parameters after one with a default value must also have defaults").At(int(a.Location))
			}
			if a.Defexpr != nil {
				if col.Default, err = ddl.ExpressionText(a.Defexpr); err != nil {
					return nil, err
				}
			}
			def.Args = append(def.Args, col)
		case pg.FunctionParameterMode_FUNC_PARAM_TABLE:
			def.Columns, def.Set = append(def.Columns, col), true
		default:
			return nil, sqlerr.Unsupported("an OUT, INOUT or VARIADIC parameter").At(int(a.Location)).
				WithHint("Use RETURNS TABLE (…) to return multiple columns.")
		}
	}
	if c.ReturnType != nil && len(def.Columns) == 0 {
		def.Set = c.ReturnType.Setof
		typ, err := object.SignatureType(c.ReturnType)
		if err != nil {
			return nil, err
		}
		def.Returns = typ.String()
	}
	if def.Returns == "" && len(def.Columns) == 0 {
		return nil, sqlerr.New(ddl.InvalidFunction, "function result type must be specified")
	}
	return def, nil
}

// functionOptions parses the options and the body of CREATE FUNCTION. Declared volatility is
// ignored, because the body is inlined: a function is volatile if its body calls a volatile function.
func functionOptions(c *pg.CreateFunctionStmt, def *catalog.Definition) error {
	language := ""
	for _, n := range c.Options {
		d := n.GetDefElem()
		switch d.Defname {
		case "language":
			language = strings.ToLower(d.Arg.GetString_().GetSval())
		case "as":
			def.SQL = strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(d.Arg.GetList().GetItems()[0].GetString_().GetSval()), ";"))
		case "strict":
			if d.Arg.GetBoolean().GetBoolval() {
				return sqlerr.Unsupported("STRICT").WithHint("Use CASE WHEN x IS NOT NULL THEN … END in the function body instead.")
			}
		case "security":
			if d.Arg.GetBoolean().GetBoolval() {
				return sqlerr.Unsupported("SECURITY DEFINER").WithHint("Use a view to read data with the privileges of its owner.")
			}
		case "set":
			if err := endpointOption(d.Arg.GetVariableSetStmt(), def); err != nil {
				return err
			}
		case "leakproof", "volatility", "parallel", "cost", "rows":
		default:
			return sqlerr.Unsupported("function option " + strings.ToUpper(d.Defname))
		}
	}
	switch {
	case language != "sql" && (language != "" || c.SqlBody == nil):
		return sqlerr.Unsupported("function language " + language).WithHint("Use LANGUAGE sql.")
	case c.SqlBody != nil:
		return sqlerr.Unsupported("a function body that is not a string constant").WithHint("Write the body as AS $$ SELECT … $$.")
	}
	return nil
}

// validateFunction checks the body of a function by planning calls to it: one with all arguments
// and, if there are default arguments, one with only the required ones.
func validateFunction(ctx context.Context, env *stmt.Env, f *plan.Function) error {
	needed := slices.IndexFunc(f.Args, func(a plan.FunctionArg) bool { return a.Default != nil })
	if needed >= 0 {
		if err := planCall(ctx, env, f, needed, f.Set); err != nil {
			return err
		}
	}
	// Only a call in FROM checks the number of result columns.
	if err := planCall(ctx, env, f, len(f.Args), true); f.Set || sqlerr.Code(err) == ddl.InvalidFunction {
		return err
	}
	return planCall(ctx, env, f, len(f.Args), false)
}

// planCall plans a call of f that passes typed NULLs for the first n arguments.
func planCall(ctx context.Context, env *stmt.Env, f *plan.Function, n int, inFrom bool) error {
	args := make([]*pg.Node, n)
	for i, a := range f.Args[:n] {
		args[i] = syntax.CastNode(sql.Null(), a.Type)
	}
	call := sql.CallNamed([]string{f.Name}, args...)
	q := sql.Select{Columns: []*pg.Node{call}}
	if inFrom {
		q = sql.Select{Columns: []*pg.Node{sql.Star()}, From: sql.FromCall(call)}
	}
	_, err := env.AnalyzeQuery(ctx, new(sql.Builder).Statement(q.Node()), &oneFunction{env.Catalog().In(nil), f})
	return err
}

// oneFunction is a catalog with a single user-defined function.
type oneFunction struct {
	plan.Catalog
	f *plan.Function
}

// Functions implements plan.Catalog.
func (f *oneFunction) Functions(string, string) []*plan.Function { return []*plan.Function{f.f} }
