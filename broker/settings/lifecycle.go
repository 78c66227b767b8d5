package settings

import (
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// SetDefault sets, without validation, the value that RESET returns to.
func (s *Values) SetDefault(name, value string) {
	s.base[name] = value
	s.invalidate()
}

// EndLogin records the current values as the defaults that RESET restores.
func (s *Values) EndLogin() {
	maps.Copy(s.base, s.values)
	clear(s.values)
	s.invalidate()
}

// AtLogin returns a copy of the values as they were at login.
func (s *Values) AtLogin() *Values {
	next := New()
	next.base = s.base
	return next
}

// BeginTransaction initializes the new transaction's isolation level and read-only mode from the
// corresponding default_ settings.
func (s *Values) BeginTransaction() {
	for _, name := range transactionSettings {
		s.values[name], _ = s.Get("default_" + name)
	}
}

// CopyModes copies the isolation level and the read-only mode from other values.
func (s *Values) CopyModes(from *Values) {
	for _, name := range transactionSettings {
		s.values[name], _ = from.Get(name)
	}
	s.invalidate()
}

// CheckModeChange validates a change of a transaction mode after the transaction's first query.
func (s *Values) CheckModeChange(name, value string) error {
	name = CanonicalName(name)
	next, err := settingByName[name].normalise(value)
	switch current, _ := s.Get(name); {
	case err != nil || next == current:
		return err
	case name == "transaction_isolation":
		return sqlerr.New(sqlerr.ActiveTransaction, "SET TRANSACTION ISOLATION LEVEL must be called before any query")
	case next == "off":
		return sqlerr.New(sqlerr.ActiveTransaction, "transaction read-write mode must be set before any query")
	}
	return nil
}

// Restore replaces the values with next, in place, so that every component of the session sees the
// change. It takes ownership of next. If this changes a setting that is reported to clients, the
// setting's name is added to changed.
func (s *Values) Restore(next *Values, changed map[string]bool) {
	next.LastSnapshot, next.LastCommit = s.LastSnapshot, s.LastCommit
	for i := range settingList {
		d := &settingList[i]
		if !d.report {
			continue
		}
		before, _ := s.Get(d.name)
		if after, _ := next.Get(d.name); after != before {
			changed[d.name] = true
		}
	}
	*s = *next
}

// Reported returns the settings that clients receive in ParameterStatus messages.
func (s *Values) Reported() []ParamStatus {
	var out []ParamStatus
	for i := range settingList {
		if d := &settingList[i]; d.report {
			v, _ := s.Get(d.name)
			out = append(out, ParamStatus{d.name, v})
		}
	}
	return out
}

// ParamStatus is the content of a ParameterStatus message.
type ParamStatus struct{ Name, Value string }

// transactionSettings are the transaction modes. Each has a corresponding default_ setting.
var transactionSettings = []string{"transaction_isolation", "transaction_read_only"}

// IsTransactionMode reports whether a setting is always local to the transaction.
func IsTransactionMode(name string) bool {
	return slices.Contains(transactionSettings, CanonicalName(name))
}
