package authz

import (
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/security/access"
)

// MaskText returns the SQL expression of a column mask. If shown is true, the text will be
// displayed to a user, so a placeholder replaces the secret salt of a hash mask.
func MaskText(p *access.Policy, t *schema.Table, shown bool) string {
	m := p.Mask
	name := sqlquote.Ident(p.Reads[m.Column])
	switch m.Kind {
	case access.MaskExpression:
		return m.SQL
	case access.MaskTruncate:
		return fmt.Sprintf("left(%s::text, %d)", name, m.Length)
	case access.MaskHash:
		salt := m.Salt
		if shown {
			salt = "secret"
		}
		if i := t.Schema.IndexID(m.Column); i >= 0 {
			return HashText(t.Schema.Fields[i].Type, fmt.Sprintf("sha256(convert_to('%s' || %s::text, 'UTF8'))", salt, name))
		}
	}
	return "NULL"
}

// HashText returns SQL that converts the bytes of a hash to type t, or "NULL" if t cannot hold a
// hash.
func HashText(t schema.Type, bytes string) string {
	switch {
	case t.List:
	case t.IsText():
		return "left(encode(" + bytes + ", 'hex'), 32)"
	case t.ID == schema.TypeBytea:
		return bytes
	case t.ID == schema.TypeUUID:
		return "md5(" + bytes + ")::uuid"
	case t.ID == schema.TypeInt32:
		return "(" + hashNumber(bytes, 4) + " & 2147483647)::int"
	case t.ID == schema.TypeInt64:
		return hashNumber(bytes, 7)
	}
	return "NULL"
}

// hashNumber returns SQL that converts the first n bytes of a hash to a bigint.
func hashNumber(bytes string, n int) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = fmt.Sprintf("(get_byte(%s, %d)::bigint << %d)", bytes, i, 8*i)
	}
	return "(" + strings.Join(parts, " | ") + ")"
}
