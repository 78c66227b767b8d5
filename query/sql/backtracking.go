package sql

// backtracking computes an upper bound on the work that the parser repeats. The parser tries one
// reading of some parentheses, and starts over with another if the first fails:
//
//	substring(x, 1)    is first read as substring(x FROM …), and likewise overlay and json_object
//	((SELECT x) + 1)   is first read as ((SELECT x))
//
// Nested retries multiply, so 40 levels would take days, and the parser cannot be interrupted.
type backtracking struct {
	passes    []int64 // for the top level and each open parenthesis, how often its tokens may be read
	opened    int     // number of opening parentheses just before the current token
	retried   bool    // the previous token is a function name whose arguments may be read twice
	textBytes int64
	work      int64
}

// Work is measured in bytes scanned, because a failed attempt counts the characters before its error.
const (
	maxBacktracking = 1 << 32 // about a second
	workPerToken    = 1 << 12
	freePasses      = 4
)

func newBacktracking(text string) backtracking {
	return backtracking{passes: append(make([]int64, 0, 32), 1), textBytes: int64(len(text))}
}

// next counts a token, and reports whether the work is still within its limit. keyword is as for
// chainCounter.next.
func (b *backtracking) next(t token, keyword string) bool {
	top := len(b.passes) - 1
	switch {
	case t.kind == '(':
		b.passes = append(b.passes, b.passes[top])
		if b.retried {
			b.retry(top+1, 2)
		}
	case t.kind == ')' && top > 0:
		b.passes = b.passes[:top]
	case keyword == "select" || keyword == "values" || keyword == "table" || keyword == "with":
		// Each of the adjacent parentheses starts an attempt that reads the ones inside it.
		for i := 2; i <= b.opened; i++ {
			b.retry(top-b.opened+i, int64(i))
		}
	}
	if b.opened++; t.kind != '(' {
		b.opened = 0
	}
	b.retried = keyword == "substring" || keyword == "overlay" || keyword == "json_object"
	b.work += max(b.passes[len(b.passes)-1]-freePasses, 0) * workPerToken
	return b.work <= maxBacktracking
}

// retry multiplies the passes over a level.
func (b *backtracking) retry(level int, factor int64) {
	b.work += b.passes[level] * b.textBytes
	b.passes[level] *= factor
}
