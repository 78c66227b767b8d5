package pages

import "regexp"

// delimiter matches a semicolon, or a quoted string or comment that may contain one.
var delimiter = regexp.MustCompile(`(?s);|'[^']*'|"[^"]*"|--[^\n]*|/\*.*?\*/|\$\$.*?\$\$`)

// splitStatements splits a script as psql does, so that each statement commits separately. Sent in
// one message, the statements would form one transaction.
func splitStatements(script string) []string {
	var statements []string
	start := 0
	for _, match := range delimiter.FindAllStringIndex(script, -1) {
		if script[match[0]] == ';' {
			statements = append(statements, script[start:match[1]])
			start = match[1]
		}
	}
	return append(statements, script[start:])
}
