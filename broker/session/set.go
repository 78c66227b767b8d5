package session

import (
	"math"
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// variableSet carries out SET and RESET.
func (s *Session) variableSet(v *pg.VariableSetStmt, r *Result) (string, error) {
	if v.IsLocal && !s.txn.inBlock() {
		r.exec.notice("WARNING", sqlerr.NoActiveTransaction, "SET LOCAL can only be used in transaction blocks")
	}
	switch v.Kind {
	case pg.VariableSetKind_VAR_RESET_ALL:
		s.resetAll()
		return "RESET", nil
	case pg.VariableSetKind_VAR_RESET:
		return "RESET", s.resetSetting(v.Name, v.IsLocal)
	case pg.VariableSetKind_VAR_SET_DEFAULT:
		return "SET", s.resetSetting(v.Name, v.IsLocal)
	case pg.VariableSetKind_VAR_SET_MULTI:
		return "SET", s.setMulti(v, r)
	case pg.VariableSetKind_VAR_SET_VALUE:
		value, err := joinArguments(v.Args)
		if err != nil {
			return "", err
		}
		if r.exec.prepared != nil && r.exec.prepared.Parsed != nil && r.exec.prepared.Parsed.TimeSetting() != "" {
			value = r.exec.prepared.Parsed.TimeSetting()
		}
		return "SET", s.setScoped(v.Name, value, v.IsLocal)
	}
	return "SET", nil // FROM CURRENT
}

// setScoped sets a value; a local one ends with the transaction.
func (s *Session) setScoped(name, value string, local bool) error {
	if local = local || isTransactionMode(name); local && s.block.onCommit == nil {
		return nil
	}
	if superuserOnly(name) && !s.authz.rights().Can(access.Administer) {
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to set parameter %q", displayName(name))
	}
	if name := canonicalName(name); name == "role" || name == "session_authorization" {
		if err := s.authz.checkSetRole(name, value); err != nil {
			return err
		}
	}
	if err := s.set(name, value); err != nil {
		return err
	}
	if s.block.onCommit != nil && !local {
		return s.block.onCommit.set(name, value, "session")
	}
	return nil
}

func (s *Session) resetSetting(name string, local bool) error {
	if local && !s.txn.isOpen() {
		return nil
	}
	if isTransactionMode(name) {
		value, _ := s.settings.get("default_" + canonicalName(name))
		return s.setScoped(name, value, true)
	}
	if err := s.settings.reset(name); err != nil {
		return err
	}
	if s.txn.isOpen() && !local {
		s.block.onCommit.reset(name)
	}
	s.noteChange(name)
	return nil
}

// resetAll returns all settings to their values at login.
func (s *Session) resetAll() {
	next := s.settings.atLogin()
	if s.txn.isOpen() {
		s.block.onCommit = next.clone()
		next.copyModes(s.settings)
	}
	s.restore(next)
}

// setMulti carries out SET TRANSACTION and SET SESSION CHARACTERISTICS.
func (s *Session) setMulti(v *pg.VariableSetStmt, r *Result) error {
	switch v.Name {
	case "TRANSACTION":
		if !s.txn.inBlock() {
			r.exec.notice("WARNING", sqlerr.NoActiveTransaction, "SET TRANSACTION can only be used in transaction blocks")
		}
		if !s.txn.isOpen() {
			return nil
		}
		return s.setTransactionOptions(v.Args)
	case "TRANSACTION SNAPSHOT":
		return s.importSnapshot(v.Args)
	case "SESSION CHARACTERISTICS":
		return s.eachTransactionOption(v.Args, func(name, value string) error { return s.setScoped("default_"+name, value, false) })
	}
	return sqlerr.Unsupported("SET " + v.Name)
}

// joinArguments joins the arguments of SET as PostgreSQL does.
func joinArguments(args []*pg.Node) (string, error) {
	var parts []string
	for _, a := range args {
		v, err := settingArg(a)
		if err != nil {
			return "", err
		}
		parts = append(parts, v)
	}
	return strings.Join(parts, ", "), nil
}

func settingArg(n *pg.Node) (string, error) {
	if tc := n.GetTypeCast(); tc != nil { // SET TIME ZONE INTERVAL '+02:00' HOUR TO MINUTE
		return offsetZone(tc.Arg.GetAConst().GetSval().GetSval())
	}
	c := n.GetAConst()
	switch v := c.GetVal().(type) {
	case *pg.A_Const_Sval:
		return v.Sval.Sval, nil
	case *pg.A_Const_Ival:
		return strconv.Itoa(int(v.Ival.Ival)), nil
	case *pg.A_Const_Fval:
		return v.Fval.Fval, nil
	case *pg.A_Const_Boolval:
		return onOff(v.Boolval.Boolval), nil
	}
	return "", sqlerr.New(sqlerr.SyntaxError, "SET requires constant values")
}

// offsetZone returns the time zone that is an interval east of UTC, in POSIX's form, which
// counts westwards.
func offsetZone(interval string) (string, error) {
	v := strings.TrimSpace(interval)
	sign := "-"
	if strings.HasPrefix(v, "-") {
		sign = "+"
	}
	v = sign + strings.TrimLeft(v, "+-")
	if _, err := fn.LoadZone(v); err != nil {
		return "", sqlerr.New(sqlerr.InvalidParameter, "invalid interval for time zone: %q", interval).WithHint("Specify hours and minutes, such as '+02:00'.")
	}
	return v, nil
}

// showColumns describes the result of SHOW name.
func (s *Session) showColumns(name string) ([]plan.OutCol, error) {
	if strings.EqualFold(name, "all") {
		return []plan.OutCol{textColumn("name"), textColumn("setting"), textColumn("description"),
			textColumn("default"), textColumn("source")}, nil
	}
	if _, ok := s.settings.get(name); ok {
		return []plan.OutCol{textColumn(displayName(name))}, nil
	}
	return nil, unknownError(name)
}

// show carries out SHOW.
func (s *Session) show(r *Result, name string) error {
	r.exec.tag = "SHOW"
	if strings.EqualFold(name, "all") {
		r.exec.batches = []*column.Batch{s.allSettings()}
		return nil
	}
	v, ok := s.settings.get(name)
	if !ok {
		return unknownError(name)
	}
	r.exec.batches = []*column.Batch{textRows([][]string{{v}}, 1)}
	return nil
}

func (s *Session) allSettings() *column.Batch {
	var rows [][]string
	for _, st := range s.Settings() {
		rows = append(rows, []string{st.Name, st.Value, st.Doc, st.Default, st.Source})
	}
	return textRows(rows, 5)
}

// SettingInfo is a setting as SHOW ALL and pg_settings list it.
type SettingInfo struct {
	Name, Value, Default, Source, Doc string
	// Type is bool, integer, real, string or enum; Context says who may change it when, in
	// PostgreSQL's words.
	Type, Context string
	Enum          []string
	// Unit, Least and Most are of a number with a range; "" without.
	Unit, Least, Most string
	// Base returns a value in the form of pg_settings: a number of units.
	Base func(shown string) string
	// CompatibilityOnly marks a PostgreSQL setting that has no effect.
	CompatibilityOnly bool
}

// Settings lists all settings with their values.
func (s *Session) Settings() []SettingInfo {
	return s.settings.list()
}

// list returns all settings with their current values.
func (s *Values) list() []SettingInfo {
	out := make([]SettingInfo, 0, len(settingList))
	for i := range settingList {
		d := &settingList[i]
		v, _ := s.get(d.name)
		src := "default"
		if x, ok := s.source[strings.ToLower(d.name)]; ok {
			src = x
		}
		info := SettingInfo{Name: d.name, Value: v, Default: d.def, Source: src, Doc: d.doc, Type: d.kind.String(), Context: d.contextName(), Enum: d.enum, Base: d.base, CompatibilityOnly: d.compatOnly}
		info.limits(d)
		out = append(out, info)
	}
	return out
}

func (i *SettingInfo) limits(d *setting) {
	switch d.kind {
	case settingNumber, settingReal:
		i.Unit, i.Least, i.Most = d.unit, plainNumber(d.least), plainNumber(d.most)
	case settingMillis:
		i.Unit, i.Least, i.Most = "ms", "0", strconv.Itoa(math.MaxInt32)
	case settingBytes:
		i.Unit, i.Least, i.Most = "kB", "0", strconv.Itoa(math.MaxInt32)
	}
}

// DefaultSettings lists all settings with their defaults.
func DefaultSettings() []SettingInfo {
	return newValues().list()
}

// textRows makes a batch of text columns.
func textRows(rows [][]string, cols int) *column.Batch {
	b := &column.Batch{N: len(rows)}
	for range cols {
		b.Cols = append(b.Cols, column.New(schema.Text, len(rows)))
	}
	for _, row := range rows {
		for i, v := range row {
			b.Cols[i].AppendString(v)
		}
	}
	return b
}

// SetSetting changes a setting of the session, as SET does.
func (s *Session) SetSetting(name, value string) error { return s.setScoped(name, value, false) }
