package fn

import (
	"cmp"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// PrivilegeChecker is the part of Session that reports privileges. The user "" is the session's own.
type PrivilegeChecker interface {
	// Allowed implements the has_…_privilege functions. known is false if the column does not
	// exist.
	Allowed(q PrivilegeCheck) (allowed, known bool)
	// HasRole implements pg_has_role. how is member, usage, set or admin.
	HasRole(user, role, how string) bool
	// RowSecurity reports whether row-level security applies to a table for this session.
	RowSecurity(table uint32) bool
	// Attribute returns an attribute of the session's user.
	Attribute(name string) (value string, ok bool)
	// SessionUser returns the user who logged in, regardless of SET ROLE.
	SessionUser() string
}

// PrivilegeCheck describes a test for a privilege, or for its grant option if Option is set.
type PrivilegeCheck struct {
	User string
	// Kind is the object kind in the function's name: table, any_column, schema, …
	Kind   string
	Object uint32 // 0 for kinds without OIDs
	// Column identifies a column by name. If it is empty, Number is the 1-based position.
	Column    string
	Number    int
	Privilege string // in lower case
	Option    bool
}

// privileges lists the privileges of one kind of object.
type privileges struct {
	kind string
	all  []string
	// id is the reg type that resolves object names, or TypeInvalid if they are not resolved.
	id schema.TypeID
}

var (
	tablePrivileges = []string{"select", "insert", "update", "delete", "truncate", "references", "trigger"}
	cellPrivileges  = []string{"select", "insert", "update", "references"}
	onlyUsage       = []string{"usage"}
)

var privilegesOf = []privileges{
	{"table", append(tablePrivileges, "operate", "monitor"), schema.TypeRegclass},
	{"any_column", cellPrivileges, schema.TypeRegclass},
	{"sequence", []string{"select", "usage", "update"}, schema.TypeRegclass},
	{"schema", []string{"usage", "create"}, schema.TypeRegnamespace},
	{"database", []string{"connect", "temporary", "temp", "create", "operate", "monitor", "keys", "audit", "erase"}, schema.TypeInvalid},
	{"function", []string{"execute"}, schema.TypeRegproc},
	{"type", onlyUsage, schema.TypeRegtype},
	{"language", onlyUsage, schema.TypeInvalid},
	{"tablespace", []string{"create"}, schema.TypeInvalid},
	{"server", onlyUsage, schema.TypeInvalid},
	{"foreign_data_wrapper", onlyUsage, schema.TypeInvalid},
}

// registerPrivileges registers has_…_privilege.
func registerPrivileges(r *registry) {
	for i := range privilegesOf {
		p := &privilegesOf[i]
		for _, sig := range []string{"(text,text)", "(oid,text)", "(name,text,text)", "(name,oid,text)", "(oid,text,text)", "(oid,oid,text)"} {
			r.row("has_"+p.kind+"_privilege"+sig+" bool session", func(c *call, i int) error { return p.has(c, i, len(c.args)-2) })
		}
	}
	column := privileges{"column", cellPrivileges, schema.TypeRegclass}
	for _, sig := range []string{
		"(text,text,text)", "(text,int2,text)", "(oid,text,text)", "(oid,int2,text)", "(name,text,text,text)", "(name,text,int2,text)",
		"(name,oid,text,text)", "(name,oid,int2,text)", "(oid,text,text,text)", "(oid,text,int2,text)", "(oid,oid,text,text)", "(oid,oid,int2,text)",
	} {
		r.row("has_column_privilege"+sig+" bool session", func(c *call, i int) error { return column.has(c, i, len(c.args)-3) })
	}
	for _, sig := range []string{"(name,text)", "(oid,text)", "(name,name,text)", "(name,oid,text)", "(oid,name,text)", "(oid,oid,text)"} {
		r.row("pg_has_role"+sig+" bool session", hasRole)
	}
	for _, sig := range []string{"(oid)", "(text)"} {
		r.row("row_security_active"+sig+" bool session", func(c *call, i int) error {
			return withSession(c, func(p Session) error {
				table, _, err := privilegesOf[0].object(c, i, 0)
				if err != nil {
					return err
				}
				return c.putBool(p.RowSecurity(table))
			})
		})
	}
	r.row("user_attribute(text) text session", func(c *call, i int) error {
		return withSession(c, func(p Session) error {
			if value, ok := p.Attribute(c.str(0, i)); ok {
				return c.putStr(value)
			}
			return c.PutNull()
		})
	})
}

// has appends whether a user has any of the privileges listed in the last argument. object is the
// index of the object argument, which an optional user precedes. An unknown OID yields NULL.
func (p *privileges) has(c *call, i, object int) error {
	return withSession(c, func(s Session) (err error) {
		q := PrivilegeCheck{Kind: p.kind}
		if object > 0 {
			if q.User, err = roleArg(c, i, 0); err != nil {
				return err
			}
		}
		there := false
		if q.Object, there, err = p.object(c, i, object); err != nil {
			return err
		}
		if p.kind == "column" && c.args[object+1].Kind() == schema.KindBytes {
			q.Column = c.str(object+1, i)
		} else if p.kind == "column" {
			q.Number = int(c.Int32(object+1, i))
		}
		has := false
		for word := range strings.SplitSeq(c.str(len(c.args)-1, i), ",") {
			q.Privilege, q.Option = strings.CutSuffix(strings.ToLower(strings.TrimSpace(word)), " with grant option")
			if !slices.Contains(p.all, q.Privilege) {
				return unknownPrivilege(word)
			}
			allowed, known := s.Allowed(q)
			if there && !known && q.Column != "" {
				return sqlerr.New(sqlerr.UndefinedColumn, "column %q does not exist", q.Column)
			}
			has, there = has || allowed, there && known
		}
		if !there {
			return c.PutNull()
		}
		return c.putBool(has)
	})
}

func unknownPrivilege(word string) error {
	return sqlerr.New(sqlerr.InvalidParameter, "unrecognized privilege type: %q", strings.TrimSpace(word))
}

// hasRole implements pg_has_role.
func hasRole(c *call, i int) error {
	return withSession(c, func(s Session) (err error) {
		n, user := len(c.args), ""
		if n == 3 {
			if user, err = roleArg(c, i, 0); err != nil {
				return err
			}
		}
		role, err := roleArg(c, i, n-2)
		if err != nil {
			return err
		}
		has := false
		for word := range strings.SplitSeq(c.str(n-1, i), ",") {
			how, option, _ := strings.Cut(strings.ToLower(strings.TrimSpace(word)), " ")
			if !slices.Contains([]string{"member", "usage", "set"}, how) || !slices.Contains([]string{"", "with admin option", "with grant option"}, option) {
				return unknownPrivilege(word)
			}
			if option != "" {
				how = "admin"
			}
			has = has || s.HasRole(user, role, how)
		}
		return c.putBool(has)
	})
}

// roleArg returns the name of the role that an argument names.
func roleArg(c *call, i, arg int) (string, error) {
	if c.args[arg].Kind() == schema.KindInt64 {
		name, _ := c.ctx.Session.RoleName(uint32(c.Int64(arg, i)))
		return cmp.Or(name, "public"), nil // as in PostgreSQL, an unknown OID has the privileges of PUBLIC
	}
	name := c.str(arg, i)
	if _, ok := lookupRole(c.ctx, name); !ok && name != "public" {
		return "", sqlerr.New(sqlerr.UndefinedObject, "role %q does not exist", name)
	}
	return name, nil
}

// object resolves the object argument. An unknown name is an error, but an unknown OID is not.
func (p *privileges) object(c *call, i, arg int) (oid uint32, there bool, err error) {
	switch {
	case p.id == schema.TypeInvalid:
		return 0, true, nil
	case c.args[arg].Kind() == schema.KindInt64:
		oid = uint32(c.Int64(arg, i))
		_, there = regName(c.ctx, p.id, oid)
		return oid, there, nil
	}
	oid, err = lookupReg(c.ctx, c.str(arg, i), p.id)
	return oid, err == nil, err
}
