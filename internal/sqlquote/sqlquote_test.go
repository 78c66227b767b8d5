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
