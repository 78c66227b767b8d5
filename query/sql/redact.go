package sql

import (
	"slices"
	"strings"
)

// Redacted is the placeholder that Redact substitutes for a secret.
const Redacted = "'********'"

// fillers are keywords that can appear between a name and its value.
var fillers = []string{"to", "as", "is", "in", "not", "like", "ilike"}

// Redact replaces the constants and parameters for which secret returns true. secret receives the
// closest preceding identifier or string as name, for example PASSWORD in CREATE ROLE. If bare is
// true, an identifier after = also counts as a constant, as in DDL options.
func Redact(text string, bare bool, secret func(name, value string) bool) string {
	const nameEndBytes = 128
	var out strings.Builder
	scan := scanner{text: text}
	name, copied, assigned := "", 0, false
	for t := scan.next(); t.kind != tokEnd; t = scan.next() {
		written := text[t.start:t.end]
		word := t.kind == tokWord || t.kind == tokQuoted
		value := t.kind == tokString || t.kind == tokNumber || t.kind == tokParam || word && bare && assigned
		inner := strings.Trim(written, `'"`)
		switch {
		case value && secret(name, inner):
			out.WriteString(text[copied:t.start])
			out.WriteString(Redacted)
			copied = t.end
		case t.kind == ')':
			name = ""
		case t.kind == tokString, word && !isFillerOrCall(&scan, t):
			// One name can precede any number of values, so secret gets only the two ends of a long one.
			if name = inner; len(name) > 2*nameEndBytes {
				name = name[:nameEndBytes] + name[len(name)-nameEndBytes:]
			}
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
