package syntax

import (
	"strings"

	pg "github.com/sqlc-dev/oliphant"
)

// AliasOrName returns the name that qualifies a relation's columns in its statement.
func AliasOrName(r *pg.RangeVar) string {
	if r.Alias != nil {
		return r.Alias.Aliasname
	}
	return r.Relname
}

// ObjectTypeName returns the SQL keyword for a type of object, as used in command tags.
func ObjectTypeName(t pg.ObjectType) string {
	switch t {
	case pg.ObjectType_OBJECT_MATVIEW:
		return "MATERIALIZED VIEW"
	case pg.ObjectType_OBJECT_TABCONSTRAINT:
		return "TABLE"
	}
	return strings.TrimPrefix(t.String(), "OBJECT_")
}

// NameParts returns the parts of a name that is a list, a type name or a single string.
func NameParts(n *pg.Node) []string {
	if s := n.GetString_(); s != nil {
		return []string{s.Sval}
	}
	if t := n.GetTypeName(); t != nil {
		return StringValues(t.Names)
	}
	return StringValues(n.GetList().GetItems())
}

// StringValues returns the values of a list of String nodes.
func StringValues(list []*pg.Node) []string {
	out := make([]string, len(list))
	for i, n := range list {
		out[i] = n.GetString_().GetSval()
	}
	return out
}

// RangeVarOf converts the last two parts of a non-empty name to a relation name.
func RangeVarOf(parts []string) *pg.RangeVar {
	v := &pg.RangeVar{Relname: parts[len(parts)-1], Location: -1}
	if len(parts) > 1 {
		v.Schemaname = parts[len(parts)-2]
	}
	return v
}

// IsTemporary reports whether a new relation is declared TEMPORARY or placed in pg_temp.
func IsTemporary(v *pg.RangeVar) bool {
	return v.Relpersistence == "t" || v.Schemaname == "pg_temp"
}
