package sqlcompare

import "strings"

// Reduce minimizes a statement for which differs is true, by deleting sequences of tokens, longest
// first. A deletion that makes the SQL invalid is discarded automatically, because both engines
// then fail and differs is false.
func Reduce(sql string, differs func(string) bool) string {
	words := splitWords(sql)
	for size := len(words) / 2; size > 0; {
		cut := false
		for at := 0; at+size <= len(words); {
			shorter := append(append([]string{}, words[:at]...), words[at+size:]...)
			if differs(strings.Join(shorter, "")) {
				words, cut = shorter, true
				continue
			}
			at++
		}
		if !cut || size > len(words) {
			size /= 2
		}
	}
	return strings.Join(words, "")
}

// splitWords splits a statement into tokens, each with its trailing whitespace.
func splitWords(sql string) []string {
	var out []string
	isWord := func(c byte) bool {
		return c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c == '_' || c == '.' || c >= 0x80
	}
	for sql != "" {
		end := 1
		switch {
		case sql[0] == '\'':
			if i := strings.IndexByte(sql[1:], '\''); i >= 0 {
				end = i + 2
			}
		case isWord(sql[0]):
			for end < len(sql) && isWord(sql[end]) {
				end++
			}
		}
		for end < len(sql) && sql[end] == ' ' {
			end++
		}
		out, sql = append(out, sql[:end]), sql[end:]
	}
	return out
}
