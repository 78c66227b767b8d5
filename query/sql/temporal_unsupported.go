package sql

import (
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// These rules name the SQL:2011 forms that are not supported, for which PostgreSQL's grammar would only
// report a syntax error. They never see a valid CREATE TABLE, whose tokens the rule versioning consumes.

// unsupportedVersioning rejects ADD, DROP and WITH SYSTEM VERSIONING at the word SYSTEM.
func unsupportedVersioning(s *source, toks []token, i int) (int, error) {
	switch {
	case i == 0 || !s.follows(toks, i, "versioning"):
	case s.is(toks, i-1, "add"), s.is(toks, i-1, "drop"):
		return 0, s.unsupportedAlter(toks[i-1], "SYSTEM VERSIONING")
	case s.is(toks, i-1, "with"):
		return 0, sqlerr.Unsupported("WITH SYSTEM VERSIONING in this statement").At(toks[i-1].start).
			WithHint("Use CREATE TABLE with a list of columns. The table cannot be temporary or unlogged.")
	}
	return 0, nil
}

// unsupportedPeriod rejects ADD PERIOD FOR and DROP PERIOD FOR at the word PERIOD.
func unsupportedPeriod(s *source, toks []token, i int) (int, error) {
	if i > 0 && s.follows(toks, i, "for") && (s.is(toks, i-1, "add") || s.is(toks, i-1, "drop")) {
		return 0, s.unsupportedAlter(toks[i-1], "PERIOD")
	}
	return 0, nil
}

// unsupportedRowTime rejects GENERATED ALWAYS AS ROW START and ROW END.
func unsupportedRowTime(s *source, toks []token, i int) (int, error) {
	if s.follows(toks, i, "always", "as", "row") {
		return 0, sqlerr.Unsupported("a ROW START or ROW END column in this statement").At(toks[i].start).
			WithHint("Declare both columns in CREATE TABLE … WITH SYSTEM VERSIONING.")
	}
	return 0, nil
}

func (s *source) unsupportedAlter(action token, what string) error {
	if isWord(s.text, action, "add") {
		return sqlerr.Unsupported("ADD " + what + " in this form").At(action.start).
			WithHint("Use a separate ALTER TABLE, without IF EXISTS and without other subcommands.")
	}
	return sqlerr.Unsupported("ALTER TABLE … DROP " + what).At(action.start).
		WithHint("Create a new table with the required definition, and copy the rows into it.")
}
