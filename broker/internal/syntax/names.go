package syntax

import (
	"strings"

	pg "github.com/sqlc-dev/oliphant"
)

// AliasOrName returns the name by which a statement knows the table that it writes to.
func AliasOrName(r *pg.RangeVar) string {
	if r.Alias != nil {
		return r.Alias.Aliasname
	}
	return r.Relname
}

func QuoteIdent(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// ObjectTypeName is how statements call a kind of object.
func ObjectTypeName(t pg.ObjectType) string {
	switch t {
	case pg.ObjectType_OBJECT_MATVIEW:
		return "MATERIALIZED VIEW"
	case pg.ObjectType_OBJECT_TABCONSTRAINT:
		return "TABLE"
	}
	return strings.TrimPrefix(t.String(), "OBJECT_")
}

// NameParts reads a name that the grammar gives as a list or a lone text.
func NameParts(n *pg.Node) []string {
	if s := n.GetString_(); s != nil {
		return []string{s.Sval}
	}
	if t := n.GetTypeName(); t != nil {
		return StringValues(t.Names)
	}
	return StringValues(n.GetList().GetItems())
}

func StringValues(list []*pg.Node) []string {
	out := make([]string, len(list))
	for i, n := range list {
		out[i] = n.GetString_().GetSval()
	}
	return out
}

func RangeVarOf(parts []string) *pg.RangeVar {
	v := &pg.RangeVar{Relname: parts[len(parts)-1], Location: -1}
	if len(parts) > 1 {
		v.Schemaname = parts[len(parts)-2]
	}
	return v
}

func IsTemporary(v *pg.RangeVar) bool {
	return v.Relpersistence == "t" || v.Schemaname == "pg_temp"
}
