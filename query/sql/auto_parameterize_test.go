package sql

import (
	"fmt"
	"strings"
	"testing"
)

func TestPatternOf(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		p, ok := PatternOf(text)
		got := strings.ReplaceAll(p.Text, "\x00", "?")
		for _, c := range p.Constants {
			got += fmt.Sprintf(" %c%d%s", c.Kind, c.Int, c.Text)
		}
		if got != want || ok != (want != "") {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
	f("select a from t where a = 5 and b>='x' limit 7", "select a from t where a = ?i and b>=?t limit 7 i5 t0x")
	f("SELECT 1 FROM t WHERE a BETWEEN 2 AND 3000000000 OR (a<>0);", "SELECT 1 FROM t WHERE a BETWEEN ?i AND ?l OR (a<>?i); i2 l3000000000 i0")
	f("select a from t where a between b and 5 and c = 1", "select a from t where a between b and 5 and c = ?i i1")
	f("select a from t where a = 5 + 1 and b = -1 and c = 1.5 and d = 7", "select a from t where a = 5 + 1 and b = -1 and c = 1.5 and d = ?i i7")
	f("select a from t where a = 'it''s' or a = E'x' or a = date '2024-01-01' or a = 'x'::text or a = 'y'",
		"select a from t where a = 'it''s' or a = E'x' or a = date '2024-01-01' or a = 'x'::text or a = ?t t0y")
	f("select a from t where a = 007 or a = 0", "select a from t where a = 007 or a = ?i i0")

	f("select a from t", "")
	f("select a = 5 from t", "")
	f("select a from t where a = 5 and b = $1", "")
	f("select a from t where a = 5; select 1", "")
	f("select a from t where a = 5 and b in (select 1)", "")
	f("select a from t join s on a = b where a = 5", "")
	f("set x = 1; select a from t where a = 5", "")
	f("select a from t where a = 5 option(timeoutMs=3)", "")
	f("select a from t where "+strings.Repeat("a = 5 or ", maxConstants)+"a = 1", "")
	f("", "")
}

// FuzzPattern checks auto-parameterization on arbitrary SQL.
func FuzzPattern(f *testing.F) {
	f.Add("select a from t where a between 1 and 'x' and (b = 7)")
	f.Fuzz(func(t *testing.T, text string) {
		p, ok := PatternOf(text)
		if !ok {
			return
		}
		again := text
		for i := len(p.Constants) - 1; i >= 0; i-- {
			c := &p.Constants[i]
			n := len(fmt.Sprint(c.Int))
			if c.Kind == TextConstant {
				n = len(c.Text) + 2
			}
			again = again[:c.at] + "\x00" + string(c.Kind) + again[c.at+n:]
		}
		if again != p.Text {
			t.Errorf("%q: %q, want %q", text, p.Text, again)
		}
	})
}
