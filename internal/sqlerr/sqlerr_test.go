package sqlerr

import (
	"errors"
	"strings"
	"testing"
)

func TestErrorsAreShort(t *testing.T) {
	long := strings.Repeat("é", 1<<20)
	for _, arg := range []any{long, []byte(long), errors.New(long)} {
		e := New(InvalidParameter, "%s", arg).WithDetail("%s", arg).WithHint("%s", arg)
		if n := max(len(e.Message), len(e.Detail), len(e.Hint)); n > longestText+len("…") {
			t.Errorf("%T: a text of %d bytes", arg, n)
		}
	}
}
