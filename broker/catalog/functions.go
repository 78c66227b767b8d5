package catalog

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// userProc is the pg_proc row of a user-defined function.
type userProc struct {
	*object
	in       []uint32 // types of the parameters
	all      []uint32 // parameter types, then result column types; nil without result columns
	names    []string
	modes    []string
	result   uint32
	defaults []string // default expressions of the trailing parameters
}

const oidRecord = 2249

func typeOIDOf(name string) uint32 { return columnOf(Column{Type: name}).Type.OID() }

func procOf(o *object) userProc {
	p := userProc{object: o, in: []uint32{}, result: oidRecord}
	add := func(c Column, mode string) uint32 {
		p.names, p.modes = append(p.names, c.Name), append(p.modes, mode)
		return typeOIDOf(c.Type)
	}
	for _, a := range o.Args {
		p.in = append(p.in, add(a, "i"))
		if a.Default != "" {
			p.defaults = append(p.defaults, a.Default)
		}
	}
	if len(o.Columns) > 0 {
		p.all = slices.Clone(p.in)
		for _, c := range o.Columns {
			p.all = append(p.all, add(c, "t"))
		}
	}
	if !slices.ContainsFunc(p.names, func(n string) bool { return n != "" }) {
		p.names = nil
	}
	if p.all == nil {
		p.modes, p.result = nil, typeOIDOf(o.Returns)
	} else if len(o.Columns) == 1 {
		p.result = p.all[len(p.all)-1]
	}
	return p
}

// userProcs returns the user-defined functions, sorted by name.
func (s *snapshot) userProcs() []userProc {
	var out []userProc
	for _, list := range s.functions {
		for _, o := range list {
			out = append(out, procOf(o))
		}
	}
	slices.SortFunc(out, func(a, b userProc) int { return strings.Compare(a.SQLObject.Name, b.SQLObject.Name) })
	return out
}

// FunctionText implements fn.Describer.
func (c *Catalog) FunctionText(oid uint32, part fn.FunctionPart) (string, bool) {
	s := c.snapshot()
	if o := s.objects[ObjectID(oid)]; o != nil && o.Kind == KindFunction && tableOID(o.Id) == oid {
		return s.functionText(o, part), true
	}
	if p := procs().find(oid); p != nil {
		return p.text(part)
	}
	return "", false
}

// text returns one part of a built-in function's description, such as its result type. It returns
// false for the definition, because a built-in function has no SQL body.
func (p *proc) text(part fn.FunctionPart) (string, bool) {
	switch part {
	case fn.FunctionDefinition:
		return "", false
	case fn.FunctionResult:
		if p.ret.ID == schema.TypeInvalid {
			if p.ret.List {
				return "anyarray", true
			}
			return "anyelement", true
		}
		if p.set {
			return "SETOF " + p.ret.String(), true
		}
		return p.ret.String(), true
	}
	args := make([]string, len(p.args))
	for i, a := range p.args {
		args[i], _ = pgtype.FormatType(procTypeOID(a), -1)
		if p.variadic && i == len(args)-1 {
			args[i] = "VARIADIC " + args[i]
		}
	}
	return strings.Join(args, ", "), true
}

func (s *snapshot) functionText(o *object, part fn.FunctionPart) string {
	args := make([]string, len(o.Args))
	for i, a := range o.Args {
		args[i] = columnText(a)
		if a.Default != "" && part != fn.FunctionIdentity {
			args[i] += " DEFAULT " + a.Default
		}
	}
	result := o.Returns
	if o.Set {
		result = "SETOF " + result
	}
	if len(o.Columns) > 0 {
		cols := make([]string, len(o.Columns))
		for i, c := range o.Columns {
			cols[i] = columnText(c)
		}
		result = "TABLE(" + strings.Join(cols, ", ") + ")"
	}
	switch part {
	case fn.FunctionResult:
		return result
	case fn.FunctionDefinition:
		clauses := ""
		for _, setting := range o.functionSettings() {
			name, value, _ := strings.Cut(setting, "=")
			clauses += " SET " + name + " TO " + sqlquote.Literal(value) + "\n"
		}
		return "CREATE OR REPLACE FUNCTION " + visibleName(o.namespace, o.name, nil) + "(" + strings.Join(args, ", ") + ")\n RETURNS " + result +
			"\n LANGUAGE sql\n" + clauses + "AS $function$" + s.definitionSQL(o, nil) + "$function$\n"
	}
	return strings.Join(args, ", ")
}

func columnText(c Column) string {
	if c.Name == "" {
		return c.Type
	}
	return pgtype.QuoteIdent(c.Name) + " " + c.Type
}
