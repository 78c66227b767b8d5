package session

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/auth"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Options opens a session.
type Options struct {
	User string
	// Principal is what the login has told of the user; nil is nothing but the name.
	Principal *auth.Principal
	// Reader tells that the user is no administrator, and reads all tables. It counts where no
	// roles of the cluster say more: see Session.loginRights.
	Reader   bool
	Database string
	Remote   string
	// Params are settings given at login; unknown ones are ignored with the
	// connection kept, as drivers send what other servers know.
	Params  map[string]string
	Dialect fn.Dialect
	// DefaultLimit bounds statements without LIMIT; 0 means no bound.
	DefaultLimit int64
	// ReadsOnly tells that the statements are somebody else's, as those of a dashboard: whatever the user may do, they
	// change nothing and send no notifications.
	ReadsOnly bool
	// Author wrote the statements, which may read only what both Author and the user may. It is nil
	// if the user wrote them.
	Author *auth.Principal
	// SingleRequest is true if the session ends with its first request, as over HTTP.
	SingleRequest bool
}

// Session is the state of one client: settings, transaction, prepared
// statements. It is used by one goroutine; only cancellation comes from others.
type Session struct {
	eng       *Engine
	opt       Options
	pid       int32
	secret    uint32
	opened    time.Time
	settings  *Values
	txn       *Txn
	authz     *Checker
	env       *Env
	sequences *Sequences
	audit     *Logger

	block   blockState
	stored  map[string]*Prepared
	cursors *Set
	inbox   inbox
	changed map[string]bool // reported settings that changed since last asked
	running atomic.Pointer[Running]
	// cancelPlanning is set while a statement is planned that is not listed as running.
	cancelPlanning atomic.Pointer[context.CancelCauseFunc]
	hangUp         atomic.Pointer[func()] // ends the client's connection
	idle           idleState

	// partial is what the client was told last: whether its latest answer was
	// incomplete.
	partial bool
	// clientID is the id that the client gives its next statements.
	clientID string
}

// NameQueries lets the client cancel the session's next statements by an id of its own.
func (s *Session) NameQueries(id string) { s.clientID = id }

// Key returns the process id and secret that a CancelRequest must carry.
func (s *Session) Key() (pid int32, secret uint32) { return s.pid, s.secret }

// User returns the name of the user that logged in.
func (s *Session) User() string { return s.opt.User }

// Close ends the session and cancels what it runs.
func (s *Session) Close() {
	if q := s.running.Load(); q != nil {
		q.cancel(errSessionClosed)
	}
	s.cursors.close("")
	if !s.txn.explicit() {
		s.rollbackImplicit()
	}
	s.txn.close()
	s.eng.notifier.listen(s, listenChange{})
	s.eng.unregister(s)
}

// applyLogin takes over the settings of the startup message: known names by
// name, `options` as command line switches.
func (s *Session) applyLogin(params map[string]string) error {
	for name, value := range params {
		switch strings.ToLower(name) {
		case "user", "database", "replication":
			continue
		case "options":
			if err := s.applySwitches(value); err != nil {
				return err
			}
			continue
		}
		if err := s.applyParam(name, value); err != nil {
			return err
		}
	}
	s.settings.setDefault("session_authorization", s.opt.User)
	if !s.authz.rights().Superuser() {
		s.settings.setDefault("is_superuser", "off")
	}
	if s.opt.Dialect == fn.Pinot {
		s.settings.setDefault("dialect", "pinot")
	} else {
		// Nobody calls FollowPinot after SET dialect, and what is written must not be computed as DOUBLE.
		s.env.pinot.Multistage = true
	}
	s.settings.endLogin()
	return nil
}

func (s *Session) applyParam(name, value string) error {
	err := s.settings.set(name, value, "client")
	if code := sqlerr.Code(err); err != nil && (code == sqlerr.UndefinedObject || code == sqlerr.CannotChangeParam) {
		return nil
	}
	return err
}

// applySwitches reads "-c name=value" and "--name=value" pairs; a backslash
// keeps the next character from separating.
func (s *Session) applySwitches(text string) error {
	words := splitSwitches(text)
	for i := 0; i < len(words); i++ {
		w := words[i]
		switch {
		case w == "-c" && i+1 < len(words):
			i++
			w = words[i]
		case strings.HasPrefix(w, "-c"):
			w = w[2:]
		case strings.HasPrefix(w, "--"):
			w = strings.ReplaceAll(w[2:], "-", "_")
		default:
			return sqlerr.New(sqlerr.InvalidParameter, "invalid command-line argument for server process: %s", w)
		}
		name, value, ok := strings.Cut(w, "=")
		if !ok {
			return sqlerr.New(sqlerr.InvalidParameter, "-c %s requires a value", w)
		}
		if err := s.settings.set(strings.TrimSpace(name), value, "client"); err != nil {
			return err
		}
	}
	return nil
}

func splitSwitches(text string) []string {
	var words []string
	var cur strings.Builder
	in := false
	for i := 0; i < len(text); i++ {
		switch ch := text[i]; {
		case ch == '\\' && i+1 < len(text):
			i++
			cur.WriteByte(text[i])
			in = true
		case ch == ' ' || ch == '\t' || ch == '\n':
			if in {
				words = append(words, cur.String())
				cur.Reset()
				in = false
			}
		default:
			cur.WriteByte(ch)
			in = true
		}
	}
	if in {
		words = append(words, cur.String())
	}
	return words
}

// ParamStatus is the value of a setting that clients are told about.
type ParamStatus struct{ Name, Value string }

// ReportedParams returns all settings that clients are told at login.
func (s *Session) ReportedParams() []ParamStatus {
	return s.settings.reported()
}

// set changes a setting and notes that reported ones changed.
func (s *Session) set(name, value string) error {
	if err := s.checkTransactionMode(name, value); err != nil {
		return err
	}
	if err := s.settings.set(name, value, "session"); err != nil {
		return err
	}
	s.noteChange(name)
	return nil
}

func (s *Session) noteChange(name string) {
	if name, ok := reportedName(name); ok {
		s.changed[name] = true
	}
}

// ParamChanges returns the reported settings that changed since the last call.
func (s *Session) ParamChanges() []ParamStatus {
	if len(s.changed) == 0 {
		return nil
	}
	var out []ParamStatus
	for _, name := range slices.Sorted(maps.Keys(s.changed)) {
		v, _ := s.settings.get(name)
		out = append(out, ParamStatus{name, v})
	}
	clear(s.changed)
	return out
}

// FollowPinot says by which of Pinot's options a statement is to be prepared and run. One that is no
// plain query sees values as they are stored, and computes with their types: it may write them.
func (s *Session) FollowPinot(parsed *sql.Statement, rules plan.PinotRules) {
	n := parsed.Node
	if e := n.GetExplainStmt(); e != nil {
		n = e.Query
	}
	if sel := n.GetSelectStmt(); sel == nil || sel.IntoClause != nil || len(sel.LockingClause) > 0 || writesInWith(n) {
		rules = plan.PinotRules{Multistage: true}
	}
	s.env.pinot = rules
}

// dialect returns the dialect in force.
func (s *Values) dialect() fn.Dialect { return s.parsed().dialect }

// defaultLimit returns the LIMIT of a query without one, 0 for none. The default limit is part of
// Pinot's dialect, so it ends when a session switches to PostgreSQL's.
func (env *Env) defaultLimit() int64 {
	if env.loginDialect == fn.Pinot && env.settings.dialect() != fn.Pinot {
		return 0
	}
	return env.loginLimit
}

// FnContext returns the context in which expressions of a statement that
// begins now are evaluated.
func (s *Session) FnContext(ctx context.Context) *fn.Context {
	k := s.settings.parsed()
	zone := k.zone
	if zone == "UTC" {
		zone = ""
	}
	return &fn.Context{
		Context: ctx, NowMicros: s.block.now(s.eng.now), Zone: zone, Styles: k.styles,
		Dialect: k.dialect, User: s.authz.identity().user, Session: s.funcs(),
	}
}

// searchPath returns the schemas of the search path, "$user" left out.
func (s *Values) searchPath() []string {
	out := []string{}
	for _, p := range strings.Split(s.parsed().searchPath, ",") {
		p = strings.Trim(strings.TrimSpace(p), `"'`)
		if p != "" && p != "$user" {
			out = append(out, p)
		}
	}
	return out
}

// MemoryLimit is the memory that one statement may use on each node, in bytes; 0
// means no bound.
func (s *Session) MemoryLimit() int64 { return s.settings.parsed().memoryLimit }
