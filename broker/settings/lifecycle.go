package settings

import (
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// SetDefault sets, without validation, the value that RESET returns to.
func (vals *Values) SetDefault(name, value string) {
	vals.base[name] = value
	vals.invalidate()
}

// EndLogin records the current values as the defaults that RESET restores.
func (vals *Values) EndLogin() {
	maps.Copy(vals.base, vals.values)
	clear(vals.values)
	vals.invalidate()
}

// AtLogin returns a copy of the values as they were at login.
func (vals *Values) AtLogin() *Values {
	next := New()
	next.base, next.limits = vals.base, vals.limits
	return next
}

// AtLoginExceptRoles is like AtLogin, but keeps session_authorization and role.
func (vals *Values) AtLoginExceptRoles() *Values {
	next := vals.AtLogin()
	for _, name := range []string{"session_authorization", "role"} {
		if source, changed := vals.source[name]; changed {
			next.put(name, vals.values[name], source)
		}
	}
	return next
}

// BeginTransaction initializes the new transaction's isolation level and read-only mode from the
// corresponding default_ settings.
func (vals *Values) BeginTransaction() {
	for _, name := range transactionSettings {
		vals.values[name], _ = vals.Get("default_" + name)
	}
}

// CopyModes copies the isolation level and the read-only mode from other values.
func (vals *Values) CopyModes(from *Values) {
	for _, name := range transactionSettings {
		vals.values[name], _ = from.Get(name)
	}
	vals.invalidate()
}

// CheckModeChange validates a change of a transaction mode after the transaction's first query.
func (vals *Values) CheckModeChange(name, value string) error {
	name = CanonicalName(name)
	next, err := settingByName[name].normalise(value)
	switch current, _ := vals.Get(name); {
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
func (vals *Values) Restore(next *Values, changed map[string]bool) {
	next.LastSnapshot, next.LastCommit = vals.LastSnapshot, vals.LastCommit
	for i := range settingList {
		s := &settingList[i]
		if !s.report {
			continue
		}
		before, _ := vals.Get(s.name)
		if after, _ := next.Get(s.name); after != before {
			changed[s.name] = true
		}
	}
	*vals = *next
}

// Reported returns the settings that clients receive in ParameterStatus messages.
func (vals *Values) Reported() []ParamStatus {
	var out []ParamStatus
	for i := range settingList {
		if s := &settingList[i]; s.report {
			v, _ := vals.Get(s.name)
			out = append(out, ParamStatus{s.name, v})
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
