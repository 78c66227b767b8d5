package session

import (
	"cmp"
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Whatever a statement defines becomes commands. Who may is decided by these, so that no statement, and no
// cascade of one, can be forgotten.

// authorize refuses commands that the session may not give, and notes in those that make something whose it will be.
func (az *Checker) authorize(cmds []*pb.Command) error {
	rights := az.rights()
	if rights.Can(access.Administer) {
		return nil
	}
	if err := az.checkNotReadOnly(); err != nil {
		return err
	}
	for _, cmd := range cmds {
		var err error
		switch c := cmd.Body.(type) {
		case *pb.Command_CreateTable:
			t := c.CreateTable.Table
			err = cmp.Or(az.checkCreate(cmd, t.Name), az.checkConfig(nil, t.ConfigJson))
		case *pb.Command_ChangeTable:
			err = az.checkChangeTable(c.ChangeTable)
		case *pb.Command_DeleteTable:
			err = az.checkOwner(az.catalog().TableID(c.DeleteTable.Name), c.DeleteTable.Name)
		case *pb.Command_DeleteSchema:
			err = az.checkOwner(az.catalog().TableID(c.DeleteSchema.Name), c.DeleteSchema.Name)
		case *pb.Command_PutObject:
			err = az.checkPutObject(cmd, c.PutObject.Object)
		case *pb.Command_DeleteObject:
			err = az.checkModify(az.catalog().Object(c.DeleteObject.Id))
		case *pb.Command_PutUser: // see roles.go
		case *pb.Command_BeginJob:
			err = az.require(access.Erase)
		default:
			err = az.require(access.Administer)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkCreate refuses a new relation or function with a raw name.
func (az *Checker) checkCreate(cmd *pb.Command, raw string) error {
	raw, _, _ = strings.Cut(raw, "(")
	space, _ := schema.SplitSchema(raw)
	return az.checkCreateIn(cmd, az.rights().Model().Schema(cmp.Or(space, schema.PublicSchema)))
}

func (az *Checker) checkCreateIn(cmd *pb.Command, in access.Object) error {
	rights := az.rights()
	switch cmd.Owner = rights.Name(); {
	case !rights.On(in, 0).Has(access.Create):
		return denied(in)
	case cmd.Owner == "":
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: %s is not a role in this cluster and cannot own objects", az.User).
			WithHint("Use SET ROLE to switch to one of your roles first.")
	}
	return nil
}

// checkOwner refuses who is not the owner of a table or object.
func (az *Checker) checkOwner(id uint32, raw string) error {
	o, ok := az.catalog().Protected(catalog.OID(id))
	if !ok {
		o = access.Object{Kind: access.Table, ID: id, Name: baseName(raw)}
	}
	if !az.rights().Owns(o) {
		return notOwner(o)
	}
	return az.checkNotReadOnly()
}

func (az *Checker) checkChangeTable(c *pb.ChangeTable) error {
	if err := az.checkOwner(c.TableId, c.Name); err != nil {
		return err
	}
	if c.Name != "" {
		return az.checkCreate(&pb.Command{}, c.Name)
	}
	if len(c.ConfigJson) == 0 {
		return nil
	}
	var before json.RawMessage
	if k := az.catalog().ByID(c.TableId); k != nil && k.Table != nil {
		before = k.Table.Config.Raw
	}
	return az.checkConfig(before, c.ConfigJson)
}

// ownersOptions are the parts of a table's config that say how its rows are kept, and reach nothing outside of it.
var ownersOptions = map[string]bool{
	"tableName": true, "tableType": true, "segmentsConfig": true, "tableIndexConfig": true, "fieldConfigList": true, "metadata": true,
	"upsertConfig": true, "dedupConfig": true, "temporalConfig": true, "isDimTable": true, "routing": true, "uniqueKey": true,
}

// checkConfig refuses a config that has servers read streams and buckets, use secrets, or take the room of other
// tenants, unless the session operates the cluster or these parts stay as they are.
func (az *Checker) checkConfig(before, after []byte) error {
	old, next := privilegedOptions(before), privilegedOptions(after)
	for _, parts := range []map[string]any{next, old} {
		for name := range parts {
			if reflect.DeepEqual(old[name], next[name]) {
				continue
			}
			need := access.Operate
			if name == "encryption" {
				need = access.Keys
			}
			if !az.rights().Can(need) {
				return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to set table option %s", name).WithHint("This requires the %s privilege on the database.", need)
			}
		}
	}
	return nil
}

// privilegedOptions returns what a config has beside ownersOptions.
func privilegedOptions(config []byte) map[string]any {
	var all map[string]any
	json.Unmarshal(config, &all) // the controller refuses what is no config
	out := map[string]any{}
	for name, part := range all {
		fields, isObject := part.(map[string]any)
		for inner, v := range fields {
			if low := strings.ToLower(inner); strings.Contains(low, "stream") || strings.Contains(low, "uri") {
				out[inner] = v
			} else if strings.Contains(low, "encryption") {
				out["encryption"] = v
			}
		}
		if !ownersOptions[name] && !(isObject && len(fields) == 0) {
			out[strings.TrimSuffix(name, "Config")] = part
		}
	}
	return out
}

// checkPutObject refuses an object that is made or changed.
func (az *Checker) checkPutObject(cmd *pb.Command, o *pb.SQLObject) error {
	old := az.catalog().Object(o.Id)
	if old != nil {
		if err := az.checkModify(old); err != nil || old.Name == o.Name {
			return err
		}
	}
	switch o.Kind {
	case catalog.KindSchema:
		return az.checkCreateIn(cmd, access.Object{Kind: access.Database, Name: az.Database})
	case catalog.KindView, catalog.KindMaterialized, catalog.KindFunction, catalog.KindSequence:
		return az.checkCreate(cmd, o.Name)
	}
	return az.checkModify(o)
}

// checkModify refuses who must not change or drop an object.
func (az *Checker) checkModify(o *pb.SQLObject) error {
	switch o.GetKind() {
	case "":
		return sqlerr.New(sqlerr.SerializationFailure, "an object was concurrently dropped")
	case access.KindACL, catalog.KindSettings: // see grant.go and rolesettings.go
		return nil
	case catalog.KindTag, catalog.KindHold:
		return az.require(access.Operate)
	case catalog.KindComment, catalog.KindIndex, access.KindPolicy:
		if len(o.Uses) == 0 {
			return az.require(access.Administer)
		}
		return az.checkOwner(o.Uses[0], o.Name)
	}
	return az.checkOwner(o.Id, o.Name)
}

// checkAlter refuses statements that look at the rows of a table, or draw from a sequence, before they have commands. They must see all.
func (az *Checker) checkAlter(ctx context.Context, n *pg.Node) error {
	name := cmp.Or(n.GetAlterTableStmt().GetRelation(), n.GetIndexStmt().GetRelation(), n.GetRefreshMatViewStmt().GetRelation(), n.GetAlterSeqStmt().GetSequence())
	if name == nil || az.rights().Can(access.Administer) {
		return nil
	}
	k, err := az.catalog().Find(ctx, az.settings.searchPath(), name.Schemaname, name.Relname)
	if err != nil || k == nil || k.Temporary || k.System || k.ID >= firstTempID {
		return err
	}
	if err := az.checkOwner(k.ID, k.Raw); err != nil {
		return err
	}
	if o, _ := az.catalog().Protected(catalog.OID(k.ID)); az.rights().Restricted(o) && !onlyChangesAccess(n.GetAlterTableStmt()) {
		return denied(o).WithHint("Policies hide rows or values of the table from its owner. Use ALTER TABLE … NO FORCE ROW LEVEL SECURITY first.")
	}
	return nil
}

// checkRefresh refuses to fill a materialized view with rows that policies keep from its owner. Its query has the policies of who
// asks, and the owner gets at the rows by replacing a view that it reads.
func (az *Checker) checkRefresh(d *catalog.Defined) error {
	m := az.rights().Model()
	owner := m.Owner(d.ID)
	from, _, err := az.catalog().MadeOf(catalog.OID(d.ID))
	if owner == az.rights().Name() || !slices.ContainsFunc(from, m.OfRole(owner).Restricted) {
		return err
	}
	return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to refresh materialized view %s: policies hide some of the source data from the view's owner", baseName(d.Name)).
		WithHint("Run SET ROLE %s first.", quoteIdent(owner))
}

// commandNeeds says what the commands about temporal tables take, beside a table that may be read.
var commandNeeds = map[string]access.Privileges{
	"ALTER TABLE": access.Operate, "CREATE HOLD": access.Operate, "DROP HOLD": access.Operate, "CREATE TAG": access.Operate, "DROP TAG": access.Operate,
	"EXPIRE": access.Erase, "ERASE": access.Erase, "ROLLBACK TABLE": access.Operate,
}

// authorizeCommand refuses a command that the grammar does not know. Those about the rows of a table are for who sees them all.
func authorizeCommand(ctx context.Context, env *Env, c *sql.Command) error {
	rights := env.authz.rights()
	if rights.Can(access.Administer) {
		return nil
	}
	if need := commandNeeds[c.Name]; need != 0 && !(c.Name == "EXPIRE" && c.DryRun) {
		if err := env.authz.require(need); err != nil {
			return err
		}
	}
	if c.Table == nil || c.Name == "ALTER TABLE" || c.Name == "CREATE TAG" {
		return nil
	}
	k, err := requireRelation(ctx, env, c.Table)
	if err != nil {
		return err
	}
	o, ok := env.catalog().Protected(catalog.OID(k.ID))
	switch {
	case !ok, c.Name == "VERIFY" && rights.Can(access.Audit):
	case !rights.ReadsWholly(o), c.Name == "ROLLBACK TABLE" && !rights.On(o, 0).Has(access.AllCommands):
		return denied(o)
	}
	return nil
}

// changeOwner gives a table or object to a role.
func changeOwner(ctx context.Context, env *Env, r *Execution, o access.Object, spec *pg.RoleSpec) error {
	rights := env.authz.rights()
	owner, err := roleNamed(env, spec, false)
	switch {
	case err != nil && spec.Rolename == "postgres" && rights.Superuser(): // as dumps of PostgreSQL name its administrator
		r.notice("NOTICE", sqlerr.SuccessfulCompletion, `role "postgres" does not exist, so the owner is unchanged`)
		return nil
	case err != nil:
		return err
	case !rights.Owns(o):
		return notOwner(o)
	case !rights.MayBecome(owner):
		return sqlerr.New(sqlerr.InsufficientPrivilege, "must be able to SET ROLE %q", owner)
	case !rights.Superuser() && o.Schema != "" && !rights.Model().OfRole(owner).On(rights.Model().Schema(o.Schema), 0).Has(access.Create):
		return denied(rights.Model().Schema(o.Schema))
	}
	edits := newACLEdits(env)
	if u := rights.Model().Role(owner); rights.Model().Owner(o.ID) == "" && o.ID != 0 && (u == nil && !access.Predefined(owner) || u.GetAdmin()) {
		return nil // it is the administrators' already, and a dump that says so is to change nothing
	}
	edits.Of(o).GiveTo(owner)
	for _, part := range env.catalog().Objects() { // the sequences that number its rows
		if part.Kind == catalog.KindSequence && len(part.Uses) > 0 && part.Uses[0] == o.ID {
			edits.Of(access.Object{Kind: access.Sequence, ID: part.Id}).GiveTo(owner)
		}
	}
	if k := env.catalog().ByID(o.ID); k != nil && k.Store != nil {
		edits.Of(access.Object{Kind: access.Table, ID: k.Store.ID}).GiveTo(owner)
	}
	return edits.apply(ctx, r)
}

// alterOwner carries out ALTER FUNCTION and ALTER SCHEMA … OWNER TO.
func alterOwner(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error) {
	a := p.Parsed.Node.GetAlterOwnerStmt()
	tag := "ALTER " + objectTypeName(a.ObjectType)
	list, err := objectsNamed(ctx, env, a.ObjectType, []*pg.Node{a.Object})
	switch {
	case err != nil:
		return tag, err
	case list[0].Kind == access.Database:
		r.notice("NOTICE", sqlerr.SuccessfulCompletion, "changing the owner of the database has no effect: it always belongs to the administrators")
		return tag, env.authz.require(access.Administer)
	}
	return tag, changeOwner(ctx, env, r, list[0], a.Newowner)
}

// onlyChangesAccess tells that an ALTER TABLE says no more than whose the table is, or whether its policies count.
func onlyChangesAccess(a *pg.AlterTableStmt) bool {
	for _, n := range a.GetCmds() {
		if t := n.GetAlterTableCmd().GetSubtype(); t != pg.AlterTableType_AT_ChangeOwner && rowSecurityChanges[t] == nil {
			return false
		}
	}
	return a != nil
}

var rowSecurityChanges = map[pg.AlterTableType]func(*access.ACL){
	pg.AlterTableType_AT_EnableRowSecurity:  func(a *access.ACL) { a.RowSecurity = true },
	pg.AlterTableType_AT_DisableRowSecurity: func(a *access.ACL) { a.RowSecurity = false },
	pg.AlterTableType_AT_ForceRowSecurity:   func(a *access.ACL) { a.Forced = true },
	pg.AlterTableType_AT_NoForceRowSecurity: func(a *access.ACL) { a.Forced = false },
}

// alterAccess carries out an ALTER TABLE of which all parts are about access.
func alterAccess(ctx context.Context, env *Env, r *Execution, k *catalog.Known, a *pg.AlterTableStmt) error {
	o, ok := env.catalog().Protected(catalog.OID(k.ID))
	edits := newACLEdits(env)
	var owner *pg.RoleSpec
	for _, n := range a.Cmds {
		switch c := n.GetAlterTableCmd(); {
		case c.Subtype == pg.AlterTableType_AT_ChangeOwner:
			owner = c.Newowner
		case !ok || k.Table == nil:
			return sqlerr.New(sqlerr.WrongObjectType, "cannot use row-level security on %q because it is not a regular table", a.Relation.Relname)
		default:
			rowSecurityChanges[c.Subtype](edits.Of(o))
		}
	}
	if err := edits.apply(ctx, r); err != nil || owner == nil || !ok {
		return err
	}
	return changeOwner(ctx, env, r, o, owner)
}
