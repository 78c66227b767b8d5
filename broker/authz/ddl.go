package authz

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/security/access"
)

// DDL is authorized by checking the cluster state commands that it compiles to, not its syntax. A
// new kind of statement or a CASCADE therefore cannot bypass the checks.

// authorize checks that the session may execute the given cluster state commands. In each command
// that creates an object or renames a table, it also sets Owner.
//
// The commands may commit much later, so authorize records in the first one which tables they
// drop and which owners, roles and schemas it has relied on. The controllers reject the commands if those have changed.
func (az *Checker) authorize(cmds []*pb.Command) error {
	first := &pb.Command{}
	if len(cmds) > 0 {
		first = cmds[0]
	}
	az.expectDroppedTables(first, cmds)
	first.ExpectedRoles, first.ExpectedSchemas = az.expectedRoles(cmds), az.expectedSchemas(cmds)
	privileges := az.Privileges()
	if privileges.Can(access.Administer) {
		return nil
	}
	if err := az.CheckNotReadOnly(); err != nil {
		return err
	}
	owners := expectedOwners{}
	maps.Copy(owners, first.ExpectedOwners) // those of dropped tables
	first.ExpectedOwners = owners
	for _, cmd := range cmds {
		err := checkDefinitionSize(cmd)
		if err != nil {
			return err
		}
		switch c := cmd.Body.(type) {
		case *pb.Command_CreateTable:
			t := c.CreateTable.Table
			err = cmp.Or(az.checkCreate(cmd, t.Name), az.checkConfig(nil, t.ConfigJson))
		case *pb.Command_ChangeTable:
			err = az.checkChangeTable(owners, cmd, c.ChangeTable)
		case *pb.Command_DeleteTable:
			err = az.checkOwner(owners, first.ExpectedTables[c.DeleteTable.Name], c.DeleteTable.Name)
		case *pb.Command_DeleteSchema:
			err = az.CheckOwner(az.catalog().TableID(c.DeleteSchema.Name), c.DeleteSchema.Name)
		case *pb.Command_PutObject:
			err = az.checkPutObject(owners, cmd, c.PutObject.Object)
		case *pb.Command_DeleteObject:
			err = az.checkModify(owners, az.catalog().Object(c.DeleteObject.Id))
		case *pb.Command_PutUser: // package grant authorizes role changes
		case *pb.Command_PurgeDroppedTables: // package define selects only tables that the session owns
		case *pb.Command_BeginJob:
			err = az.Require(access.Erase)
		default:
			err = az.Require(access.Administer)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// expectDroppedTables adds the IDs of the existing tables that cmds drop by name to first.ExpectedTables.
func (az *Checker) expectDroppedTables(first *pb.Command, cmds []*pb.Command) {
	expected := map[string]uint32{}
	maps.Copy(expected, first.ExpectedTables)
	for _, cmd := range cmds {
		if drop := cmd.GetDeleteTable(); drop != nil {
			if id := az.catalog().TableID(drop.Name); id != 0 {
				expected[drop.Name] = id
			}
		}
	}
	first.ExpectedTables = expected
}

// checkCreate requires CREATE on the schema of a new relation or function.
func (az *Checker) checkCreate(cmd *pb.Command, raw string) error {
	space, _ := schema.SplitSchema(raw)
	return az.checkCreateIn(cmd, az.Privileges().Model().Schema(cmp.Or(space, schema.PublicSchema)))
}

// CheckUndrop authorizes UNDROP TABLE for the owner of the dropped table named raw. It sets cmd.Owner,
// cmd.ExpectedRoles and cmd.ExpectedSchemas.
func (az *Checker) CheckUndrop(cmd *pb.Command, raw string) error {
	cmd.ExpectedRoles = az.expectedRoles(nil)
	if space, _ := schema.SplitSchema(raw); space != "" {
		cmd.ExpectedSchemas = map[string]uint32{space: az.Identity().Model.Schema(space).ID}
	}
	if err := az.CheckDDL(); err != nil || az.Privileges().Can(access.Administer) {
		return err
	}
	return az.checkCreate(cmd, raw)
}

func (az *Checker) checkCreateIn(cmd *pb.Command, in access.Object) error {
	privileges := az.Privileges()
	switch cmd.Owner = privileges.Name(); {
	case !privileges.On(in, 0).Has(access.Create):
		return Denied(in)
	case cmd.Owner == "":
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: %s is not a role in this cluster and cannot own objects", az.User).
			WithHint("Use SET ROLE to switch to one of your roles first.")
	}
	return nil
}

// expectedOwners maps the IDs of tables and objects to the owners that a statement was authorized against.
type expectedOwners map[uint32]string

// CheckOwner fails unless the session owns an object and may write.
func (az *Checker) CheckOwner(id uint32, raw string) error {
	return az.checkOwner(expectedOwners{}, id, raw)
}

// checkOwner is CheckOwner, and also adds the object's owner to owners.
func (az *Checker) checkOwner(owners expectedOwners, id uint32, raw string) error {
	o, ok := az.catalog().Protected(catalog.OID(id))
	if !ok {
		o = access.Object{Kind: access.Table, ID: id, Name: catalog.BaseName(raw)}
	}
	privileges := az.Privileges()
	if !privileges.Owns(o) {
		return NotOwner(o)
	}
	owners[o.ID] = privileges.Model().Owner(o.ID)
	return az.CheckNotReadOnly()
}

func (az *Checker) checkChangeTable(owners expectedOwners, cmd *pb.Command, c *pb.ChangeTable) error {
	id, before := c.TableId, json.RawMessage(nil)
	if rel := az.catalog().ByTableID(id); rel != nil && rel.Table != nil { // The OFFLINE and REALTIME parts of a hybrid table have the same owner.
		id, before = rel.ID, rel.Table.Config.Raw
		if rel.Offline != nil && rel.Offline.ID == c.TableId {
			before = rel.Offline.Config.Raw
		}
	}
	if err := az.checkOwner(owners, id, c.Name); err != nil {
		return err
	}
	if c.Name != "" {
		return az.checkCreate(cmd, c.Name)
	}
	if len(c.ConfigJson) == 0 {
		return nil
	}
	// An edit of the config replaces the submitted document with a translation, which spells even
	// the unchanged options differently.
	if translated, err := pinotconf.TranslateTable(before); err == nil && az.checkConfig(translated, c.ConfigJson) == nil {
		return nil
	}
	return az.checkConfig(before, c.ConfigJson)
}

// ownersOptions are the config sections that affect only the table's own storage, so that its owner
// may change them.
var ownersOptions = map[string]bool{
	"tableName": true, "tableType": true, "segmentsConfig": true, "tableIndexConfig": true, "fieldConfigList": true, "metadata": true,
	"upsertConfig": true, "dedupConfig": true, "temporalConfig": true, "isDimTable": true, "routing": true, "uniqueKey": true, "buckets": true,
}

// checkConfig authorizes a change of a table config from before to after. Options that reach
// outside the table, such as streams, object store locations, secrets and tenants, require the
// OPERATE privilege. Encryption options require the KEYS privilege.
func (az *Checker) checkConfig(before, after []byte) error {
	old, next := privilegedOptions(before), privilegedOptions(after)
	for _, options := range []map[configOption]any{next, old} {
		for option := range options {
			if reflect.DeepEqual(old[option], next[option]) {
				continue
			}
			name, need := cmp.Or(option.key, strings.TrimSuffix(option.section, "Config")), access.Operate
			if strings.Contains(strings.ToLower(name), "encryption") {
				name, need = "encryption", access.Keys
			}
			if !az.Privileges().Can(need) {
				return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to set table option %s", name).
					WithHint("This requires the %s privilege on the database.", need)
			}
		}
	}
	return nil
}

// configOption is the exact place of an option in a table config, so that no other key can stand in for it.
type configOption struct {
	section string
	key     string // "" for the whole section
}

// privilegedOptions returns the table config options that even the table's owner needs an
// additional privilege to change.
func privilegedOptions(config []byte) map[configOption]any {
	var all map[string]any
	json.Unmarshal(config, &all) // the controller rejects invalid JSON
	out := map[configOption]any{}
	for section, part := range all {
		fields, isObject := part.(map[string]any)
		for key, v := range fields {
			if low := strings.ToLower(key); strings.Contains(low, "stream") || strings.Contains(low, "uri") || strings.Contains(low, "encryption") {
				out[configOption{section, key}] = v
			}
		}
		if !ownersOptions[section] && !(isObject && len(fields) == 0) {
			out[configOption{section: section}] = part
		}
	}
	return out
}

// kindsInSchemas are the kinds of objects that need CREATE on their schema.
var kindsInSchemas = []string{catalog.KindView, catalog.KindMaterialized, catalog.KindFunction, catalog.KindSequence}

// checkPutObject authorizes creating or replacing an object.
func (az *Checker) checkPutObject(owners expectedOwners, cmd *pb.Command, o *pb.SQLObject) error {
	old := az.catalog().Object(o.Id)
	if old != nil {
		if err := az.checkModify(owners, old); err != nil || old.Name == o.Name {
			return err
		}
	}
	switch {
	case o.Kind == catalog.KindSchema:
		return az.checkCreateIn(cmd, access.Object{Kind: access.Database, Name: az.Database})
	case slices.Contains(kindsInSchemas, o.Kind):
		return az.checkCreate(cmd, o.Name)
	}
	return az.checkModify(owners, o)
}

// checkModify authorizes changing or dropping an object.
func (az *Checker) checkModify(owners expectedOwners, o *pb.SQLObject) error {
	switch o.GetKind() {
	case "":
		return sqlerr.New(sqlerr.SerializationFailure, "the object to be modified was concurrently dropped")
	case access.KindACL, catalog.KindSettings: // already authorized by the Go package "grant"
		// Those checks can be older than the version of the ACL that the command expects.
		for _, id := range o.Uses {
			if owner := az.identityBeforeDDL().Model.Owner(id); owner != "" { // a new object had no owner yet
				owners[id] = owner
			}
		}
		return nil
	case catalog.KindTag, catalog.KindHold:
		return az.Require(access.Operate)
	case catalog.KindComment, catalog.KindIndex, access.KindPolicy:
		if len(o.Uses) == 0 {
			return az.Require(access.Administer)
		}
		if about := az.catalog().Object(o.Uses[0]); about.GetKind() == catalog.KindIndex { // an index has no owner of its own
			return az.checkModify(owners, about)
		}
		return az.checkOwner(owners, o.Uses[0], o.Name)
	}
	return az.checkOwner(owners, o.Id, o.Name)
}

// CheckAlter authorizes a change of rel before it starts. CheckDDL would be too late for statements that
// read a table or advance a sequence before they produce their commands. The session must own the relation,
// and be able to see all its data unless the statement changes only access. A statement calls CheckAlter
// whenever it has resolved the name, because a retry can find another relation.
func (az *Checker) CheckAlter(rel *catalog.ResolvedRelation, onlyAccess bool) error {
	if rel.Temporary || rel.ID >= catalog.FirstTempID || az.Privileges().Can(access.Administer) {
		return nil
	}
	if err := az.CheckOwner(rel.ID, rel.Raw); err != nil {
		return err
	}
	if o, _ := az.catalog().Protected(catalog.OID(rel.ID)); az.Privileges().Restricted(o) && !onlyAccess {
		return Denied(o).WithHint("Policies hide rows or values of the table from its owner. Use ALTER TABLE … NO FORCE ROW LEVEL SECURITY first.")
	}
	return nil
}

// CheckRefresh allows only its owner to refresh a materialized view if policies hide some of the
// source data from that owner. A refresh runs under the caller's policies, so a more privileged
// caller would store the hidden rows. The owner could then obtain them by redefining a view that
// the materialized view reads.
func (az *Checker) CheckRefresh(d *catalog.ViewDefinition) error {
	m := az.Privileges().Model()
	owner := m.Owner(d.ID)
	from := az.catalog().RefreshSources(catalog.OID(d.ID))
	if owner == az.Privileges().Name() || !slices.ContainsFunc(from, m.OfRole(owner).Restricted) {
		return nil
	}
	return sqlerr.New(sqlerr.InsufficientPrivilege,
		"permission denied to refresh materialized view %s: policies hide some of the source data from the view's owner",
		catalog.BaseName(d.Name)).
		WithHint("Run SET ROLE %s first.", sqlquote.Ident(owner))
}

// OnlyChangesAccess reports whether an ALTER TABLE only changes the owner or row-level security. a
// may be nil.
func OnlyChangesAccess(a *pg.AlterTableStmt) bool {
	for _, n := range a.GetCmds() {
		if t := n.GetAlterTableCmd().GetSubtype(); t != pg.AlterTableType_AT_ChangeOwner && RowSecurityChanges[t] == nil {
			return false
		}
	}
	return a != nil
}

// RowSecurityChanges maps the ROW LEVEL SECURITY actions of ALTER TABLE to their effect.
var RowSecurityChanges = map[pg.AlterTableType]func(*access.ACL){
	pg.AlterTableType_AT_EnableRowSecurity:  func(a *access.ACL) { a.RowSecurity = true },
	pg.AlterTableType_AT_DisableRowSecurity: func(a *access.ACL) { a.RowSecurity = false },
	pg.AlterTableType_AT_ForceRowSecurity:   func(a *access.ACL) { a.Forced = true },
	pg.AlterTableType_AT_NoForceRowSecurity: func(a *access.ACL) { a.Forced = false },
}

// CheckReferences requires the REFERENCES privilege, because a foreign key reveals which values
// exist.
func (az *Checker) CheckReferences(rel *catalog.ResolvedRelation, columns []string) error {
	o, ok := az.catalog().Protected(catalog.OID(rel.ID))
	for _, name := range columns {
		if ok && !az.Privileges().On(o, rel.Table.Schema.Fields[rel.Table.Schema.Index(name)].ID).Has(access.References) {
			return Denied(o)
		}
	}
	return nil
}

// CheckDDL fails if the transaction is read-only or the session may not execute the commands. It
// sets the owner in commands that create an object.
func (az *Checker) CheckDDL(cmds ...*pb.Command) error {
	if az.settings.Parsed().ReadOnly {
		return sqlerr.New(sqlerr.ReadOnlyTransaction, "cannot execute DDL in a read-only transaction")
	}
	return az.authorize(cmds)
}

// CheckInspect returns an error unless the session has USAGE on the relation's schema and some
// privilege on the relation or on one of its columns.
func (az *Checker) CheckInspect(oid uint32) error {
	o, protected := az.catalog().Protected(oid)
	if !protected { // system relations and temporary tables have no ACL to check
		return nil
	}
	privileges := az.Privileges()
	if space := privileges.Model().Schema(o.Schema); !privileges.On(space, 0).Has(access.Usage) {
		return Denied(space)
	}
	if privileges.On(o, 0)|privileges.OnAnyColumn(o) == 0 {
		return Denied(o)
	}
	return nil
}
