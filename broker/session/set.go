package session

import (
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/security/access"
)

// variableSet executes SET and RESET.
func (s *Session) variableSet(v *pg.VariableSetStmt, r *Result) (string, error) {
	if v.IsLocal && !s.txn.InBlock() {
		r.exec.Notice("WARNING", sqlerr.NoActiveTransaction, "SET LOCAL can only be used in transaction blocks")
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
		value, err := settings.JoinArguments(v.Args)
		if err != nil {
			return "", err
		}
		if r.exec.Prepared != nil && r.exec.Prepared.Parsed != nil && r.exec.Prepared.Parsed.TimeSetting() != "" {
			value = r.exec.Prepared.Parsed.TimeSetting()
		}
		return "SET", s.setScoped(v.Name, value, v.IsLocal)
	}
	return "SET", nil // SET … FROM CURRENT changes nothing
}

// setScoped changes a setting. With local, as in SET LOCAL, the change lasts only until the
// transaction ends.
func (s *Session) setScoped(name, value string, local bool) error {
	if local = local || settings.IsTransactionMode(name); local && s.block.onCommit == nil {
		return nil
	}
	if settings.SuperuserOnly(name) && !s.authz.Privileges().Can(access.Administer) {
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to set parameter %q", settings.DisplayName(name))
	}
	if name := settings.CanonicalName(name); name == "role" || name == "session_authorization" {
		if err := s.authz.CheckSetRole(name, value); err != nil {
			return err
		}
	}
	if err := s.set(name, value); err != nil {
		return err
	}
	if s.block.onCommit != nil && !local {
		return s.block.onCommit.Set(name, value, "session")
	}
	return nil
}

func (s *Session) resetSetting(name string, local bool) error {
	if local && !s.txn.IsOpen() {
		return nil
	}
	if settings.IsTransactionMode(name) {
		value, _ := s.settings.Get("default_" + settings.CanonicalName(name))
		return s.setScoped(name, value, true)
	}
	if err := s.settings.Reset(name); err != nil {
		return err
	}
	if s.txn.IsOpen() && !local {
		s.block.onCommit.Reset(name)
	}
	s.noteChange(name)
	return nil
}

// resetAll returns the settings to their values at login. As in PostgreSQL, the session keeps its role.
func (s *Session) resetAll() {
	next := s.settings.AtLoginExceptRoles()
	if s.txn.IsOpen() {
		s.block.onCommit = s.block.onCommit.AtLoginExceptRoles()
		next.CopyModes(s.settings)
	}
	s.restore(next)
}

// setMulti executes SET TRANSACTION and SET SESSION CHARACTERISTICS.
func (s *Session) setMulti(v *pg.VariableSetStmt, r *Result) error {
	switch v.Name {
	case "TRANSACTION":
		if !s.txn.InBlock() {
			r.exec.Notice("WARNING", sqlerr.NoActiveTransaction, "SET TRANSACTION can only be used in transaction blocks")
		}
		if !s.txn.IsOpen() {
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

// showColumns describes the result of SHOW name.
func (s *Session) showColumns(name string) ([]plan.OutCol, error) {
	if strings.EqualFold(name, "all") {
		return []plan.OutCol{stmt.TextColumn("name"), stmt.TextColumn("setting"), stmt.TextColumn("description"),
			stmt.TextColumn("default"), stmt.TextColumn("source")}, nil
	}
	if _, ok := s.settings.Get(name); ok {
		return []plan.OutCol{stmt.TextColumn(settings.DisplayName(name))}, nil
	}
	return nil, settings.UnknownError(name)
}

// show executes SHOW.
func (s *Session) show(r *Result, name string) error {
	r.exec.Tag = "SHOW"
	if strings.EqualFold(name, "all") {
		r.exec.Batches = []*column.Batch{s.allSettings()}
		return nil
	}
	v, ok := s.settings.Get(name)
	if !ok {
		return settings.UnknownError(name)
	}
	r.exec.Batches = []*column.Batch{textRows([][]string{{v}}, 1)}
	return nil
}

func (s *Session) allSettings() *column.Batch {
	var rows [][]string
	for _, st := range s.settings.List() {
		rows = append(rows, []string{st.Name, st.Value, st.Doc, st.Default, st.Source})
	}
	return textRows(rows, 5)
}

// textRows builds a batch of text columns.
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

// importSnapshot executes SET TRANSACTION SNAPSHOT.
func (s *Session) importSnapshot(args []*pg.Node) error {
	switch {
	case !s.txn.Repeatable():
		return sqlerr.New(sqlerr.FeatureNotSupported, "a snapshot-importing transaction must have isolation level SERIALIZABLE or REPEATABLE READ")
	case s.txn.Snapshot != nil || s.txn.Imported != "":
		return sqlerr.New(sqlerr.ActiveTransaction, "SET TRANSACTION SNAPSHOT must be called before any query")
	}
	name, err := settings.JoinArguments(args)
	if err != nil {
		return err
	}
	if err := s.setScoped("snapshot", name, true); err != nil {
		return err
	}
	s.txn.Imported = name
	return nil
}

// applyStored applies the stored defaults of the database, the limits of the user's roles, and then
// the user's own defaults. Only administrators can raise the resulting limits. An invalid default is
// only logged, so that it cannot prevent logins.
func (s *Session) applyStored() {
	stored := s.eng.cfg.Catalog
	if stored == nil { // some tests run without a catalog
		return
	}
	login := s.authz.Identity().Session
	limited := !login.Can(access.Administer)
	var roles []map[string]string
	if limited {
		for _, role := range login.UsableRoles() {
			roles = append(roles, stored.SettingsOf(role))
		}
	}
	var ofKey map[string]string
	if p := s.opt.Principal; p != nil && p.ApplicationSigned() { // the role of the signing key stands in for the user
		ofKey = stored.SettingsOf(p.Roles[0])
	}
	for _, list := range []map[string]string{stored.SettingsOf(""), ofKey, settings.StrictestLimits(roles), stored.SettingsOf(s.opt.User)} {
		for name, value := range list {
			if err := s.settings.Set(name, value, "user"); err != nil {
				s.eng.cfg.Logger.Warn("could not apply stored setting", "user", s.opt.User, "setting", strings.ToLower(name), "err", err)
			}
		}
	}
	if limited {
		s.settings.LockLimits()
	}
}
