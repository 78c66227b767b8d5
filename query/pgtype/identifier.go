package pgtype

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// maxNameBytes limits the text of a qualified name or a type name, because its parts take many times the
// memory of the text.
const maxNameBytes = 64 << 10

// SplitName splits a qualified name such as "Schema".table into identifiers. Unquoted identifiers
// are folded to lower case.
func SplitName(s string) (parts []string, ok bool) {
	if parts, ok = LeadingName(s); !ok {
		return nil, false
	}
	return parts, true
}

// LeadingName is like SplitName for the name at the start of s, and reports whether that is all of s.
// It returns no parts if there is no such name, or if it is too long.
func LeadingName(s string) (parts []string, whole bool) {
	s = strings.TrimSpace(s)
	for total := len(s); total-len(s) <= maxNameBytes; {
		part, rest, ok := nextPart(s)
		if !ok {
			return parts, false
		}
		parts = append(parts, part)
		if rest == "" || rest[0] != '.' {
			return parts, rest == ""
		}
		s = strings.TrimSpace(rest[1:])
	}
	return nil, false
}

func nextPart(s string) (part, rest string, ok bool) {
	if strings.HasPrefix(s, `"`) {
		var b strings.Builder
		for i := 1; i < len(s); i++ {
			if s[i] != '"' {
				b.WriteByte(s[i])
				continue
			}
			if i+1 < len(s) && s[i+1] == '"' {
				b.WriteByte('"')
				i++
				continue
			}
			return b.String(), strings.TrimSpace(s[i+1:]), b.Len() > 0
		}
		return "", "", false
	}
	end := 0
	for end < len(s) && isIdentByte(s[end], end == 0) {
		end++
	}
	return strings.ToLower(s[:end]), strings.TrimSpace(s[end:]), end > 0
}

func isIdentByte(c byte, first bool) bool {
	letter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c == '_' || c >= 0x80
	return letter || !first && (c >= '0' && c <= '9' || c == '$')
}

// QuoteIdent implements quote_ident. It quotes s unless s is a lower-case identifier and not a
// reserved word.
func QuoteIdent(s string) string {
	plainIdent := s != "" && !reservedWords[s]
	for i := range len(s) {
		c := s[i]
		letter := c >= 'a' && c <= 'z' || c == '_'
		if !letter && (i == 0 || c < '0' || c > '9') {
			plainIdent = false
		}
	}
	if plainIdent {
		return s
	}
	return sqlquote.Ident(s)
}
