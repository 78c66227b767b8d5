package sql

// End returns the offset after the semicolon that terminates the first statement, or -1 if the
// statement is incomplete. It is meant for interactive input.
func End(text string) int {
	s := scanner{text: text}
	depth := 0
	for t := s.next(); t.kind != tokEnd; t = s.next() {
		switch t.kind {
		case '(':
			depth++
		case ')':
			depth--
		case ';':
			if depth <= 0 {
				return t.end
			}
		}
	}
	return -1
}

// EndsUnquoted reports whether text ends outside any string literal, quoted identifier or comment.
func EndsUnquoted(text string) bool {
	s := scanner{text: text + `\`}
	for t := s.next(); t.kind != tokEnd; t = s.next() {
		if t.start == len(text) {
			return true
		}
	}
	return false
}
