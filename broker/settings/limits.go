package settings

import (
	"cmp"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// limitSettings are the settings whose stored default is also the most that a user may choose. In
// each of them, 0 means unlimited.
var limitSettings = []string{"idle_in_transaction_session_timeout", "idle_session_timeout", "lock_timeout", "memory_limit", "statement_timeout"}

// StrictestLimits returns the lowest value of each limit in the stored settings of several roles. It
// omits all other settings.
func StrictestLimits(roles []map[string]string) map[string]string {
	out := map[string]string{}
	for _, stored := range roles {
		for name, value := range stored {
			if !slices.Contains(limitSettings, name) {
				continue
			}
			s := settingByName[name]
			if lowest, n := s.amount(out[name]), s.amount(value); lowest == 0 || n > 0 && n < lowest {
				out[name] = value
			}
		}
	}
	return out
}

// Limits holds the limits of one statement. 0 means unlimited.
type Limits struct {
	Timeout time.Duration // statement_timeout
	Memory  int64         // memory_limit, in bytes
}

// StoredLimits returns the limits of a user, given the stored settings of the user and of the user's roles.
func StoredLimits(own map[string]string, roles []map[string]string) Limits {
	inherited := StrictestLimits(roles)
	amount := func(name string) int64 { return settingByName[name].amount(cmp.Or(own[name], inherited[name])) }
	return Limits{Timeout: time.Duration(amount("statement_timeout")) * time.Microsecond, Memory: amount("memory_limit")}
}

// Stricter returns the lower of two limits, of which 0 means unlimited.
func Stricter[T ~int64](a, b T) T { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// LockLimits keeps the limits that have been set so far from being raised.
func (vals *Values) LockLimits() {
	for _, name := range limitSettings {
		if value := vals.values[name]; settingByName[name].amount(value) > 0 {
			if vals.limits == nil {
				vals.limits = map[string]string{}
			}
			vals.limits[name] = value
		}
	}
}

// withinLimit rejects a value above the setting's locked limit. It replaces 0 with the limit, because
// tools such as pg_dump disable all timeouts and stop at an error.
func (vals *Values) withinLimit(s *setting, value string) (string, error) {
	switch limit, ok := vals.limits[s.name]; {
	case !ok:
	case s.amount(value) == 0:
		return limit, nil
	case s.amount(value) > s.amount(limit):
		return "", sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to raise parameter %q above %s", s.name, limit).
			WithHint("An administrator can change this limit with ALTER ROLE … SET.")
	}
	return value, nil
}

// amount returns a duration or a size in its smallest unit, or 0 if value is invalid.
func (s *setting) amount(value string) int64 {
	u := &timeUnits
	if s.kind == settingBytes {
		u = &sizeUnits
	}
	n, _ := u.parse(value)
	return n
}
