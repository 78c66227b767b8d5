package access

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/security/auth"
)

// Rights are the effective privileges of one login under one Model. They are immutable and safe for
// concurrent use.
type Rights struct {
	m *Model
	// name is the role that owns new objects, or "" if the login has no stored role.
	name   string
	given  []string        // directly assigned roles
	roles  []string        // direct and inherited roles, nearest first
	has    map[string]bool // the names in roles, plus Public, for membership tests
	super  bool
	bypass bool
	// actions holds the cluster-wide privileges, and tables the privileges that apply to every
	// table.
	actions, tables Privileges
	// login holds the rights before SET ROLE. It is nil for administrators and without SET ROLE.
	login *Rights
	// author holds the rights of the user who wrote the statements that the login runs (see
	// LimitedTo). It is nil if the login runs its own statements.
	author     *Rights
	attributes map[string]string
	filters    map[string]string
	ownFilters bool
	key        string
}

type rightsKey struct {
	name, more string
	super      bool
}

// maxRights bounds a Model's cache of Rights.
const maxRights = 10_000

// Of returns a principal's rights. A trusted principal is an administrator. A principal whose
// account was dropped or disabled has no privileges.
func (m *Model) Of(p *auth.Principal) *Rights {
	var r *Rights
	switch u := m.roles[p.User]; {
	case p.Trusted:
		r = m.cachedRights(rightsKey{super: true}, nil)
	case p.External:
		r = m.cachedRights(rightsKey{more: strings.Join(p.Roles, ":")}, p.Roles)
	case !logsIn(p, u):
		return &Rights{m: m, key: "nobody"}
	default:
		r = m.cachedRights(rightsKey{name: p.User, more: strings.Join(p.Roles, ":")}, p.Roles)
	}
	if len(p.Attributes)+len(p.Filters) == 0 {
		return r
	}
	own := *r
	own.attributes, own.filters, own.ownFilters = Attributes(p.Attributes), p.Filters, !p.AdminIssued()
	own.key += strconv.FormatBool(own.ownFilters)
	for _, table := range slices.Sorted(maps.Keys(p.Filters)) {
		own.key += strconv.Quote(table) + strconv.Quote(p.Filters[table])
	}
	return &own
}

// OfRole returns a role's rights, even if it cannot log in. An empty name means an administrator.
func (m *Model) OfRole(name string) *Rights {
	if name == Public {
		return m.cachedRights(rightsKey{}, nil)
	}
	return m.cachedRights(rightsKey{name: name, super: name == ""}, nil)
}

func (m *Model) cachedRights(of rightsKey, more []string) *Rights {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.rights[of]
	if r == nil {
		if len(m.rights) >= maxRights {
			clear(m.rights)
		}
		r = m.compute(of, more)
		m.rights[of] = r
	}
	return r
}

func (m *Model) compute(of rightsKey, more []string) *Rights {
	u := m.roles[of.name]
	r := &Rights{m: m, name: of.name, has: map[string]bool{Public: true}, super: of.super || u.GetAdmin(), bypass: u.GetBypassRowSecurity()}
	r.given = slices.DeleteFunc(append([]string{of.name}, more...), func(name string) bool { return !m.Exists(name) })
	r.roles = Reach(m.Role, r.given, inherits)
	var referenced []string
	for _, name := range r.roles {
		r.has[name] = true
		r.super = r.super || name == Administrator
		r.actions, r.tables = r.actions|predefined[name].actions, r.tables|predefined[name].tables
		if m.named[name] || Predefined(name) {
			referenced = append(referenced, name)
		}
	}
	if u.GetCreateRoles() {
		r.actions |= Roles
	}
	r.actions |= r.granted(Cluster, 0).Privileges
	if r.actions.Has(Operate) {
		r.actions |= Monitor
	}
	if slices.Sort(referenced); !r.super {
		// Logins with equal keys share cached plans. A role and its members can have the same
		// privileges but own different views and functions, so the key also includes the login's
		// own role name if an ACL or policy refers to it.
		r.key = fmt.Sprintf("%t%q", r.bypass, referenced)
		if m.named[of.name] {
			r.key += strconv.Quote(of.name)
		}
	}
	return r
}

// Key returns the part of a plan cache key that depends on privileges. Within one Model, logins
// with equal keys can share plans. The key excludes attributes, and is "" for an administrator
// without filters.
func (r *Rights) Key() string { return r.key }

// Model returns the Model that r was derived from.
func (r *Rights) Model() *Model { return r.m }

// Name returns the current role, or "" if the login has no stored role.
func (r *Rights) Name() string { return r.name }

// Superuser reports whether privilege checks and policies are bypassed. Token filters still apply.
func (r *Rights) Superuser() bool { return r.super }

// Roles returns the login's own and inherited roles.
func (r *Rights) Roles() []string { return r.roles }

// OwnFilters reports whether the user, not an administrator, wrote the token's row filters. Such
// filters must not be able to read more data than the user's own statements can.
func (r *Rights) OwnFilters() bool { return r.ownFilters }

// Filters returns the token's row predicates by table name.
func (r *Rights) Filters() map[string]string { return r.filters }

// Can reports whether the login may perform a cluster-wide action. It is always false for a token
// with row filters.
func (r *Rights) Can(a Action) bool {
	return len(r.filters) == 0 && (r.super || r.actions.Has(a)) && (r.author == nil || r.author.Can(a))
}

// Trusts reports whether SQL written by author may run with all of the login's privileges. That is
// the case if author is an administrator or the login's own role.
func (r *Rights) Trusts(author *Rights) bool {
	return author.super || author.name != "" && author.name == r.name
}

// LimitedTo returns the rights for running statements that another user, author, wrote. Can,
// ReadsAll, CanViewStats and CanViewRole then return true only if they do for both r and author.
// Privileges on objects are not combined here: the caller must check them against Author as well.
func (r *Rights) LimitedTo(author *Rights) *Rights {
	own := *r
	own.author, own.key = author, r.key+" by "+author.key
	return &own
}

// Author returns the argument of LimitedTo, or nil if the rights are not limited.
func (r *Rights) Author() *Rights { return r.author }

// CanViewRole reports whether a role may be listed to the login. Users who monitor the cluster see all
// roles. Other users see the predefined roles, their own roles, and the members of the roles that
// they administer.
func (r *Rights) CanViewRole(name string) bool {
	if r.author != nil && !r.author.CanViewRole(name) {
		return false
	}
	if Predefined(name) || r.Can(Monitor) || slices.Contains(Reach(r.m.Role, r.given, AnyMembership), name) {
		return true
	}
	return slices.ContainsFunc(r.m.roles[name].GetMemberOf(), func(m *pb.Membership) bool { return r.Administers(m.Role) })
}

// Has reports whether the login has the privileges of a role.
func (r *Rights) Has(role string) bool { return r.super || r.has[role] }

// Member reports whether the login is a member of a role in any way.
func (r *Rights) Member(role string) bool {
	return r.super || slices.Contains(Reach(r.m.Role, r.given, AnyMembership), role)
}

// CanSetRole reports whether SET ROLE is allowed.
func (r *Rights) CanSetRole(role string) bool {
	return r.super || slices.Contains(Reach(r.m.Role, r.given, maySet), role)
}

// Administers reports whether the login may grant and revoke membership in role. Only superusers
// administer roles that confer superuser status.
func (r *Rights) Administers(role string) bool {
	if r.super || len(r.filters) > 0 {
		return r.Can(Administer)
	}
	isSuperuser := func(name string) bool { return name == Administrator || r.m.roles[name].GetAdmin() }
	return !slices.ContainsFunc(Reach(r.m.Role, []string{role}, AnyMembership), isSuperuser) &&
		slices.ContainsFunc(r.roles, func(own string) bool { return MembershipOf(r.m.roles[own], role).GetAdmin() })
}

// As returns the rights after SET ROLE. The login's masks, attributes and filters still apply,
// because they belong to the user rather than the role.
func (r *Rights) As(role string) *Rights {
	own := *r.m.OfRole(role)
	if !r.super {
		own.login = r
	}
	own.attributes, own.filters, own.ownFilters, own.key = r.attributes, r.filters, r.ownFilters, own.key+r.key
	return &own
}

// Attribute returns the value of a user attribute, which policies can refer to. A value supplied at
// login takes precedence. Otherwise the login's roles are searched, direct roles before inherited
// ones.
func (r *Rights) Attribute(name string) (value string, ok bool) {
	if value, ok = r.attributes[name]; ok {
		return value, true
	}
	if r.login != nil {
		if value, ok = r.login.Attribute(name); ok {
			return value, true
		}
	}
	for _, role := range r.roles {
		if value, ok = r.m.roles[role].GetAttributes()[name]; ok {
			return value, true
		}
	}
	return "", false
}

// Owns reports whether the login may change and drop an object.
func (r *Rights) Owns(o Object) bool {
	if r.super {
		return true
	}
	e := r.m.acls[o.key()]
	return e != nil && !e.broken && r.has[e.acl.Owner]
}

// eachGrant calls f for each grant on o to one of the login's roles.
func (r *Rights) eachGrant(o Object, f func(Grant)) {
	e := r.m.acls[o.key()]
	if e != nil && len(r.has) < len(e.byRole) {
		for role := range r.has {
			for _, g := range e.byRole[role] {
				f(g)
			}
		}
		return
	}
	var grants []Grant
	if e == nil {
		grants = initial(o).Grants
	} else if !e.broken {
		grants = e.acl.Grants
	}
	for _, g := range grants {
		if r.has[g.Role] {
			f(g)
		}
	}
}

// granted returns the privileges and grant options that the login's roles hold on a column of o,
// including grants on o as a whole. If column is 0, only grants on the whole object count.
func (r *Rights) granted(o Object, column uint32) (sum Grant) {
	r.eachGrant(o, func(g Grant) {
		if g.Column == 0 || g.Column == column {
			sum.Privileges, sum.Options = sum.Privileges|g.Privileges, sum.Options|g.Options
		}
	})
	return sum
}

// On returns the privileges on a column, or on the whole object if column is 0.
func (r *Rights) On(o Object, column uint32) Privileges {
	if r.super {
		return o.Kind.Grantable()
	}
	p := r.granted(o, column).Privileges
	if r.Owns(o) {
		p |= o.Kind.All() &^ r.m.acls[o.key()].acl.Waived
	}
	switch o.Kind {
	case Table:
		if p |= r.tables | r.actions&(Operate|Monitor); o.Tenant != "" {
			p |= r.granted(TenantNamed(o.Tenant), 0).Privileges
		}
		if p.Has(Operate) {
			p |= Monitor
		}
	case Sequence:
		p |= r.tables & (Select | Update)
	case Schema:
		if r.tables != 0 {
			p |= Usage
		}
	}
	return p
}

// OnAnyColumn returns the privileges on a table or on some of its columns.
func (r *Rights) OnAnyColumn(o Object) Privileges {
	p := r.On(o, 0)
	r.eachGrant(o, func(g Grant) { p |= g.Privileges })
	return p
}

// Grantor chooses the role on whose behalf the login grants the privileges in want: the role with
// the most matching grant options, or "" for an owner or superuser. can is the subset of want that
// this role may grant.
func (r *Rights) Grantor(o Object, column uint32, want Privileges) (by string, can Privileges) {
	switch {
	case len(r.filters) > 0:
		return "", 0
	case r.super:
		return "", want
	case r.Owns(o):
		return "", want & o.Kind.All()
	}
	options := map[string]Privileges{}
	r.eachGrant(o, func(g Grant) {
		if g.Column == 0 || g.Column == column {
			options[g.Role] |= g.Options & want
		}
	})
	for _, role := range r.roles {
		if len(options[role].Each()) > len(can.Each()) {
			by, can = role, options[role]
		}
	}
	return by, can
}

// applies reports whether the login has one of the policy's roles and none of its excepted roles.
func (r *Rights) applies(p *Policy) bool {
	has := func(role string) bool { return r.has[role] }
	return slices.ContainsFunc(p.Roles, has) && !slices.ContainsFunc(p.Except, has)
}

// exempt reports whether the login bypasses a table's policies as a superuser or owner.
func (r *Rights) exempt(o Object) bool { return r.super || r.Owns(o) && !r.m.acls[o.key()].acl.Forced }

// RowPolicies are the policies that apply to a login, table and command. A row must satisfy at
// least one permissive policy and all restrictive policies.
type RowPolicies struct{ Permissive, Restrictive []*Policy }

// Rows returns the policies for one of Select, Insert, Update and Delete; nil where all rows are allowed.
func (r *Rights) Rows(o Object, command Privileges) *RowPolicies {
	e := r.m.acls[o.key()]
	switch {
	case r.super:
		return nil
	case e != nil && e.broken || slices.ContainsFunc(r.m.policies[o.ID], func(e *entry) bool { return e.broken }):
		return &RowPolicies{}
	case e == nil || !e.acl.RowSecurity || r.bypass || r.exempt(o):
		return nil
	}
	out := &RowPolicies{}
	for _, e := range r.m.policies[o.ID] {
		switch p := e.policy; {
		case p.Mask != nil || !p.Commands.Has(command) || !r.applies(p):
		case p.Restrictive:
			out.Restrictive = append(out.Restrictive, p)
		default:
			out.Permissive = append(out.Permissive, p)
		}
	}
	return out
}

// Masks returns the masks that apply to the login, by column ID.
func (r *Rights) Masks(o Object) (out map[uint32]*Policy) {
	if r.login != nil {
		out = r.login.Masks(o)
	}
	for _, e := range r.m.policies[o.ID] {
		p := e.policy
		if p.Mask == nil || e.broken || !r.applies(p) || r.exempt(o) {
			continue
		}
		if out == nil {
			out = map[uint32]*Policy{}
		}
		if other := out[p.Mask.Column]; other == nil || p.Mask.before(other.Mask) {
			out[p.Mask.Column] = p
		}
	}
	return out
}

// Restricted reports whether policies hide rows or values of a table from the login.
func (r *Rights) Restricted(o Object) bool { return r.Rows(o, Select) != nil || len(r.Masks(o)) > 0 }

// ReadsAll reports whether the login may read a table unrestricted, and hence any derived data.
func (r *Rights) ReadsAll(o Object) bool {
	if r.author != nil && !r.author.ReadsAll(o) {
		return false
	}
	return len(r.filters) == 0 && r.On(o, 0).Has(Select) && r.On(r.m.Schema(o.Schema), 0).Has(Usage) && !r.Restricted(o)
}

// CanViewStats reports whether the login may see a table's counts and sizes. They leak information
// about hidden rows, so a restricted reader needs Operate.
func (r *Rights) CanViewStats(o Object) bool {
	if r.author != nil && !r.author.CanViewStats(o) {
		return false
	}
	need := Monitor
	if r.OnAnyColumn(o).Has(Select) && r.Restricted(o) {
		need = Operate
	}
	return r.ReadsAll(o) || len(r.filters) == 0 && r.On(o, 0).Has(need)
}

// Fingerprint returns a string that changes whenever the login's read access to o changes.
func (r *Rights) Fingerprint(o Object) string {
	var columns []uint32
	r.eachGrant(o, func(g Grant) {
		if g.Privileges.Has(Select) {
			columns = append(columns, g.Column)
		}
	})
	slices.Sort(columns)
	policies, rows := slices.Collect(maps.Values(r.Masks(o))), r.Rows(o, Select)
	if rows != nil {
		policies = slices.Concat(policies, rows.Permissive, rows.Restrictive)
	}
	var texts []string
	for _, p := range policies {
		texts = append(texts, fmt.Sprint(p.Restrictive, p.Using, p.Mask))
	}
	slices.Sort(texts)
	var attributes []map[string]string
	for _, role := range r.roles {
		if a := policyAttributes(r.m.roles[role]); len(a) > 0 && len(policies) > 0 {
			attributes = append(attributes, a)
		}
	}
	return fmt.Sprint(r.On(o, 0).Has(Select), r.On(r.m.Schema(o.Schema), 0).Has(Usage), slices.Compact(columns), rows != nil, texts, attributes)
}

// MayChangeRole returns an error unless the login may replace old (nil to create) with next (nil to
// drop). It does not check memberships; see Administers.
func (r *Rights) MayChangeRole(old, next *pb.User) error {
	switch {
	case r.Can(Administer):
		return nil
	case old.GetAdmin() || next.GetAdmin():
		return fmt.Errorf("only administrators can create, alter or drop administrators")
	case !r.Can(Roles):
		return fmt.Errorf("the CREATEROLE attribute is required")
	case old != nil && !r.Administers(old.Name):
		return fmt.Errorf("the ADMIN option on role %q is required", old.Name)
	case next != nil && next.BypassRowSecurity != old.GetBypassRowSecurity():
		return fmt.Errorf("only administrators can change the BYPASSRLS attribute")
	case next != nil && !maps.Equal(policyAttributes(next), policyAttributes(old)):
		return fmt.Errorf("only administrators can set user attributes, because policies depend on them")
	}
	return nil
}
