// Package pgname generates the names of implicit objects as PostgreSQL does, and finds the names of the sequences in a
// column default. Brokers and controllers share it, so it does not parse SQL.
package pgname

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// Unused returns table_columns_label without the table's schema, and with a number after the label
// if the name is taken. columns may be "". The longer of the table's name and columns is shortened
// until the result fits in an identifier.
func Unused(qualifiedTable, columns, label string, taken func(string) bool) string {
	const maxIdentifier = 63
	_, table := schema.SplitSchema(qualifiedTable)
	if columns != "" {
		columns = "_" + columns
	}
	suffix := "_" + label
	for i := 1; ; i++ {
		for len(table)+len(columns)+len(suffix) > maxIdentifier {
			if len(table) >= len(columns) {
				table = table[:len(table)-1]
			} else {
				columns = columns[:len(columns)-1]
			}
		}
		if name := strings.ToValidUTF8(table+columns+suffix, ""); !taken(name) {
			return name
		}
		suffix = "_" + label + strconv.Itoa(i)
	}
}

// Nextval returns the default of a serial column. sequence is in the input syntax of regclass.
func Nextval(sequence string) string { return "nextval(" + sqlquote.Literal(sequence) + "::regclass)" }

var leadingNextval = regexp.MustCompile(`^nextval\(('(?:[^']|'')+')`)

// CutNextval splits a stored expression that starts with a call of nextval. It returns the sequence in the input
// syntax of regclass, and the text after the literal that names it. ok is false for any other expression.
func CutNextval(expression string) (sequence, rest string, ok bool) {
	call := leadingNextval.FindStringSubmatch(expression)
	if call == nil {
		return "", "", false
	}
	return sqlquote.Unquote(call[1]), expression[len(call[0]):], true
}

var sequenceCall = regexp.MustCompile(`\b((?:nextval|currval|setval)\(+)('(?:[^']|'')+')([):,])`)

// Sequences returns the raw names of the sequences that a stored expression uses.
func Sequences(expression string) (names []string) {
	for _, call := range sequenceCall.FindAllStringSubmatch(expression, -1) {
		names = append(names, rawName(call[2]))
	}
	return names
}

// RenameSequences replaces the sequences in a stored expression. renames maps the schema.FoldName of an old raw name
// to the new raw name.
func RenameSequences(expression string, renames map[string]string) string {
	return sequenceCall.ReplaceAllStringFunc(expression, func(text string) string {
		call := sequenceCall.FindStringSubmatch(text)
		old := rawName(call[2])
		next := renames[schema.FoldName(old)]
		if next == "" || next == old {
			return text
		}
		space, name := schema.SplitSchema(next)
		return call[1] + sqlquote.Literal(sqlquote.Ident(cmp.Or(space, schema.PublicSchema))+"."+sqlquote.Ident(name)) + call[3]
	})
}

// rawName decodes the literal that names a sequence. Brokers store the name with its schema, and quote each part that
// is not in lower case.
func rawName(literal string) string {
	space, name := schema.SplitSchema(sqlquote.Unquote(literal))
	return schema.JoinSchema(unquoteIdent(space), unquoteIdent(name))
}

func unquoteIdent(s string) string {
	if len(s) < 2 || s[0] != '"' {
		return s
	}
	return strings.ReplaceAll(s[1:len(s)-1], `""`, `"`)
}
