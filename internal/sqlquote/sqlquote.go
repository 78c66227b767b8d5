// Package sqlquote quotes identifiers and string literals for generated SQL.
package sqlquote

import "strings"

// Ident returns name as a quoted identifier. To quote only when necessary, as PostgreSQL's
// quote_ident does, use pgtype.QuoteIdent.
func Ident(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// Literal returns s as a standard-conforming string literal, in which a backslash is not an escape.
func Literal(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

// Unquote is the inverse of Literal. The caller must have checked that literal is enclosed in single
// quotes.
func Unquote(literal string) string { return strings.ReplaceAll(literal[1:len(literal)-1], "''", "'") }
