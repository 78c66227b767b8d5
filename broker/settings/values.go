// Package settings defines, validates and stores session settings, the equivalent of PostgreSQL's
// run-time parameters. Package session executes SET and decides when values are saved and restored.
package settings

import (
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/shrink"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/security/audit"
)

// Values holds the settings of a session. It is not safe for concurrent use.
type Values struct {
	values map[string]string
	source map[string]string
	// valueDeletions and sourceDeletions belong to values and source.
	valueDeletions, sourceDeletions shrink.Deletions
	// base holds what RESET returns to: the values given at login.
	base map[string]string
	// limits holds the highest values that limit settings may have; see LockLimits.
	limits map[string]string
	size   int64   // estimated memory of values, in bytes
	cache  *Parsed // cached result of Parsed; reset to nil when a setting changes
	// LastSnapshot is the value of last_snapshot, or nil.
	LastSnapshot *snapshot.Snapshot
	// LastCommit is the value of last_commit, or 0.
	LastCommit uint64
}

// New returns values with every setting at its default.
func New() *Values {
	return &Values{values: map[string]string{}, source: map[string]string{}, base: map[string]string{}}
}

// Dialect returns the dialect in force.
func (vals *Values) Dialect() fn.Dialect { return vals.Parsed().Dialect }

// SearchPath returns the schemas in search_path, except "$user".
func (vals *Values) SearchPath() []string {
	out := []string{}
	for _, p := range strings.Split(vals.Parsed().SearchPath, ",") {
		p = strings.Trim(strings.TrimSpace(p), `"'`)
		if p != "" && p != "$user" {
			out = append(out, p)
		}
	}
	return out
}

// Clone returns a copy that shares only the login values.
func (vals *Values) Clone() *Values {
	return &Values{
		values:       shrink.Clone(vals.values),
		source:       shrink.Clone(vals.source),
		base:         vals.base,
		limits:       vals.limits,
		size:         vals.size,
		LastSnapshot: vals.LastSnapshot,
		LastCommit:   vals.LastCommit,
	}
}

// Get returns the value of a setting as SHOW prints it.
func (vals *Values) Get(name string) (string, bool) {
	low := CanonicalName(name)
	switch {
	case low == "last_snapshot":
		return vals.LastSnapshot.String(), true
	case low == "last_commit" && vals.LastCommit > 0:
		return strconv.FormatUint(vals.LastCommit, 10), true
	}
	if v, ok := vals.values[low]; ok {
		return v, true
	}
	if v, ok := vals.base[low]; ok {
		return v, true
	}
	s := settingByName[low]
	switch {
	case s == nil:
		return "", false
	case s.follows != "":
		return vals.Get(s.follows)
	}
	return s.def, true
}

// Set validates and stores a value. source is "client" for a startup parameter, "user" for a stored
// default and "session" for SET.
func (vals *Values) Set(name, value, source string) error {
	low := CanonicalName(name)
	s := settingByName[low]
	if s == nil {
		if strings.Contains(low, ".") {
			vals.put(low, value, source)
			return nil
		}
		return UnknownError(name)
	}
	if err := s.mayChange(source); err != nil {
		return err
	}
	norm, err := s.normalise(value)
	if err == nil && s.kind == settingStyle {
		norm, err = vals.style(s, value)
	}
	if err == nil {
		norm, err = vals.withinLimit(s, norm)
	}
	if err != nil {
		return err
	}
	vals.put(low, norm, source)
	vals.invalidate()
	return nil
}

// put stores a value. It copies the strings, which may be parts of a long statement.
func (vals *Values) put(name, value, source string) {
	vals.remove(name)
	name = strings.Clone(name)
	vals.values[name], vals.source[name] = strings.Clone(value), source
	vals.size += EntryBytes(name, value)
}

func (vals *Values) remove(name string) {
	if _, ok := vals.source[name]; ok {
		vals.size -= EntryBytes(name, vals.values[name])
	}
	shrink.Delete(&vals.values, name, &vals.valueDeletions)
	shrink.Delete(&vals.source, name, &vals.sourceDeletions)
}

// EntryBytes estimates the memory of one setting that has been changed.
func EntryBytes(name, value string) int64 { return int64(128 + len(name) + len(value)) }

// Bytes estimates the memory of the settings that have been changed. vals may be nil.
func (vals *Values) Bytes() int64 {
	if vals == nil {
		return 0
	}
	return max(vals.size, 0)
}

// style validates and normalizes a setting such as DateStyle. A DateStyle value may specify only
// the output format or only the field order, in which case the other part is unchanged.
func (vals *Values) style(s *setting, value string) (string, error) {
	low := strings.ToLower(s.name)
	st := vals.styles()
	if !st.Set(low, strings.TrimSpace(value)) {
		return "", sqlerr.New(sqlerr.InvalidParameter, "invalid value for parameter %q: %q", s.name, value)
	}
	if low == "datestyle" {
		return st.DateStyleText(), nil
	}
	return strings.TrimSpace(value), nil
}

// styles returns the settings that control the text format of values, such as DateStyle and
// bytea_output.
func (vals *Values) styles() pgtype.Styles {
	var st pgtype.Styles
	for _, name := range pgtype.StyleSettings {
		if v, _ := vals.Get(name); v != settingByName[name].def {
			st.Set(name, v) // cannot fail, because the value was validated when it was set
		}
	}
	return st
}

// Reset returns a setting to its value at login.
func (vals *Values) Reset(name string) error {
	low := CanonicalName(name)
	if settingByName[low] == nil && vals.values[low] == "" {
		return UnknownError(name)
	}
	vals.remove(low)
	vals.invalidate()
	return nil
}

// UnknownError returns the error for an unknown setting, with a spelling suggestion.
func UnknownError(name string) error {
	err := sqlerr.New(sqlerr.UndefinedObject, "unrecognized configuration parameter %q", name)
	names := make([]string, len(settingList))
	for i := range settingList {
		names[i] = settingList[i].name
	}
	if best, ok := sqlerr.Nearest(name, names); ok {
		return err.WithHint("Did you mean %q?", best)
	}
	return err
}

// ResultSettings are the settings that affect the result of a query. Callers must not modify the
// list.
var ResultSettings = append([]string{
	"dialect", "float_sum", "search_path", "system_time", "timezone", "transform_null_equals", "valid_time",
}, pgtype.StyleSettings...)

// ForAudit returns the ResultSettings that differ from their defaults. Callers must not modify the
// map.
func (vals *Values) ForAudit() map[string]string {
	p := vals.Parsed()
	if p.audited == nil {
		p.audited = map[string]string{}
		for _, name := range ResultSettings {
			if v, _ := vals.Get(name); v != settingByName[CanonicalName(name)].def {
				p.audited[name] = audit.Clip(v, maxSettingShown)
			}
		}
	}
	return p.audited
}

// maxSettingShown bounds the bytes of a setting in an audit entry.
const maxSettingShown = 1 << 10
