package grant

import (
	"context"
	"encoding/json"
	"maps"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/access"
)

// AlterSettings executes ALTER ROLE … SET and ALTER DATABASE … SET, which store defaults for
// new sessions.
func AlterSettings(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	tag, def, change := "ALTER ROLE", catalog.Definition{}, (*pg.VariableSetStmt)(nil)
	if a := p.Parsed.Node.GetAlterRoleSetStmt(); a != nil {
		def.Role, def.Database, change = a.Role.GetRolename(), a.Database, a.Setstmt
		switch a.Role.GetRoletype() {
		case pg.RoleSpecType_ROLESPEC_CURRENT_USER, pg.RoleSpecType_ROLESPEC_CURRENT_ROLE, pg.RoleSpecType_ROLESPEC_SESSION_USER:
			def.Role = env.Authz.Identity().User
		}
		if _, ok := env.Catalog().LookupRole(def.Role); def.Role != "" && !ok {
			return tag, sqlerr.New(sqlerr.UndefinedObject, "role %q does not exist", def.Role)
		}
	} else {
		a := p.Parsed.Node.GetAlterDatabaseSetStmt()
		tag, def.Database, change = "ALTER DATABASE", a.Dbname, a.Setstmt
	}
	if name, ok := strings.CutPrefix(strings.ToLower(change.Name), attributePrefix); ok && def.Role != "" && def.Database == "" {
		return tag, setAttribute(ctx, env, ex, def.Role, name, change)
	}
	if err := env.Authz.Require(access.Administer); err != nil {
		return tag, err
	}
	if def.Database != "" && def.Database != env.Authz.Database {
		return tag, sqlerr.New(sqlerr.InvalidCatalogName, "database %q does not exist", def.Database)
	}
	name := def.Role + "@" + def.Database
	old := env.Catalog().ObjectNamed(catalog.KindSettings, name)
	if old != nil {
		if err := json.Unmarshal(old.Definition, &def); err != nil {
			return tag, err
		}
	}
	def.Settings = maps.Clone(def.Settings)
	if def.Settings == nil {
		def.Settings = map[string]string{}
	}
	if err := changeSettings(env, def.Settings, change); err != nil {
		return tag, err
	}
	if len(def.Settings) == 0 {
		if old == nil {
			return tag, nil
		}
		return tag, object.Apply(ctx, env, ex, sqlerr.SerializationFailure, ddl.DropObject(old))
	}
	next := &pb.SQLObject{Id: old.GetId(), Version: old.GetVersion(), Kind: catalog.KindSettings, Name: name, Owner: env.Authz.User}
	return tag, object.Put(ctx, env, ex, next, def, sqlerr.SerializationFailure)
}

// changeSettings validates a SET or RESET and applies it to list.
func changeSettings(env *stmt.Env, list map[string]string, v *pg.VariableSetStmt) error {
	name := settings.CanonicalName(v.Name)
	switch v.Kind {
	case pg.VariableSetKind_VAR_RESET_ALL:
		clear(list)
		return nil
	case pg.VariableSetKind_VAR_RESET, pg.VariableSetKind_VAR_SET_DEFAULT:
		delete(list, name)
		return nil
	case pg.VariableSetKind_VAR_SET_CURRENT:
		value, ok := env.Settings.Get(v.Name)
		if !ok {
			return settings.UnknownError(v.Name)
		}
		list[name] = value
		return nil
	case pg.VariableSetKind_VAR_SET_VALUE:
		value, err := settings.JoinArguments(v.Args)
		if err == nil {
			err = settings.New().Set(v.Name, value, "session")
		}
		list[name] = value
		return err
	}
	return sqlerr.Unsupported("SET " + v.Name + " for a role or database")
}
