package access

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/security/auth"
)

// EffectivePrivileges are the privileges of one login under one Model. They are immutable and safe
// for concurrent use.
type EffectivePrivileges struct {
	m *Model
	// name is the role that owns new objects, or "" if the login has no stored role.
	name   string
	given  []string        // directly assigned roles
	roles  []string        // direct and inherited roles, nearest first
	has    map[string]bool // the names in roles, plus Public, for membership tests
	super  bool
	bypass bool
	// fixedRole forbids SET ROLE, with which an application token could leave the policies of its role.
	fixedRole bool
	// actions holds the cluster-wide privileges, and tables the privileges that apply to every
	// table.
	actions, tables Privileges
	// login holds the rights before SET ROLE. It is nil for administrators and without SET ROLE.
	login *EffectivePrivileges
	// author holds the rights of the user who wrote the statements that the login runs (see
	// LimitedTo). It is nil if the login runs its own statements.
	author         *EffectivePrivileges
	attributes     map[string]string
	filters        map[string]string
	filteredTables map[string]uint32 // see auth.Principal.FilteredTables
	ownFilters     bool
	key            string
}

type privilegesKey struct {
	name, more string
	super      bool
}

// maxCachedRoles bounds a Model's cache of EffectivePrivileges by the roles that its entries list. An entry itself takes
// about as much memory as rolesPerEntry roles.
const maxCachedRoles, rolesPerEntry = 200_000, 10

// Of returns a principal's rights. A trusted principal is an administrator. A principal whose
// account was dropped or disabled has no privileges.
func (m *Model) Of(p *auth.Principal) *EffectivePrivileges {
	var e *EffectivePrivileges
	switch u := m.roles[p.User]; {
	case p.Trusted:
		e = m.cachedPrivileges(privilegesKey{super: true}, nil)
	case p.ApplicationSigned() && CheckSigningRoles(m.Role, p.Roles...) != nil:
		// The Gate is about to end the session, which must not use the role's new privileges until then.
		return &EffectivePrivileges{m: m, key: "nobody"}
	case hasReplacedRole(m.Role, p):
		return &EffectivePrivileges{m: m, key: "nobody"}
	case p.External:
		e = m.cachedPrivileges(privilegesKey{}, p.Roles)
	case !logsIn(p, u):
		return &EffectivePrivileges{m: m, key: "nobody"}
	default:
		e = m.cachedPrivileges(privilegesKey{name: p.User}, p.Roles)
	}
	if p.ApplicationSigned() {
		limited := *e
		limited.actions, limited.fixedRole, limited.key = e.actions&^administrative, true, e.key+" application"
		e = &limited
	}
	if len(p.Attributes)+len(p.Filters) == 0 {
		return e
	}
	own := *e
	own.attributes, own.filters, own.ownFilters = Attributes(p.Attributes), p.Filters, !p.AdminIssued()
	own.filteredTables = p.FilteredTables
	own.key += strconv.FormatBool(own.ownFilters)
	for _, table := range slices.Sorted(maps.Keys(p.Filters)) {
		own.key += strconv.Quote(table) + strconv.Quote(p.Filters[table]) + strconv.Itoa(int(p.FilteredTables[table]))
	}
	return &own
}

// OfRole returns a role's rights, even if it cannot log in. An empty name means an administrator.
func (m *Model) OfRole(name string) *EffectivePrivileges {
	if name == Public {
		return m.cachedPrivileges(privilegesKey{}, nil)
	}
	return m.cachedPrivileges(privilegesKey{name: name, super: name == ""}, nil)
}

func (m *Model) cachedPrivileges(of privilegesKey, claimed []string) *EffectivePrivileges {
	// A client chooses the roles of an author (see LimitedTo). An invented name must not get into the key, where it
	// could spell the role list of another login.
	var more []string
	for _, name := range claimed {
		if m.Exists(name) {
			more = append(more, name)
		}
	}
	of.more = strings.Join(more, "\x00")
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.privileges[of]
	if e == nil {
		if m.cachedRoles >= maxCachedRoles {
			clear(m.privileges)
			m.cachedRoles = 0
		}
		e = m.compute(of, more)
		m.cachedRoles += rolesPerEntry + len(e.given) + len(e.roles)
		m.privileges[of] = e
	}
	return e
}

func (m *Model) compute(of privilegesKey, more []string) *EffectivePrivileges {
	u := m.roles[of.name]
	e := &EffectivePrivileges{m: m, name: of.name, has: map[string]bool{Public: true}, super: of.super || u.GetAdmin(), bypass: u.GetBypassRowSecurity()}
	e.given = slices.DeleteFunc(append([]string{of.name}, more...), func(name string) bool { return !m.Exists(name) })
	e.roles = Reach(m.Role, e.given, inherits)
	var referenced []string
	for _, name := range e.roles {
		e.has[name] = true
		e.super = e.super || name == Administrator
		e.actions, e.tables = e.actions|predefined[name].actions, e.tables|predefined[name].tables
		if m.named[name] || Predefined(name) {
			referenced = append(referenced, name)
		}
	}
	if u.GetCreateRoles() {
		e.actions |= Roles
	}
	e.actions |= e.granted(Cluster, 0).Privileges
	if e.actions.Has(Operate) {
		e.actions |= Monitor
	}
	if slices.Sort(referenced); !e.super {
		// Logins with equal keys share cached plans. A role and its members can have the same
		// privileges but own different views and functions, so the key also includes the login's
		// own role name if an ACL or policy refers to it.
		e.key = fmt.Sprintf("%t%q", e.bypass, referenced)
		if m.named[of.name] {
			e.key += strconv.Quote(of.name)
		}
	}
	return e
}

// Key returns the part of a plan cache key that depends on privileges. Within one Model, logins
// with equal keys can share plans. The key excludes attributes, and is "" for an administrator
// without filters.
func (e *EffectivePrivileges) Key() string { return e.key }

// Model returns the Model that e was derived from.
func (e *EffectivePrivileges) Model() *Model { return e.m }

// Name returns the current role, or "" if the login has no stored role.
func (e *EffectivePrivileges) Name() string { return e.name }

// Superuser reports whether privilege checks and policies are bypassed. Token filters still apply.
func (e *EffectivePrivileges) Superuser() bool { return e.super }

// Roles returns the login's own and inherited roles.
func (e *EffectivePrivileges) Roles() []string { return e.roles }

// MemberRoles returns the roles of which the login is a member in any way, including its own.
func (e *EffectivePrivileges) MemberRoles() []string { return Reach(e.m.Role, e.given, AnyMembership) }

// UsableRoles returns the roles whose privileges the login can use, by inheritance or with SET ROLE.
func (e *EffectivePrivileges) UsableRoles() []string {
	return Reach(e.m.Role, e.given, func(u *pb.User, m *pb.Membership) bool { return inherits(u, m) || maySet(u, m) })
}

// OwnFilters reports whether the user, not an administrator, wrote the token's row filters. Such
// filters must not be able to read more data than the user's own statements can.
func (e *EffectivePrivileges) OwnFilters() bool { return e.ownFilters }

// Filters returns the token's row predicates by table name.
func (e *EffectivePrivileges) Filters() map[string]string { return e.filters }

// FilterWasFor reports whether the filter on a name was written for the table with the given ID, or for any table.
func (e *EffectivePrivileges) FilterWasFor(name string, table uint32) bool {
	was, recorded := e.filteredTables[name]
	return !recorded || was == table
}

// IsTenant reports whether other logins with the same user name may see other rows. That is so for a token that
// an application signed, that has row filters, or that has attributes but no stored role.
func (e *EffectivePrivileges) IsTenant() bool {
	return e.fixedRole || len(e.filters) > 0 || e.name == "" && len(e.attributes) > 0
}

// Can reports whether the login may perform a cluster-wide action. It is always false for a token
// with row filters.
func (e *EffectivePrivileges) Can(a Action) bool {
	return len(e.filters) == 0 && (e.super || e.actions.Has(a)) && (e.author == nil || e.author.Can(a))
}

// Trusts reports whether SQL written by author may run with all of the login's privileges. That is
// the case if author is an administrator or the login's own role.
func (e *EffectivePrivileges) Trusts(author *EffectivePrivileges) bool {
	return author.super || author.name != "" && author.name == e.name
}

// LimitedTo returns the rights for running statements that another user, author, wrote. Can,
// ReadsAll, CanViewStats and CanViewRole then return true only if they do for both e and author.
// Privileges on objects are not combined here: the caller must check them against Author as well.
func (e *EffectivePrivileges) LimitedTo(author *EffectivePrivileges) *EffectivePrivileges {
	own := *e
	own.author, own.key = author, e.key+" by "+author.key
	return &own
}

// Author returns the argument of LimitedTo, or nil if the rights are not limited.
func (e *EffectivePrivileges) Author() *EffectivePrivileges { return e.author }

// WithAuthor reports whether allowed is true for the login and, if the rights are limited, for the author too.
func (e *EffectivePrivileges) WithAuthor(allowed func(*EffectivePrivileges) bool) bool {
	return allowed(e) && (e.author == nil || allowed(e.author))
}

// ReadsAny reports whether the login and the author, if any, have SELECT on some column of a table.
func (e *EffectivePrivileges) ReadsAny(o Object) bool {
	return e.WithAuthor(func(p *EffectivePrivileges) bool { return p.OnAnyColumn(o).Has(Select) })
}

// HasAny reports whether the login and the author, if any, have some privilege on a relation.
func (e *EffectivePrivileges) HasAny(o Object) bool {
	return e.WithAuthor(func(p *EffectivePrivileges) bool { return p.OnAnyColumn(o) != 0 })
}

// CanViewRole reports whether a role may be listed to the login. Users who monitor the cluster see all
// roles. Other users see the predefined roles, their own roles, and the members of the roles that
// they administer.
func (e *EffectivePrivileges) CanViewRole(name string) bool {
	if e.author != nil && !e.author.CanViewRole(name) {
		return false
	}
	if Predefined(name) || e.Can(Monitor) || slices.Contains(e.MemberRoles(), name) {
		return true
	}
	return slices.ContainsFunc(e.m.roles[name].GetMemberOf(), func(m *pb.Membership) bool { return e.Administers(m.Role) })
}

// Has reports whether the login has the privileges of a role.
func (e *EffectivePrivileges) Has(role string) bool { return e.super || e.has[role] }

// Member reports whether the login is a member of a role in any way.
func (e *EffectivePrivileges) Member(role string) bool {
	return e.super || slices.Contains(e.MemberRoles(), role)
}

// CanSetRole reports whether SET ROLE is allowed.
func (e *EffectivePrivileges) CanSetRole(role string) bool {
	return e.super || !e.fixedRole && slices.Contains(Reach(e.m.Role, e.given, maySet), role)
}

// Administers reports whether the login may grant and revoke membership in role. Only superusers
// administer roles that confer superuser status.
func (e *EffectivePrivileges) Administers(role string) bool {
	if e.super || len(e.filters) > 0 {
		return e.Can(Administer)
	}
	isSuperuser := func(name string) bool { return name == Administrator || e.m.roles[name].GetAdmin() }
	return !slices.ContainsFunc(Reach(e.m.Role, []string{role}, AnyMembership), isSuperuser) &&
		slices.ContainsFunc(e.roles, func(own string) bool { return MembershipOf(e.m.roles[own], role).GetAdmin() })
}

// As returns the rights after SET ROLE. The login's masks, attributes and filters still apply,
// because they belong to the user rather than the role.
func (e *EffectivePrivileges) As(role string) *EffectivePrivileges {
	own := *e.m.OfRole(role)
	if !e.super {
		own.login = e
	}
	own.attributes, own.filters, own.ownFilters, own.key = e.attributes, e.filters, e.ownFilters, own.key+e.key
	own.filteredTables = e.filteredTables
	return &own
}

// Attribute returns the value of a user attribute, which policies can refer to. A value supplied at
// login takes precedence. Otherwise the login's roles are searched, direct roles before inherited
// ones.
func (e *EffectivePrivileges) Attribute(name string) (value string, ok bool) {
	if value, ok = e.attributes[name]; ok {
		return value, true
	}
	if e.login != nil {
		if value, ok = e.login.Attribute(name); ok {
			return value, true
		}
	}
	for _, role := range e.roles {
		if value, ok = e.m.roles[role].GetAttributes()[name]; ok {
			return value, true
		}
	}
	return "", false
}

// Owns reports whether the login may change and drop an object.
func (ep *EffectivePrivileges) Owns(o Object) bool {
	if ep.super {
		return true
	}
	e := ep.m.acls[o.key()]
	return e != nil && !e.broken && ep.has[e.acl.Owner]
}

// eachGrant calls f for each grant on o to one of the login's roles.
func (ep *EffectivePrivileges) eachGrant(o Object, f func(Grant)) {
	e := ep.m.acls[o.key()]
	if e != nil && len(ep.has) < len(e.byRole) {
		for role := range ep.has {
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
		if ep.has[g.Role] {
			f(g)
		}
	}
}

// granted returns the privileges and grant options that the login's roles hold on a column of o,
// including grants on o as a whole. If column is 0, only grants on the whole object count.
func (e *EffectivePrivileges) granted(o Object, column uint32) (sum Grant) {
	e.eachGrant(o, func(g Grant) {
		if g.Column == 0 || g.Column == column {
			sum.Privileges, sum.Options = sum.Privileges|g.Privileges, sum.Options|g.Options
		}
	})
	return sum
}

// On returns the privileges on a column, or on the whole object if column is 0.
func (e *EffectivePrivileges) On(o Object, column uint32) Privileges {
	if e.super {
		return o.Kind.Grantable()
	}
	p := e.granted(o, column).Privileges
	if e.Owns(o) {
		p |= o.Kind.All() &^ e.m.acls[o.key()].acl.Waived
	}
	switch o.Kind {
	case Table:
		if p |= e.tables | e.actions&(Operate|Monitor); o.Tenant != "" {
			p |= e.granted(TenantNamed(o.Tenant), 0).Privileges
		}
		if p.Has(Operate) {
			p |= Monitor
		}
	case Sequence:
		p |= e.tables & (Select | Update)
	case Schema:
		if e.tables != 0 {
			p |= Usage
		}
	}
	return p
}

// OnAnyColumn returns the privileges on a table or on some of its columns.
func (e *EffectivePrivileges) OnAnyColumn(o Object) Privileges {
	p := e.On(o, 0)
	e.eachGrant(o, func(g Grant) { p |= g.Privileges })
	return p
}

// Grantor chooses the role on whose behalf the login grants the privileges in want: the role with
// the most matching grant options, or "" for an owner or superuser. can is the subset of want that
// this role may grant.
func (e *EffectivePrivileges) Grantor(o Object, column uint32, want Privileges) (by string, can Privileges) {
	switch {
	case len(e.filters) > 0:
		return "", 0
	case e.super:
		return "", want
	case e.Owns(o):
		return "", want & o.Kind.All()
	}
	options := map[string]Privileges{}
	e.eachGrant(o, func(g Grant) {
		if g.Column == 0 || g.Column == column {
			options[g.Role] |= g.Options & want
		}
	})
	for _, role := range e.roles {
		if len(options[role].Each()) > len(can.Each()) {
			by, can = role, options[role]
		}
	}
	return by, can
}

// applies reports whether the login has one of the policy's roles and none of its excepted roles.
func (e *EffectivePrivileges) applies(p *Policy) bool {
	has := func(role string) bool { return e.has[role] }
	return slices.ContainsFunc(p.Roles, has) && !slices.ContainsFunc(p.Except, has)
}

// exempt reports whether the login bypasses a table's policies as a superuser or owner.
func (e *EffectivePrivileges) exempt(o Object) bool {
	return e.super || e.Owns(o) && !e.m.acls[o.key()].acl.Forced
}

// RowPolicies are the policies that apply to a login, table and command. A row must satisfy at
// least one permissive policy and all restrictive policies.
type RowPolicies struct{ Permissive, Restrictive []*Policy }

// Rows returns the policies for one of Select, Insert, Update and Delete; nil where all rows are allowed.
func (ep *EffectivePrivileges) Rows(o Object, command Privileges) *RowPolicies {
	e := ep.m.acls[o.key()]
	switch {
	case ep.super:
		return nil
	case o.Dropped, e != nil && e.broken || slices.ContainsFunc(ep.m.policies[o.ID], func(e *entry) bool { return e.broken }):
		return &RowPolicies{}
	case e == nil || !e.acl.RowSecurity || ep.bypass || ep.exempt(o):
		return nil
	}
	out := &RowPolicies{}
	for _, e := range ep.m.policies[o.ID] {
		switch p := e.policy; {
		case p.Mask != nil || !p.Commands.Has(command) || !ep.applies(p):
		case p.Restrictive:
			out.Restrictive = append(out.Restrictive, p)
		default:
			out.Permissive = append(out.Permissive, p)
		}
	}
	return out
}

// Masks returns the masks that apply to the login, by column ID.
func (ep *EffectivePrivileges) Masks(o Object) (out map[uint32]*Policy) {
	if ep.login != nil {
		out = ep.login.Masks(o)
	}
	for _, e := range ep.m.policies[o.ID] {
		p := e.policy
		if p.Mask == nil || e.broken || !ep.applies(p) || ep.exempt(o) {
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
func (e *EffectivePrivileges) Restricted(o Object) bool {
	return e.Rows(o, Select) != nil || len(e.Masks(o)) > 0
}

// ReadsAll reports whether the login may read a table unrestricted, and hence any derived data.
func (e *EffectivePrivileges) ReadsAll(o Object) bool {
	if e.author != nil && !e.author.ReadsAll(o) {
		return false
	}
	return len(e.filters) == 0 && e.On(o, 0).Has(Select) && e.On(e.m.Schema(o.Schema), 0).Has(Usage) && !e.Restricted(o)
}

// CanViewStats reports whether the login may see a table's counts and sizes. They leak information
// about hidden rows, so a restricted reader needs Operate.
func (e *EffectivePrivileges) CanViewStats(o Object) bool {
	if e.author != nil && !e.author.CanViewStats(o) {
		return false
	}
	need := Monitor
	if e.OnAnyColumn(o).Has(Select) && e.Restricted(o) {
		need = Operate
	}
	return e.ReadsAll(o) || len(e.filters) == 0 && e.On(o, 0).Has(need)
}

// Fingerprint returns a string that changes whenever the login's read access to o changes.
func (e *EffectivePrivileges) Fingerprint(o Object) string {
	var attributes []map[string]string
	for _, role := range e.roles {
		if a := policyAttributes(e.m.roles[role]); len(a) > 0 && e.Restricted(o) {
			attributes = append(attributes, a)
		}
	}
	return fmt.Sprint(e.PlanFingerprint(o), attributes)
}

// PlanFingerprint is like Fingerprint, but excludes attributes, so it is the same for logins that share plans.
func (e *EffectivePrivileges) PlanFingerprint(o Object) string {
	var columns []uint32
	e.eachGrant(o, func(g Grant) {
		if g.Privileges.Has(Select) {
			columns = append(columns, g.Column)
		}
	})
	slices.Sort(columns)
	policies, rows := slices.Collect(maps.Values(e.Masks(o))), e.Rows(o, Select)
	if rows != nil {
		policies = slices.Concat(policies, rows.Permissive, rows.Restrictive)
	}
	var texts []string
	for _, p := range policies {
		texts = append(texts, fmt.Sprint(p.Restrictive, p.Using, p.Mask))
	}
	slices.Sort(texts)
	return fmt.Sprint(e.On(o, 0).Has(Select), e.On(e.m.Schema(o.Schema), 0).Has(Usage), slices.Compact(columns), rows != nil, texts)
}

// MayChangeRole returns an error unless the login may replace old (nil to create) with next (nil to
// drop). It does not check memberships; see Administers.
func (e *EffectivePrivileges) MayChangeRole(old, next *pb.User) error {
	switch {
	case e.Can(Administer):
		return nil
	case old.GetAdmin() || next.GetAdmin():
		return fmt.Errorf("only administrators can create, alter or drop administrators")
	case !e.Can(Roles):
		return fmt.Errorf("the CREATEROLE attribute is required")
	case old != nil && !e.Administers(old.Name):
		return fmt.Errorf("the ADMIN option on role %q is required", old.Name)
	case next != nil && next.BypassRowSecurity != old.GetBypassRowSecurity():
		return fmt.Errorf("only administrators can change the BYPASSRLS attribute")
	case next != nil && !maps.Equal(policyAttributes(next), policyAttributes(old)):
		return fmt.Errorf("only administrators can set user attributes, because policies depend on them")
	}
	return nil
}
