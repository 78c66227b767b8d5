package define

import (
	"context"
	"strings"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/grant"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// createSchema executes CREATE SCHEMA.
func createSchema(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "CREATE SCHEMA"
	c := p.Parsed.Node.GetCreateSchemaStmt()
	name := c.Schemaname
	if name == "" {
		name = c.Authrole.GetRolename()
	}
	if len(c.SchemaElts) > 0 {
		return tag, sqlerr.Unsupported("CREATE SCHEMA with schema elements")
	}
	if _, known := env.Catalog().LookupRegnamespace(sqlquote.Ident(name)); known {
		if c.IfNotExists {
			ex.Notice("NOTICE", ddl.DuplicateSchema, `schema "`+name+`" already exists, skipping`)
			return tag, nil
		}
		return tag, sqlerr.New(ddl.DuplicateSchema, "schema %q already exists", name)
	}
	if err := schema.CheckTableName(name); err != nil || catalog.IsSystemSchema(name) || strings.Contains(name, ".") {
		return tag, sqlerr.New("42939", "unacceptable schema name %q", name)
	}
	create := func() error {
		return object.Create(ctx, env, ex, catalog.KindSchema, object.Name{Raw: name}, catalog.Definition{}, nil, ddl.DuplicateSchema)
	}
	if c.Authrole == nil {
		return tag, create()
	}
	return tag, env.Txn.Atomically(ctx, func() error {
		if err := create(); err != nil {
			return err
		}
		return grant.ChangeOwner(ctx, env, ex, env.Authz.Privileges().Model().Schema(name), c.Authrole)
	})
}
