package sql

import (
	"strings"
	"testing"
)

func secretName(name, _ string) bool { return strings.Contains(strings.ToLower(name), "password") }

func TestHide(t *testing.T) {
	f := func(bare bool, in, want string) {
		t.Helper()
		if got := Redact(in, bare, secretName); got != strings.ReplaceAll(want, "#", Redacted) {
			t.Errorf("%s\n got %s\nwant %s", in, got, want)
		}
	}
	f(true, `CREATE ROLE a LOGIN PASSWORD 'x''y' VALID UNTIL '2030-01-01'`, `CREATE ROLE a LOGIN PASSWORD # VALID UNTIL '2030-01-01'`)
	f(true, `ALTER ROLE a PASSWORD /* new */ E'x\'y'`, `ALTER ROLE a PASSWORD /* new */ #`)
	f(true, `ALTER ROLE a PASSWORD $q$x'y$q$`, `ALTER ROLE a PASSWORD #`)
	f(true, "ALTER ROLE a PASSWORD E'x'\n'y\\' z' LOGIN", "ALTER ROLE a PASSWORD # LOGIN")
	f(true, `ALTER ROLE a PASSWORD U&'x'`, `ALTER ROLE a PASSWORD #`)
	f(true, "ALTER ROLE a PASSWORD 'x'\n'y' LOGIN", "ALTER ROLE a PASSWORD #\n# LOGIN")
	f(true, `WITH (stream.sasl_password = hunter2, "ssl.Password" = "X", topic = t)`, `WITH (stream.sasl_password = #, "ssl.Password" = #, topic = t)`)
	f(true, `SET my.password TO 'x'`, `SET my.password TO #`)
	f(false, `SELECT set_config('my.password', 'x', false), 1`, `SELECT set_config('my.password', #, false), 1`)
	f(false, `WHERE password = md5('x') AND n = 1 OR password IN ($1, 2) OR password = other`,
		`WHERE password = md5(#) AND n = 1 OR password IN (#, #) OR password = other`)
}

func TestRedactClassifiesLongNameOnce(t *testing.T) {
	padding := strings.Repeat("x", 1000)
	text := padding + "password" + padding + " IN (1, 1, 1)"
	classified := 0
	got := Redact(text, false, func(name, value string) bool {
		classified += len(name)
		return secretName(name, value)
	})
	if got != strings.ReplaceAll(text, "1", Redacted) || classified > len(text) {
		t.Errorf("classified %d bytes of %d and got %s", classified, len(text), got)
	}
}

func FuzzHide(f *testing.F) {
	f.Add(`ALTER ROLE a PASSWORD 'x`)
	f.Fuzz(func(t *testing.T, text string) {
		if got := Redact(text, true, func(string, string) bool { return false }); got != text {
			t.Errorf("%q became %q", text, got)
		}
		Redact(text, true, func(string, string) bool { return true })
	})
}
