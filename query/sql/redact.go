package sql

import (
	"slices"
	"strings"
)

// Redacted is the placeholder that Redact substitutes for a secret.
const Redacted = "'********'"

// fillers are keywords that can appear between a name and its value.
var fillers = []string{"to", "as", "is", "in", "not", "like", "ilike"}

// Redact replaces the constants and parameters that are secret by their name or by their value. The
// name is the closest preceding identifier or string, for example PASSWORD in CREATE ROLE. secret
// receives either a name or a value, and "" for the other. If bare is true, an identifier after =
// also counts as a constant, as in DDL options.
func Redact(text string, bare bool, secret func(name, value string) bool) string {
	var out strings.Builder
	scan := scanner{text: text}
	// A long name can precede any number of values, so it is classified once, at the first of them.
	newName, secretName := "", false
	copied, assigned := 0, false
	for t := scan.next(); t.kind != tokEnd; t = scan.next() {
		written := text[t.start:t.end]
		word := t.kind == tokWord || t.kind == tokQuoted
		value := t.kind == tokString || t.kind == tokNumber || t.kind == tokParam || word && bare && assigned
		inner := strings.Trim(written, `'"`)
		if value && newName != "" {
			newName, secretName = "", secret(newName, "")
		}
		switch {
		case value && (secretName || secret("", inner)):
			out.WriteString(text[copied:t.start])
			out.WriteString(Redacted)
			copied = t.end
		case t.kind == ')':
			newName, secretName = "", false
		case t.kind == tokString, word && !isFillerOrCall(&scan, t):
			newName, secretName = inner, false
		}
		assigned = written == "="
	}
	if copied == 0 {
		return text
	}
	return out.String() + text[copied:]
}

// isFillerOrCall reports whether t is a filler keyword or a function name.
func isFillerOrCall(scan *scanner, t token) bool {
	return strings.HasPrefix(scan.text[t.end:], "(") || slices.ContainsFunc(fillers, func(w string) bool { return scan.is(t, w) })
}
