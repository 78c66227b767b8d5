package sqlquote

import "testing"

func TestOnlyTheDelimiterIsEscaped(t *testing.T) {
	const s = `"a"'b'\`
	if got, want := Ident(s), `"""a""'b'\"`; got != want {
		t.Errorf("Ident = %s, want %s", got, want)
	}
	if got, want := Literal(s), `'"a"''b''\'`; got != want {
		t.Errorf("Literal = %s, want %s", got, want)
	}
}

func TestUnquoteInvertsLiteral(t *testing.T) {
	for _, s := range []string{"", "'", "''", `a'b\`} {
		if got := Unquote(Literal(s)); got != s {
			t.Errorf("Unquote(%s) = %q", Literal(s), got)
		}
	}
}
