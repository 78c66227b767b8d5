package grant

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/rls"
	"github.com/alluviumdb/alluvium/security/access"
)

// policyTable is a table whose policies are changed.
type policyTable struct {
	access.Object
	table *schema.Table
}

func findPolicyTable(ctx context.Context, env *stmt.Env, v *pg.RangeVar) (policyTable, error) {
	o, err := protectedRelation(ctx, env, v, false)
	if err != nil {
		return policyTable{}, err
	}
	rel := env.Catalog().ByID(o.ID)
	if rel == nil || rel.Table == nil {
		return policyTable{}, sqlerr.New(sqlerr.WrongObjectType, "%q is not a table", v.Relname).
			WithHint("The policies of the underlying tables also apply when they are read through a view.")
	}
	return policyTable{o, rel.Table}, env.Authz.CheckOwner(o.ID, rel.Raw)
}

// policyNamed returns the table's policy or column mask with the given name, or nil.
func policyNamed(env *stmt.Env, t policyTable, name string) *access.Policy {
	for _, p := range env.Authz.Privileges().Model().Policies(t.ID) {
		if strings.EqualFold(p.Name, name) {
			return p
		}
	}
	return nil
}

// CreatePolicy executes CREATE POLICY.
func CreatePolicy(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "CREATE POLICY"
	c := p.Parsed.Node.GetCreatePolicyStmt()
	t, err := findPolicyTable(ctx, env, c.Table)
	if err != nil {
		return tag, err
	}
	policy := access.Policy{
		Name:        c.PolicyName,
		Commands:    access.AllCommands,
		Restrictive: !c.Permissive,
		Using:       p.Parsed.Clause("using"),
		Check:       p.Parsed.Clause("check"),
	}
	if command, ok := access.Named(c.CmdName); ok {
		policy.Commands = command
	}
	if policy.Roles, err = rolesNamed(env, c.Roles, true); err != nil {
		return tag, err
	}
	if err := putPolicy(ctx, env, ex, t, nil, &catalog.PolicyDefinition{Policy: policy}, policy.Using, policy.Check); err != nil {
		return tag, err
	}
	if acl, _ := env.Authz.Privileges().Model().ACL(t.Object); !acl.RowSecurity {
		ex.Notice("NOTICE", sqlerr.SuccessfulCompletion,
			fmt.Sprintf("the policy has no effect until you run ALTER TABLE %s ENABLE ROW LEVEL SECURITY", c.Table.Relname))
	}
	return tag, nil
}

// storedPolicy looks up an existing policy for ALTER POLICY. It returns the table, the policy's
// catalog object and its definition.
func storedPolicy(ctx context.Context, env *stmt.Env, table *pg.RangeVar, name string) (policyTable, *pb.SQLObject, *catalog.PolicyDefinition, error) {
	t, err := findPolicyTable(ctx, env, table)
	if err != nil {
		return t, nil, nil, err
	}
	p := policyNamed(env, t, name)
	if p == nil || p.Mask != nil {
		return t, nil, nil, sqlerr.New(sqlerr.UndefinedObject, "policy %q for table %q does not exist", name, t.Name)
	}
	o, def, err := env.Catalog().Policy(p.ID)
	return t, o, def, err
}

// AlterPolicy executes ALTER POLICY.
func AlterPolicy(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "ALTER POLICY"
	a := p.Parsed.Node.GetAlterPolicyStmt()
	t, old, def, err := storedPolicy(ctx, env, a.Table, a.PolicyName)
	if err == nil && len(a.Roles) > 0 {
		def.Roles, err = rolesNamed(env, a.Roles, true)
	}
	if err != nil {
		return tag, err
	}
	using, check := p.Parsed.Clause("using"), p.Parsed.Clause("check")
	if using+check == "" {
		return tag, putPolicy(ctx, env, ex, t, old, def)
	}
	// The expression that stays is resolved again, so it must use the current names.
	def.ID = old.Id
	def.Using = cmp.Or(using, env.Catalog().PolicySQL(&def.Policy, def.Using, t.table))
	def.Check = cmp.Or(check, env.Catalog().PolicySQL(&def.Policy, def.Check, t.table))
	def.Reads, def.Refs = nil, nil
	return tag, putPolicy(ctx, env, ex, t, old, def, def.Using, def.Check)
}

// RenamePolicy executes ALTER POLICY … RENAME.
func RenamePolicy(ctx context.Context, env *stmt.Env, ex *stmt.Execution, n *pg.RenameStmt) error {
	t, old, def, err := storedPolicy(ctx, env, n.Relation, n.Subname)
	if err != nil {
		return err
	}
	def.Name = n.Newname
	return putPolicy(ctx, env, ex, t, old, def)
}

// putPolicy stores the policy def, replacing the catalog object old unless that is nil. texts holds
// the SQL of the new or changed expressions, which are validated first.
func putPolicy(ctx context.Context, env *stmt.Env, ex *stmt.Execution, t policyTable, old *pb.SQLObject, def *catalog.PolicyDefinition, texts ...string) error {
	switch other := policyNamed(env, t, def.Name); {
	case other != nil && other.ID != old.GetId():
		return sqlerr.New(sqlerr.DuplicateObject, "%s for table %q already exists", catalog.PolicyTitle(other), t.Name)
	case def.Check != "" && (def.Commands == access.Select || def.Commands == access.Delete):
		return sqlerr.New(sqlerr.SyntaxError, "WITH CHECK cannot be applied to SELECT or DELETE")
	case def.Using != "" && def.Commands == access.Insert:
		return sqlerr.New(sqlerr.SyntaxError, "only WITH CHECK expression allowed for INSERT")
	}
	rec := object.NewRecorder(env)
	for _, text := range slices.DeleteFunc(texts, func(text string) bool { return text == "" }) {
		if err := validateRule(ctx, env, t.table, &def.Policy, text, rec); err != nil {
			return err
		}
	}
	if err := rec.CheckPermanent(); err != nil {
		return err
	}
	def.Refs = append(def.Refs, rec.Refs...)
	others := slices.DeleteFunc(object.Uses(def.Refs), func(id uint32) bool { return id == t.ID })
	next := &pb.SQLObject{
		Id: old.GetId(), Version: old.GetVersion(), Kind: access.KindPolicy, Name: access.PolicyName(t.ID, def.Name),
		Uses: append([]uint32{t.ID}, others...), Owner: env.Authz.User,
	}
	return object.Put(ctx, env, ex, next, def, sqlerr.DuplicateObject)
}

// validateRule checks an expression of a policy or mask by planning it, and records the columns
// that it reads in p.Reads.
func validateRule(ctx context.Context, env *stmt.Env, t *schema.Table, p *access.Policy, text string, names plan.Catalog) error {
	rule, simple, err := rls.ReadRule(text, t)
	if err != nil {
		return err
	}
	if p.Reads == nil {
		p.Reads = map[uint32]string{}
	}
	used := maps.Clone(p.Reads)
	maps.Copy(p.Reads, rule.Reads)
	p.Qualifier = t.Name
	rule.What, rule.Catalog, rule.Reads = catalog.PolicyTitle(p), names, p.Reads
	x, masked := &plan.Restriction{Rows: [][]*plan.RowRule{{rule}}}, uint32(0)
	if p.Mask != nil {
		if masked = p.Mask.Column; !simple {
			return sqlerr.Unsupported("a subquery in a mask")
		}
		x = &plan.Restriction{Masks: map[uint32]*plan.RowRule{masked: rule}}
	}
	x.Column = func(id uint32) bool { used[id] = p.Reads[id]; return true }
	compile := func() error {
		_, err := env.CompileRule(ctx, &plan.Relation{Table: t}, x, masked, plan.Options{DefinitionOnly: true})
		return err
	}
	if err := compile(); err != nil {
		return err
	}
	// A name in a subquery can belong to another table. The second plan finds names that must resolve
	// although they are not evaluated, as in the select list of EXISTS.
	if !simple && len(used) < len(p.Reads) {
		if rule.Reads = used; compile() == nil {
			p.Reads = used
		}
	}
	space, name := schema.SplitSchema(t.Name)
	return rule.Stmt.CheckQualifiers(cmp.Or(space, schema.PublicSchema), name)
}

// PolicyStillValid reports whether the expressions of the policy o can be planned in the transaction's catalog.
// If planning fails, it also returns the error.
func PolicyStillValid(ctx context.Context, env *stmt.Env, o *pb.SQLObject) (bool, error) {
	c := env.Catalog()
	p, err := access.ReadPolicy(o)
	if err != nil {
		return false, err
	}
	rel := c.ByID(p.Table)
	if rel == nil || rel.Table == nil {
		return false, nil
	}
	for _, text := range []string{p.Using, p.Check} {
		if text == "" {
			continue
		}
		rule, err := c.Rule(p, text, rel.Table)
		if err == nil {
			x := &plan.Restriction{Rows: [][]*plan.RowRule{{rule}}}
			_, err = env.CompileRule(ctx, &plan.Relation{Table: rel.Table}, x, 0, plan.Options{DefinitionOnly: true})
		}
		if err != nil {
			return false, err
		}
	}
	return true, nil
}

// PolicyToDrop returns the command that drops a policy or a mask, or nil if IF EXISTS skips it.
// what is "policy" or "mask".
func PolicyToDrop(ctx context.Context, env *stmt.Env, ex *stmt.Execution, table *pg.RangeVar, what, name string, missingOk bool) (*pb.Command, error) {
	t, err := findPolicyTable(ctx, env, table)
	if err != nil && !(missingOk && sqlerr.Code(err) == sqlerr.UndefinedTable) {
		return nil, err
	}
	if p := policyNamed(env, t, name); err == nil && p != nil && (p.Mask != nil) == (what == "mask") {
		return ddl.DropObject(&pb.SQLObject{Id: p.ID}), nil
	}
	if !missingOk {
		return nil, sqlerr.New(sqlerr.UndefinedObject, "%s %q for table %q does not exist", what, name, table.Relname)
	}
	ex.NoticeSkipped(what, name, false)
	return nil, nil
}

// PoliciesWithout returns commands that remove roles from all policies. A policy with no role left
// is dropped.
func PoliciesWithout(env *stmt.Env, roles []string) (out []*pb.Command, err error) {
	named := func(role string) bool { return slices.Contains(roles, role) }
	for _, p := range env.Authz.Privileges().Model().Policies(0) {
		if !slices.ContainsFunc(slices.Concat(p.Roles, p.Except), named) {
			continue
		}
		o, def, err := env.Catalog().Policy(p.ID)
		if err != nil {
			return nil, err
		}
		cmd := ddl.DropObject(o)
		if def.Roles, def.Except = slices.DeleteFunc(def.Roles, named), slices.DeleteFunc(def.Except, named); len(def.Roles) > 0 {
			if cmd, err = ddl.PutObjectCommand(ddl.CopyObject(o, o.Name), def); err != nil {
				return nil, err
			}
		}
		out = append(out, cmd)
	}
	return out, nil
}

// CheckPolicyColumns rejects rewriting a column that a policy or mask reads. The column would get a
// new ID and lose its protection.
func CheckPolicyColumns(env *stmt.Env, rel *catalog.ResolvedRelation, fills []ddl.Fill) error {
	for _, x := range fills {
		for _, p := range env.Authz.Privileges().Model().Policies(rel.ID) {
			if x.Replaces != 0 && p.Reads[x.Replaces] != "" {
				return sqlerr.New(sqlerr.FeatureNotSupported, "cannot alter type of a column used in a policy definition").
					WithDetail("%s of table %s depends on column %q.", catalog.PolicyTitle(p), rel.Raw, x.Field.Name).
					WithHint("Drop it, then create it again for the new type.")
			}
		}
	}
	return nil
}

// MoveColumnGrants returns the commands that transfer the privileges on columns of a table to the
// columns that replace them. ids maps the old column IDs to the new ones.
func MoveColumnGrants(env *stmt.Env, table uint32, ids map[uint32]uint32) []*pb.Command {
	o, _ := env.Catalog().Protected(catalog.OID(table))
	acl, _ := env.Authz.Privileges().Model().ACL(o)
	if !slices.ContainsFunc(acl.Grants, func(g access.Grant) bool { return ids[g.Column] != 0 }) {
		return nil
	}
	edits := NewACLEdits(env)
	grants := edits.Of(o).Grants
	for i := range grants {
		grants[i].Column = cmp.Or(ids[grants[i].Column], grants[i].Column)
	}
	return edits.Commands()
}

// DropColumnPolicies returns commands that drop the policies which read a dropped column, or fails
// without CASCADE. The column's own mask stays, because the table's history can still contain the
// column.
func DropColumnPolicies(env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, a *pg.AlterTableStmt) (out []*pb.Command, err error) {
	policies, find := env.Authz.Privileges().Model().Policies(rel.ID), object.FieldFinder(rel.Table)
	for _, n := range a.Cmds {
		c := n.GetAlterTableCmd()
		f, err := find(c.Name)
		if c.Subtype != pg.AlterTableType_AT_DropColumn || err != nil {
			continue
		}
		for i, p := range policies {
			if p == nil || p.Reads[f.ID] == "" || p.Mask != nil && p.Mask.Column == f.ID {
				continue
			}
			if c.Behavior != pg.DropBehavior_DROP_CASCADE {
				return nil, sqlerr.New(ddl.DependentObjects, "cannot drop column %s of table %s because %s depends on it",
					f.Name, rel.Raw, catalog.PolicyTitle(p)).
					WithHint("Use DROP ... CASCADE to drop the dependent objects too.")
			}
			ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, "drop cascades to "+catalog.PolicyTitle(p))
			out, policies[i] = append(out, ddl.DropObject(&pb.SQLObject{Id: p.ID})), nil
		}
	}
	return out, nil
}
