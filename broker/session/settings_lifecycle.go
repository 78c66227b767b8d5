package session

import (
	"maps"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// setDefault sets, without validation, the value that RESET returns to.
func (s *Values) setDefault(name, value string) {
	s.base[name] = value
	s.invalidate()
}

// endLogin makes the current values those that RESET returns to.
func (s *Values) endLogin() {
	maps.Copy(s.base, s.values)
	clear(s.values)
	s.invalidate()
}

// atLogin returns a copy of the values as they were at login.
func (s *Values) atLogin() *Values {
	next := newValues()
	next.base = s.base
	return next
}

// beginTransaction fixes the transaction modes at their current defaults.
func (s *Values) beginTransaction() {
	for _, name := range transactionSettings {
		s.values[name], _ = s.get("default_" + name)
	}
}

// copyModes copies the isolation level and the read-only mode from other values.
func (s *Values) copyModes(from *Values) {
	for _, name := range transactionSettings {
		s.values[name], _ = from.get(name)
	}
	s.invalidate()
}

// checkModeChange validates a change of a transaction mode after the transaction's first query.
func (s *Values) checkModeChange(name, value string) error {
	name = canonicalName(name)
	next, err := settingByName[name].normalise(value)
	switch current, _ := s.get(name); {
	case err != nil || next == current:
		return err
	case name == "transaction_isolation":
		return sqlerr.New(sqlerr.ActiveTransaction, "SET TRANSACTION ISOLATION LEVEL must be called before any query")
	case next == "off":
		return sqlerr.New(sqlerr.ActiveTransaction, "transaction read-write mode must be set before any query")
	}
	return nil
}

// restore replaces the values in place, so that every component of the session sees the change. It
// takes ownership of next, and adds the reported settings whose value differs to changed.
func (s *Values) restore(next *Values, changed map[string]bool) {
	next.lastSnapshot, next.lastCommit = s.lastSnapshot, s.lastCommit
	for i := range settingList {
		d := &settingList[i]
		if !d.report {
			continue
		}
		before, _ := s.get(d.name)
		if after, _ := next.get(d.name); after != before {
			changed[d.name] = true
		}
	}
	*s = *next
}

// reported returns the settings that clients receive in ParameterStatus messages.
func (s *Values) reported() []ParamStatus {
	var out []ParamStatus
	for i := range settingList {
		if d := &settingList[i]; d.report {
			v, _ := s.get(d.name)
			out = append(out, ParamStatus{d.name, v})
		}
	}
	return out
}
