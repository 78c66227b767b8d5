// Package object provides the steps that all DDL statements share: resolving the names of catalog
// objects, recording their dependencies, and submitting commands. Packages define, grant and
// history build on it.
package object

import (
	"context"
	"strings"
	"sync"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
)

// FieldFinder returns a function that finds a column of t by a name that the parser has case-folded.
func FieldFinder(t *schema.Table) func(name string) (*schema.Field, error) {
	find := t.Schema.Finder()
	return func(name string) (*schema.Field, error) {
		if i := find(name, name != strings.ToLower(name)); i >= 0 {
			return &t.Schema.Fields[i], nil
		}
		return nil, sqlerr.New(sqlerr.UndefinedColumn, "column %q of relation %q does not exist", name, catalog.BaseName(t.Name))
	}
}

// Name is the resolved name of an object that is about to be created.
type Name struct {
	Raw    string // Schema and Base combined, as stored in the cluster state; see schema.JoinSchema
	Base   string
	Schema string
}

// ResolveNewName chooses the schema of a new object and validates its name.
func ResolveNewName(env *stmt.Env, schemaName, name string, loc int) (Name, error) {
	if schemaName == "" {
		schemaName = schema.PublicSchema
		for _, p := range env.Settings.SearchPath() {
			if p == catalog.TempSchema {
				return Name{}, sqlerr.Unsupported("creating an object while pg_temp is first in search_path").At(loc).
					WithHint("Write TEMPORARY, or name the schema.")
			}
			if _, ok := env.Catalog().LookupRegnamespace(sqlquote.Ident(p)); ok && p != "pg_catalog" {
				schemaName = p
				break
			}
		}
	}
	switch _, known := env.Catalog().LookupRegnamespace(sqlquote.Ident(schemaName)); {
	case schemaName == "pg_temp":
		return Name{}, sqlerr.Unsupported("creating this kind of object in schema pg_temp").At(loc)
	case !known:
		return Name{}, sqlerr.New(sqlerr.InvalidSchemaName, "schema %q does not exist", schemaName).At(loc)
	case catalog.IsSystemSchema(schemaName) && !env.Internal:
		return Name{}, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to create %q", schemaName+"."+name).At(loc).
			WithDetail("System catalog modifications are currently disallowed.")
	}
	nm := Name{Raw: schema.JoinSchema(schemaName, name), Base: name, Schema: schemaName}
	if err := CheckName(nm.Raw, name); err != nil {
		return nm, err.At(loc)
	}
	return nm, nil
}

// Signature returns the stored name of a function, which includes its argument types to distinguish
// overloads.
func Signature(raw string, args []catalog.Column) string {
	types := make([]string, len(args))
	for i, a := range args {
		types[i] = a.Type
	}
	return raw + "(" + strings.Join(types, ",") + ")"
}

// SignatureType resolves the type of a function's parameter or result. As in PostgreSQL, modifiers are
// discarded, so a call never truncates or rounds a value to fit varchar(3) or numeric(4,1).
func SignatureType(name *pg.TypeName) (schema.Type, error) {
	return typecheck.TypeOf(&pg.TypeName{Names: name.Names, ArrayBounds: name.ArrayBounds, PctType: name.PctType, Location: name.Location}, fn.Postgres)
}

// FindFunction resolves a user-defined function by name and optional argument types.
func FindFunction(env *stmt.Env, f *pg.ObjectWithArgs) (*pb.SQLObject, error) {
	name := syntax.RangeVarOf(syntax.StringValues(f.Objname))
	signature := sync.OnceValues(func() (string, error) { // an unknown type is an error only if the name exists
		var args []catalog.Column
		for _, a := range f.Objargs {
			t, err := SignatureType(a.GetTypeName())
			if err != nil {
				return "", err
			}
			args = append(args, catalog.Column{Type: t.String()})
		}
		return Signature("", args), nil
	})
	var found []*pb.SQLObject
	for _, o := range env.Catalog().Objects() {
		space, local := schema.SplitSchema(o.Name)
		if space == "" {
			space = schema.PublicSchema
		}
		local, args, _ := strings.Cut(local, "(")
		if o.Kind != catalog.KindFunction || !strings.EqualFold(local, name.Relname) || name.Schemaname != "" && name.Schemaname != space {
			continue
		}
		want, err := signature()
		if err != nil {
			return nil, err
		}
		if f.ArgsUnspecified || want == "("+args {
			found = append(found, o)
		}
	}
	switch len(found) {
	case 0:
		return nil, sqlerr.New(sqlerr.UndefinedFunction, "function %s does not exist", name.Relname)
	case 1:
		return found[0], nil
	}
	return nil, sqlerr.New(sqlerr.AmbiguousFunction, "function name %q is not unique", name.Relname).
		WithHint("Specify the argument list to select the function unambiguously.")
}

// FindRelation resolves a relation, or returns nil if it does not exist. It rejects system
// catalogs.
func FindRelation(ctx context.Context, env *stmt.Env, r *pg.RangeVar) (*catalog.ResolvedRelation, error) {
	rel, err := env.Catalog().Find(ctx, env.Settings.SearchPath(), r.Schemaname, r.Relname)
	if err != nil {
		return nil, err
	}
	if rel != nil && rel.System {
		return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: %q is a system catalog", r.Relname).At(int(r.Location))
	}
	return rel, nil
}

// RequireRelation is like FindRelation, but fails if the relation does not exist.
func RequireRelation(ctx context.Context, env *stmt.Env, r *pg.RangeVar) (*catalog.ResolvedRelation, error) {
	rel, err := FindRelation(ctx, env, r)
	if rel == nil && err == nil {
		e := sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", r.Relname).At(int(r.Location))
		if near, ok := sqlerr.Nearest(r.Relname, env.Catalog().RelationNames()); ok {
			e = e.WithHint("Did you mean %q?", near)
		}
		err = e
	}
	return rel, err
}

// FindOrSkip is like RequireRelation. With missingOK (IF EXISTS), a missing relation yields a
// notice and nil.
func FindOrSkip(ctx context.Context, env *stmt.Env, ex *stmt.Execution, rel *pg.RangeVar, missingOK bool) (*catalog.ResolvedRelation, error) {
	if !missingOK {
		return RequireRelation(ctx, env, rel)
	}
	resolved, err := FindRelation(ctx, env, rel)
	if resolved == nil && err == nil {
		ex.NoticeSkipped("relation", rel.Relname, false)
	}
	return resolved, err
}

// ResolveUnusedName resolves the name of a new relation, and fails if a relation or an index has it.
// With ifNot (IF NOT EXISTS), it instead adds a notice and returns taken = true.
func ResolveUnusedName(ctx context.Context, env *stmt.Env, ex *stmt.Execution, v *pg.RangeVar, ifNot bool) (at Name, taken bool, err error) {
	if at, err = ResolveNewName(env, v.Schemaname, v.Relname, int(v.Location)); err != nil {
		return at, false, err
	}
	rel, err := env.Catalog().Find(ctx, nil, at.Schema, at.Base)
	switch {
	case err != nil || rel == nil && env.Catalog().TableOfIndex(at.Schema, at.Base) == 0:
		return at, false, err
	case ifNot:
		ex.NoticeSkipped("relation", at.Base, true)
		return at, true, nil
	}
	return at, false, ddl.DuplicateRelationError(at.Base).At(int(v.Location))
}

// CheckName rejects a new name for an object. raw is the name together with its schema.
func CheckName(raw, name string) *sqlerr.Error {
	if err := schema.CheckTableName(raw); err != nil {
		return sqlerr.New(ddl.InvalidTableName, "invalid name %q: %v", name, err)
	}
	if strings.Contains(name, ".") {
		return sqlerr.New(ddl.InvalidTableName, "invalid name %q: a name cannot contain a period", name)
	}
	return nil
}
