package sql

import (
	"regexp"
	"strings"
)

var truncatedName = regexp.MustCompile(`^\$\w+\$(?i:millisecond|second|minute|hour|day|week|month|quarter|year)\b`)

// maskTruncated replaces the first $ in Pinot's timestamp index columns, such as $ts$DAY, with an
// underscore. PostgreSQL would otherwise read a dollar-quoted string.
func maskTruncated(text string) string {
	if !strings.Contains(text, "$") {
		return text
	}
	masked, s := []byte(text), scanner{text: text}
	for t := s.next(); t.kind != tokEnd; t = s.next() {
		if text[t.start] != '$' {
			continue
		}
		if name := truncatedName.FindString(text[t.start:]); name != "" {
			masked[t.start], s.pos = '_', t.start+len(name)
		}
	}
	return string(masked)
}
