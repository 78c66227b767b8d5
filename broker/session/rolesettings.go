package session

import (
	"context"
	"encoding/json"
	"maps"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// alterSettings carries out ALTER ROLE … SET and ALTER DATABASE … SET: what sessions of a user, or
// all of a database, begin with.
func alterSettings(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error) {
	tag, def, change := "ALTER ROLE", catalog.Definition{}, (*pg.VariableSetStmt)(nil)
	if a := p.Parsed.Node.GetAlterRoleSetStmt(); a != nil {
		def.Role, def.Database, change = a.Role.GetRolename(), a.Database, a.Setstmt
		switch a.Role.GetRoletype() {
		case pg.RoleSpecType_ROLESPEC_CURRENT_USER, pg.RoleSpecType_ROLESPEC_CURRENT_ROLE, pg.RoleSpecType_ROLESPEC_SESSION_USER:
			def.Role = env.authz.identity().user
		}
		if _, ok := env.catalog().LookupRole(def.Role); def.Role != "" && !ok {
			return tag, sqlerr.New(sqlerr.UndefinedObject, "role %q does not exist", def.Role)
		}
	} else {
		a := p.Parsed.Node.GetAlterDatabaseSetStmt()
		tag, def.Database, change = "ALTER DATABASE", a.Dbname, a.Setstmt
	}
	if name, ok := strings.CutPrefix(strings.ToLower(change.Name), attributePrefix); ok && def.Role != "" && def.Database == "" {
		return tag, setAttribute(ctx, env, r, def.Role, name, change)
	}
	if err := env.authz.require(access.Administer); err != nil {
		return tag, err
	}
	if def.Database != "" && def.Database != env.authz.Database {
		return tag, sqlerr.New(sqlerr.InvalidCatalogName, "database %q does not exist", def.Database)
	}
	name := def.Role + "@" + def.Database
	old := env.catalog().ObjectNamed(catalog.KindSettings, name)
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
		return tag, applyCommands(ctx, env, r, sqlerr.SerializationFailure, dropObject(old))
	}
	next := &pb.SQLObject{Id: old.GetId(), Version: old.GetVersion(), Kind: catalog.KindSettings, Name: name, Owner: env.authz.User}
	return tag, replaceObject(ctx, env, r, next, def, sqlerr.SerializationFailure)
}

// changeSettings applies SET or RESET to a list of settings, after it tried whether a session
// would take the value.
func changeSettings(env *Env, list map[string]string, v *pg.VariableSetStmt) error {
	name := canonicalName(v.Name)
	switch v.Kind {
	case pg.VariableSetKind_VAR_RESET_ALL:
		clear(list)
		return nil
	case pg.VariableSetKind_VAR_RESET, pg.VariableSetKind_VAR_SET_DEFAULT:
		delete(list, name)
		return nil
	case pg.VariableSetKind_VAR_SET_CURRENT:
		value, ok := env.settings.get(v.Name)
		if !ok {
			return unknownError(v.Name)
		}
		list[name] = value
		return nil
	case pg.VariableSetKind_VAR_SET_VALUE:
		value, err := joinArguments(v.Args)
		if err == nil {
			err = env.settings.clone().set(v.Name, value, "session")
		}
		list[name] = value
		return err
	}
	return sqlerr.Unsupported("SET " + v.Name + " for a role or database")
}

// applyStored takes over what the database, then the user, has settings for. One that is no
// longer known must not keep anybody out.
func (s *Session) applyStored() {
	if s.eng.cfg.Catalog == nil { // statements without tables, in tests
		return
	}
	for _, list := range s.eng.cfg.Catalog.SettingsOf(s.opt.User) {
		for name, value := range list {
			if err := s.settings.set(name, value, "user"); err != nil {
				s.eng.cfg.Logger.Warn("could not apply stored setting", "user", s.opt.User, "setting", strings.ToLower(name), "err", err)
			}
		}
	}
}
