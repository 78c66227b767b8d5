package settings

import (
	_ "embed"
	"math"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// compatList lists the PostgreSQL settings that have no effect here.
//
//go:embed data/pgsettings.txt
var compatList string

// compatSettings parses compatList. Clients can read and set these settings, with PostgreSQL's
// validation.
func compatSettings() []setting {
	var out []setting
	for line := range strings.Lines(compatList) {
		f := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if len(f) != 8 || line[0] == '#' {
			continue
		}
		s := setting{name: f[0], context: f[1], kind: compatKinds[f[2]], def: f[7], compatOnly: true, doc: "Reported for compatibility with PostgreSQL."}
		if f[3] != "-" {
			s.unit = f[3]
		}
		s.least, _ = strconv.ParseFloat(f[4], 64)
		s.most, _ = strconv.ParseFloat(f[5], 64)
		if s.kind == settingEnum {
			s.enum = strings.Split(f[6], ",")
		}
		if s.settable() {
			s.doc = "This setting exists for compatibility and has no effect."
		}
		if s.supportedValues = onlyValues[s.name]; s.supportedValues != nil {
			s.doc = "Accepted for compatibility. Values that would change behavior are rejected."
		}
		s.def = s.formatValue(s.def)
		out = append(out, s)
	}
	return out
}

var compatKinds = map[string]settingKind{
	"bool": settingBool, "integer": settingNumber, "real": settingReal, "string": settingText, "enum": settingEnum,
}

// onlyValues lists the accepted values of certain PostgreSQL settings. Any other value would change
// query results in PostgreSQL, but is not implemented in Alluvium.
var onlyValues = map[string][]string{
	"backslash_quote":        {"safe_encoding", "on"},
	"default_tablespace":     {"", "pg_default"},
	"exit_on_error":          {"off"},
	"gin_fuzzy_search_limit": {"0"},
	"quote_all_identifiers":  {"off"},
	"temp_tablespaces":       {"", "pg_default"},
	"timezone_abbreviations": {"", "Default"},
}

// settable reports whether a session may ever change a setting.
func (s *setting) settable() bool {
	return !s.readOnly && (s.context == "" || s.context == "user" || s.context == "superuser")
}

// contextName is the context of a setting as pg_settings names it.
func (s *setting) contextName() string {
	switch {
	case s.readOnly:
		return "internal"
	case s.context == "":
		return "user"
	}
	return s.context
}

// mayChange checks whether a setting may be changed at this point; source is "client" at
// login.
func (s *setting) mayChange(source string) error {
	refused := func(why string) error {
		return sqlerr.New(sqlerr.CannotChangeParam, "parameter %q cannot be %s", s.name, why)
	}
	switch s.contextName() {
	case "internal":
		return refused("changed")
	case "postmaster":
		return refused("changed without restarting the server")
	case "sighup":
		return refused("changed now")
	case "backend", "superuser-backend":
		if source != "client" {
			return refused("set after connection start")
		}
	}
	return nil
}

// units returns the units that a numeric setting accepts, or nil if it is unitless.
func (s *setting) units() *units {
	u := timeUnits
	switch s.unit {
	case "ms":
	case "s":
		u.bare = 1_000_000
	case "min":
		u.bare = 60_000_000
	case "B":
		u = sizeUnits
		u.bare = 1
	case "kB":
		u = sizeUnits
	case "8kB":
		u = sizeUnits
		u.bare = 8 << 10
	case "MB":
		u = sizeUnits
		u.bare = 1 << 20
	default:
		return nil
	}
	u.limit = math.MaxInt64 / 2
	return &u
}

// formatValue formats a number of base units as SHOW prints it. For example, 1024 becomes "1MB" if the
// setting's unit is kB.
func (s *setting) formatValue(number string) string {
	u := s.units()
	n, err := strconv.ParseInt(number, 10, 64)
	if u == nil || err != nil || n <= 0 {
		return number
	}
	return u.format(n * u.bare)
}

// base converts a displayed value to base units, as in pg_settings.
func (s *setting) base(shown string) string {
	if u := s.units(); u != nil {
		if n, hint := u.parse(shown); hint == "" {
			return strconv.FormatInt(n/u.bare, 10)
		}
	}
	return shown
}

// number parses a number with an optional unit, and checks its range.
func (s *setting) number(v string, bad func(string) (string, error)) (string, error) {
	v = strings.TrimSpace(v)
	u := s.units()
	n, err := strconv.ParseFloat(v, 64)
	if err != nil && u != nil {
		small, hint := u.parse(v)
		if hint != "" {
			return bad(hint)
		}
		n, err = float64(small)/float64(u.bare), nil
	}
	if err != nil || n != n {
		return bad("")
	}
	whole := strconv.FormatFloat(n, 'g', -1, 64)
	if s.kind == settingNumber {
		n = math.RoundToEven(n)
		whole = strconv.FormatFloat(n, 'f', 0, 64)
	}
	if n < s.least || n > s.most {
		unit := ""
		if s.unit != "" {
			unit = " " + s.unit
		}
		return "", sqlerr.New(sqlerr.InvalidParameter, "%s%s is outside the valid range for parameter %q (%s%s .. %s%s)", whole, unit, s.name,
			plainNumber(s.least), unit, plainNumber(s.most), unit)
	}
	return s.formatValue(whole), nil
}

func plainNumber(x float64) string {
	if x == math.Trunc(x) && math.Abs(x) < 1e15 {
		return strconv.FormatFloat(x, 'f', 0, 64)
	}
	return strconv.FormatFloat(x, 'g', 6, 64)
}
