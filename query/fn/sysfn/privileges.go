package sysfn

import (
	"cmp"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// privileges lists the privileges of one kind of object.
type privileges struct {
	kind string
	all  []string
	// id is the OID alias type, such as regclass, that resolves object names. It is TypeInvalid if
	// names are not resolved.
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
func registerPrivileges(r *fn.Registry) {
	for i := range privilegesOf {
		p := &privilegesOf[i]
		for _, sig := range []string{"(text,text)", "(oid,text)", "(name,text,text)", "(name,oid,text)", "(oid,text,text)", "(oid,oid,text)"} {
			r.Row("has_"+p.kind+"_privilege"+sig+" bool session", func(c *fn.Call, i int) error { return p.has(c, i, len(c.Args)-2) })
		}
	}
	column := privileges{"column", cellPrivileges, schema.TypeRegclass}
	for _, sig := range []string{
		"(text,text,text)", "(text,int2,text)", "(oid,text,text)", "(oid,int2,text)", "(name,text,text,text)", "(name,text,int2,text)",
		"(name,oid,text,text)", "(name,oid,int2,text)", "(oid,text,text,text)", "(oid,text,int2,text)", "(oid,oid,text,text)", "(oid,oid,int2,text)",
	} {
		r.Row("has_column_privilege"+sig+" bool session", func(c *fn.Call, i int) error { return column.has(c, i, len(c.Args)-3) })
	}
	for _, sig := range []string{"(name,text)", "(oid,text)", "(name,name,text)", "(name,oid,text)", "(oid,name,text)", "(oid,oid,text)"} {
		r.Row("pg_has_role"+sig+" bool session", hasRole)
	}
	for _, sig := range []string{"(oid)", "(text)"} {
		r.Row("row_security_active"+sig+" bool session", func(c *fn.Call, i int) error {
			return withSession(c, func(p fn.Session) error {
				table, _, err := privilegesOf[0].object(c, i, 0)
				if err != nil {
					return err
				}
				return c.PutBool(p.RowSecurity(table))
			})
		})
	}
	r.Row("user_attribute(text) text session", func(c *fn.Call, i int) error {
		return withSession(c, func(p fn.Session) error {
			if value, ok := p.Attribute(c.Str(0, i)); ok {
				return c.PutStr(value)
			}
			return c.PutNull()
		})
	})
}

// has implements has_<kind>_privilege. The result is true if the user has any of the privileges
// listed in the last argument, and NULL for an unknown OID. object is the index of the object
// argument; it is 1 if the call names a user, and 0 otherwise.
func (p *privileges) has(c *fn.Call, i, object int) error {
	return withSession(c, func(s fn.Session) (err error) {
		q := fn.PrivilegeCheck{Kind: p.kind}
		if object > 0 {
			if q.User, err = roleArg(c, i, 0); err != nil {
				return err
			}
		}
		there := false
		if q.Object, there, err = p.object(c, i, object); err != nil {
			return err
		}
		if p.kind == "column" && c.Args[object+1].Kind() == schema.KindBytes {
			q.Column = c.Str(object+1, i)
		} else if p.kind == "column" {
			q.Number = int(c.Int32(object+1, i))
		}
		has := false
		for word := range strings.SplitSeq(c.Str(len(c.Args)-1, i), ",") {
			if err := c.Ctx.Canceled(); err != nil { // a check can visit every column
				return err
			}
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
		return c.PutBool(has)
	})
}

func unknownPrivilege(word string) error {
	return sqlerr.New(sqlerr.InvalidParameter, "unrecognized privilege type: %q", strings.TrimSpace(word))
}

// hasRole implements pg_has_role.
func hasRole(c *fn.Call, i int) error {
	return withSession(c, func(s fn.Session) (err error) {
		n, user := len(c.Args), ""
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
		for word := range strings.SplitSeq(c.Str(n-1, i), ",") {
			if err := c.Ctx.Canceled(); err != nil { // a check can visit every role
				return err
			}
			how, option, _ := strings.Cut(strings.ToLower(strings.TrimSpace(word)), " ")
			if !slices.Contains([]string{"member", "usage", "set"}, how) || !slices.Contains([]string{"", "with admin option", "with grant option"}, option) {
				return unknownPrivilege(word)
			}
			if option != "" {
				how = "admin"
			}
			has = has || s.HasRole(user, role, how)
		}
		return c.PutBool(has)
	})
}

// roleArg resolves an argument, a role name or OID, to a role name.
func roleArg(c *fn.Call, i, arg int) (string, error) {
	if c.Args[arg].Kind() == schema.KindInt64 {
		name, _ := c.Ctx.Session.RoleName(uint32(c.Int64(arg, i)))
		return cmp.Or(name, "public"), nil // as in PostgreSQL, an unknown OID has the privileges of PUBLIC
	}
	name := c.Str(arg, i)
	if _, ok := textio.LookupRole(c.Ctx, name); !ok && name != "public" {
		return "", sqlerr.New(sqlerr.UndefinedObject, "role %q does not exist", name)
	}
	return name, nil
}

// object resolves the object argument. An unknown name is an error, but an unknown OID is not.
func (p *privileges) object(c *fn.Call, i, arg int) (oid uint32, exists bool, err error) {
	switch {
	case p.id == schema.TypeInvalid:
		return 0, true, nil
	case c.Args[arg].Kind() == schema.KindInt64:
		oid = uint32(c.Int64(arg, i))
		_, exists = textio.RegName(c.Ctx, p.id, oid)
		return oid, exists, nil
	}
	oid, err = textio.LookupReg(c.Ctx, c.Str(arg, i), p.id)
	return oid, err == nil, err
}
