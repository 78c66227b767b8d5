package grant

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/security/access"
)

// roleEdits are the roles that a statement changes.
type roleEdits struct {
	env   *stmt.Env
	ex    *stmt.Execution
	model *access.Model
	list  []*pb.User
}

func newRoleEdits(env *stmt.Env, ex *stmt.Execution) *roleEdits {
	return &roleEdits{env: env, ex: ex, model: env.Authz.Privileges().Model()}
}

// find returns a role including its pending edits, or nil.
func (e *roleEdits) find(name string) *pb.User {
	if i := slices.IndexFunc(e.list, func(u *pb.User) bool { return u.Name == name }); i >= 0 {
		return e.list[i]
	}
	return e.model.Role(name)
}

// of returns an editable copy of a role.
func (e *roleEdits) of(name string) (*pb.User, error) {
	u := e.find(name)
	switch {
	case access.Predefined(name):
		return nil, sqlerr.New(reservedName, "role %q is predefined and cannot be changed", name)
	case u == nil:
		return nil, sqlerr.New(sqlerr.UndefinedObject, "role %q does not exist", name)
	case !slices.Contains(e.list, u):
		u = proto.CloneOf(u)
		e.list = append(e.list, u)
	}
	return u, nil
}

func (e *roleEdits) apply(ctx context.Context) error {
	var cmds []*pb.Command
	for _, u := range e.list {
		cmds = append(cmds, access.PutRole(e.model.Role(u.Name), u))
	}
	return object.Apply(ctx, e.env, e.ex, sqlerr.ObjectNotInState, cmds...)
}

// join makes a role a member of another.
func (e *roleEdits) join(member string, m *pb.Membership) error {
	made := e.model.Role(m.Role) == nil && e.find(m.Role) != nil
	u, err := e.of(member)
	switch {
	case err != nil:
		return err
	case !made && !e.env.Authz.Privileges().Administers(m.Role):
		return mustAdminister(m.Role)
	case slices.Contains(access.Reach(e.find, []string{m.Role}, access.AnyMembership), member):
		return sqlerr.New(invalidGrant, "role %q is a member of role %q", m.Role, member).WithHint("Role memberships cannot be circular.")
	case !access.Join(u, m):
		e.ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, fmt.Sprintf("role %q is already a member of role %q", member, m.Role))
	}
	return nil
}

func mustAdminister(role string) error {
	return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to grant or revoke role %q", role).
		WithDetail("Only administrators and roles with the ADMIN option on this role may grant or revoke it.")
}

// leave removes member from role. If options are given, as in REVOKE ADMIN OPTION FOR, it revokes
// only the options and keeps the membership.
func (e *roleEdits) leave(member, role string, options []*pg.Node) error {
	u, err := e.of(member)
	m := access.MembershipOf(u, role)
	switch {
	case err != nil:
		return err
	case !e.env.Authz.Privileges().Administers(role):
		return mustAdminister(role)
	case m == nil:
		e.ex.Notice("WARNING", warning, fmt.Sprintf("role %q is not a member of role %q", member, role))
	case len(options) > 0:
		return membershipOptions(m, options)
	default:
		access.Leave(u, role)
	}
	return nil
}

// membershipOptions applies options such as WITH ADMIN OPTION and INHERIT FALSE to m.
func membershipOptions(m *pb.Membership, options []*pg.Node) error {
	for _, n := range options {
		switch d := n.GetDefElem(); d.Defname {
		case "admin":
			m.Admin = d.Arg.GetBoolean().GetBoolval()
		case "inherit":
			m.NoInherit = !d.Arg.GetBoolean().GetBoolval()
		case "set":
			m.NoSet = !d.Arg.GetBoolean().GetBoolval()
		default:
			return sqlerr.New(sqlerr.SyntaxError, "unrecognized role option %q", d.Defname)
		}
	}
	return nil
}

// Membership executes GRANT and REVOKE of roles.
func Membership(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	g := p.Parsed.Node.GetGrantRoleStmt()
	tag, e := grantTag(g.IsGrant)+" ROLE", newRoleEdits(env, ex)
	members, err := rolesNamed(env, g.GranteeRoles, false)
	if err != nil {
		return tag, err
	}
	for _, n := range g.GrantedRoles {
		role := n.GetAccessPriv().GetPrivName()
		if !e.model.Exists(role) {
			return tag, sqlerr.New(sqlerr.UndefinedObject, "role %q does not exist", role)
		}
		for _, member := range members {
			if g.IsGrant {
				old := access.MembershipOf(e.find(member), role)
				m := &pb.Membership{Role: role, Admin: old.GetAdmin()}
				err = cmp.Or(membershipOptions(m, g.Opt), e.join(member, m))
			} else {
				err = e.leave(member, role, g.Opt)
			}
			if err != nil {
				return tag, err
			}
		}
	}
	return tag, e.apply(ctx)
}

// CreateRole executes CREATE ROLE and CREATE USER.
func CreateRole(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "CREATE ROLE"
	c, e, privileges := p.Parsed.Node.GetCreateRoleStmt(), newRoleEdits(env, ex), env.Authz.Privileges()
	u := &pb.User{Name: c.Role, NoLogin: c.StmtType != pg.RoleStmtType_ROLESTMT_USER}
	if err := privileges.MayChangeRole(nil, u); err != nil {
		return tag, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to create role: %w", err)
	}
	if err := access.CheckName(c.Role); err != nil {
		return tag, sqlerr.New(reservedName, "%w", err)
	}
	if e.model.Exists(c.Role) {
		return tag, sqlerr.New(sqlerr.DuplicateObject, "role %q already exists", c.Role)
	}
	e.list = append(e.list, u)
	if err := e.options(ctx, u, c.Options, true); err != nil {
		return tag, err
	}
	if err := privileges.MayChangeRole(nil, u); err != nil {
		return tag, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to create role: %w", err)
	}
	if !privileges.Superuser() { // the creator administers the role, but does not inherit its privileges
		if err := e.join(privileges.Name(), &pb.Membership{Role: u.Name, Admin: true, NoInherit: true, NoSet: true}); err != nil {
			return tag, err
		}
	}
	return tag, e.apply(ctx)
}

// AlterRole executes ALTER ROLE. Users may change their own password.
func AlterRole(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "ALTER ROLE"
	a, e := p.Parsed.Node.GetAlterRoleStmt(), newRoleEdits(env, ex)
	name, err := roleNamed(env, a.Role, false)
	if err != nil {
		return tag, err
	}
	u, err := e.of(name)
	if err == nil {
		err = e.options(ctx, u, a.Options, a.Action >= 0)
	}
	if err != nil {
		return tag, err
	}
	only := func(option string) bool { return len(a.Options) == 1 && a.Options[0].GetDefElem().Defname == option }
	own := only("password") && name == env.Authz.Identity().Session.Name() && env.Authz.CheckNotReadOnly() == nil &&
		(env.Authz.Principal == nil || !env.Authz.Principal.Token)
	if err := env.Authz.Privileges().MayChangeRole(e.model.Role(name), u); err != nil && !own && !only("rolemembers") {
		return tag, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to alter role: %w", err)
	}
	return tag, e.apply(ctx)
}

// options applies the options of CREATE ROLE or ALTER ROLE. add is false for ALTER GROUP … DROP
// USER.
func (e *roleEdits) options(ctx context.Context, u *pb.User, options []*pg.Node, add bool) (err error) {
	seen := map[string]bool{}
	for _, n := range options {
		d := n.GetDefElem()
		if seen[d.Defname] {
			return sqlerr.New(sqlerr.SyntaxError, "conflicting or redundant options").At(int(d.Location))
		}
		seen[d.Defname] = true
		switch on := d.Arg.GetBoolean().GetBoolval(); d.Defname {
		case "superuser":
			u.Admin = on
		case "canlogin":
			u.NoLogin = !on
		case "inherit":
			u.NoInherit = !on
		case "createrole":
			u.CreateRoles = on
		case "bypassrls":
			u.BypassRowSecurity = on
		case "password":
			u.ScramVerifier, err = verifierOf(d.Arg.GetString_().GetSval())
		case "validUntil":
			u.ValidUntilMicros, err = validUntil(ctx, e.env, d.Arg.GetString_().GetSval())
		case "addroleto", "rolemembers", "adminmembers":
			err = e.members(u, d, add)
		case "createdb", "isreplication":
			if on {
				e.ex.Notice("NOTICE", sqlerr.SuccessfulCompletion,
					"CREATEDB and REPLICATION have no effect: there is only one database and no replication protocol")
			}
		case "connectionlimit":
			limit := int(d.Arg.GetInteger().GetIval())
			if limit < -1 {
				return sqlerr.New(sqlerr.InvalidParameter, "invalid connection limit: %d", limit)
			}
			access.SetConnectionLimit(u, limit)
		default:
			err = sqlerr.Unsupported("role option " + strings.ToUpper(d.Defname))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// members applies the IN ROLE, ROLE or ADMIN clause of CREATE ROLE, or the ADD USER or DROP USER
// clause of ALTER GROUP.
func (e *roleEdits) members(u *pb.User, d *pg.DefElem, add bool) error {
	names, err := rolesNamed(e.env, d.Arg.GetList().GetItems(), false)
	for i := 0; err == nil && i < len(names); i++ {
		switch {
		case d.Defname == "addroleto":
			err = e.join(u.Name, &pb.Membership{Role: names[i]})
		case add:
			err = e.join(names[i], &pb.Membership{Role: u.Name, Admin: d.Defname == "adminmembers"})
		default:
			err = e.leave(names[i], u.Name, nil)
		}
	}
	return err
}

// verifierOf returns the SCRAM verifier of a password, or "" for an empty one.
func verifierOf(password string) (string, error) {
	if password == "" {
		return "", nil
	}
	if len(password) == len("md5")+32 && strings.HasPrefix(password, "md5") {
		return "", sqlerr.Unsupported("an MD5-hashed password").WithHint("Specify the password in plain text or as a SCRAM-SHA-256 verifier.")
	}
	verifier, err := access.Verifier(password)
	if err != nil {
		return "", sqlerr.New(sqlerr.InvalidParameter, "%w", err)
	}
	return verifier, nil
}

// validUntil parses VALID UNTIL as Unix µs, with 0 for infinity.
func validUntil(ctx context.Context, env *stmt.Env, text string) (int64, error) {
	planning, done := env.BeginPlanning(ctx, "")
	defer done()
	v, err := textio.ParseText(planning, []byte(text), schema.TimestampTZ)
	if err != nil || v.I == math.MaxInt64 {
		return 0, err
	}
	return max(v.I, 1), nil
}

// attributePrefix marks a name in ALTER ROLE … SET as a custom role attribute, which security
// policies can read, instead of a session setting.
const attributePrefix = "attribute."

// setAttribute executes ALTER ROLE … SET attribute.name and RESET attribute.name.
func setAttribute(ctx context.Context, env *stmt.Env, ex *stmt.Execution, role, name string, v *pg.VariableSetStmt) error {
	e := newRoleEdits(env, ex)
	u, err := e.of(role)
	if err = cmp.Or(env.Authz.Require(access.Administer), err); err != nil {
		return err
	}
	attributes := map[string]string{}
	maps.Copy(attributes, u.Attributes)
	if delete(attributes, name); v.Kind == pg.VariableSetKind_VAR_SET_VALUE {
		if attributes[name], err = settings.JoinArguments(v.Args); err != nil {
			return err
		}
	}
	if err := access.CheckAttributes(attributes); err != nil {
		return sqlerr.New(sqlerr.InvalidParameter, "%v", err)
	}
	u.Attributes = attributes
	return e.apply(ctx)
}

// DropRole executes DROP ROLE.
func DropRole(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "DROP ROLE"
	d, a := p.Parsed.Node.GetDropRoleStmt(), env.Authz.Identity()
	var cmds []*pb.Command
	dropped := map[string]bool{}
	for _, n := range d.Roles {
		name := n.GetRoleSpec().GetRolename()
		u := a.Model.Role(name)
		if err := a.Current.MayChangeRole(u, nil); err != nil {
			return tag, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to drop role: %w", err)
		}
		switch {
		case access.Predefined(name):
			return tag, sqlerr.New(ddl.DependentObjects, "cannot drop role %s because it is required by the database system", name)
		case u == nil && d.MissingOk:
			ex.NoticeSkipped("role", name, false)
			continue
		case u == nil:
			return tag, sqlerr.New(sqlerr.UndefinedObject, "role %q does not exist", name)
		case name == a.User || name == a.SessionUser:
			return tag, sqlerr.New(objectInUse, "current user cannot be dropped")
		}
		for _, o := range env.Catalog().Objects() {
			if o.Kind == catalog.KindSettings && (o.Name == name+"@" || o.Name == name+"@"+env.Authz.Database) {
				cmds = append(cmds, ddl.DropObject(o))
			}
		}
		// In DROP ROLE a, b, the role b is no longer a member of a when its turn comes.
		u = proto.CloneOf(u)
		u.MemberOf = slices.DeleteFunc(u.MemberOf, func(m *pb.Membership) bool { return dropped[m.Role] })
		cmds, dropped[name] = append(cmds, access.PutRole(u, nil)), true
	}
	return tag, object.Apply(ctx, env, ex, ddl.DependentObjects, cmds...)
}
