package session

import (
	"context"
	"crypto/tls"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/cursor"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/shrink"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/auth"
)

// Options configure a session.
type Options struct {
	User string
	// Principal is the authenticated identity. If it is nil, only the name is known.
	Principal *auth.Principal
	// Reader gives the user read access to all tables instead of administrator privileges. It
	// applies only if the cluster's roles do not determine the privileges.
	Reader   bool
	Database string
	Remote   string
	// TLS describes the client's connection. It is nil if the connection is not encrypted.
	TLS *tls.ConnectionState
	// Params are the settings from the startup message. Unknown ones are ignored, because drivers
	// send settings that are meant for other servers.
	Params  map[string]string
	Dialect fn.Dialect
	// DefaultLimit is the row limit for queries without a LIMIT clause; 0 means unlimited.
	DefaultLimit int64
	// ReadsOnly forbids writes and notifications regardless of privileges. It is for SQL that
	// another user wrote, such as a dashboard.
	ReadsOnly bool
	// Author is the user who wrote the session's statements, or nil if that is the session's own
	// user. The statements may read only data that both users may read.
	Author *auth.Principal
	// SingleRequest is true if the session ends with its first request, as over HTTP.
	SingleRequest bool
	// internal marks the session that writes the query log. It is neither logged nor audited, and
	// ignores stored settings and quotas.
	internal bool
}

// Session is the state of one client: settings, transaction, prepared
// statements. It is used by one goroutine; only cancellation comes from others.
type Session struct {
	eng       *Engine
	opt       Options
	pid       int32
	secret    uint32
	opened    time.Time
	settings  *settings.Values
	txn       *txn.Txn
	authz     *authz.Checker
	env       *stmt.Env
	sequences *sessionSequences
	audit     *auditLogger

	block       blockState
	stored      map[string]*stmt.Prepared
	cursors     *cursor.Set
	inbox       inbox
	channels    map[string]struct{} // the channels that the session listens to
	memory      sessionMemory
	definitions *definitionHolder
	throttle    resource.Throttle
	changed     map[string]bool // reported settings that changed since the last ParamChanges
	running     atomic.Pointer[stmt.Running]
	// cancelUnlisted cancels the parsing or planning of a statement, or a fetch of spooled rows, which may
	// not be listed as running. It is nil at other times.
	cancelUnlisted atomic.Pointer[context.CancelCauseFunc]
	onTerminate    atomic.Pointer[func(error)] // ends the client's connection
	idle           idleState

	storedDeletions, channelDeletions shrink.Deletions // of stored and channels

	// partial is the last value of the status parameter alluvium.partial that was sent to the
	// client. The parameter reports whether the latest query returned a partial result.
	partial bool
	// clientID is the client-assigned query ID for the session's next statements.
	clientID string
	// endpoint is the name of the endpoint that the session serves, or "".
	endpoint string
}

// SetClientQueryID lets the client cancel the session's next statements by an id of its own.
func (s *Session) SetClientQueryID(id string) { s.clientID = id }

// Key returns the process id and secret that a CancelRequest must carry.
func (s *Session) Key() (pid int32, secret uint32) { return s.pid, s.secret }

// Close cancels the running statement, rolls back uncommitted changes, and releases the session's
// cursors, locks and temporary tables.
func (s *Session) Close() {
	if q := s.running.Load(); q != nil {
		q.Cancel(errSessionClosed)
	}
	s.cursors.Close("")
	if !s.txn.Explicit() {
		s.rollbackImplicit()
	}
	s.txn.Close()
	s.eng.notifier.listen(s, listenChange{})
	s.dropAllPrepared() // a stored result can keep the session reachable
	s.inbox.close()
	s.definitions.close()
	s.memory.reservation.Account.Close()
	s.memory = sessionMemory{}
	s.eng.unregister(s)
}

// applyLogin applies the settings of the startup message, including the switches in its options
// parameter.
func (s *Session) applyLogin(params map[string]string) error {
	for name, value := range params {
		if !utf8.ValidString(name) || !utf8.ValidString(value) { // settings become text values and commit messages
			return sqlerr.New("22021", `invalid byte sequence for encoding "UTF8" in a startup parameter`)
		}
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
	s.settings.SetDefault("session_authorization", s.opt.User)
	if !s.authz.Privileges().Superuser() {
		s.settings.SetDefault("is_superuser", "off")
	}
	if s.opt.Dialect == fn.Pinot {
		s.settings.SetDefault("dialect", "pinot")
	} else {
		// The session may later switch to the Pinot dialect with SET, without a call to
		// ApplyPinotOptions. Default to the typing rules of Pinot's multi-stage engine, because the
		// single-stage rules compute integer arithmetic as DOUBLE, which could change the values
		// that a write stores.
		s.env.Pinot.Multistage = true
	}
	s.settings.EndLogin()
	return nil
}

func (s *Session) applyParam(name, value string) error {
	err := s.settings.Set(name, value, "client")
	if code := sqlerr.Code(err); err != nil && (code == sqlerr.UndefinedObject || code == sqlerr.CannotChangeParam) {
		return nil
	}
	return err
}

// applySwitches applies the "-c name=value" and "--name=value" pairs of the options startup
// parameter. A backslash escapes the next character.
func (s *Session) applySwitches(text string) error {
	words := settings.SplitSwitches(text)
	for i := 0; i < len(words); i++ {
		w := words[i]
		switch {
		case w == "-c" && i+1 < len(words):
			i++
			w = words[i]
		case strings.HasPrefix(w, "-c"), strings.HasPrefix(w, "--"):
			w = w[2:]
		default:
			return sqlerr.New(sqlerr.InvalidParameter, "invalid command-line argument for server process: %s", w)
		}
		name, value, ok := strings.Cut(w, "=")
		if !ok {
			return sqlerr.New(sqlerr.InvalidParameter, "-c %s requires a value", w)
		}
		if err := s.settings.Set(strings.ReplaceAll(strings.TrimSpace(name), "-", "_"), value, "client"); err != nil {
			return err
		}
	}
	return nil
}

// ReportedParams returns the settings that are reported to the client at login.
func (s *Session) ReportedParams() []settings.ParamStatus {
	return s.settings.Reported()
}

// set changes a setting, and queues a ParameterStatus message if the setting is reported to
// clients.
func (s *Session) set(name, value string) error {
	if err := s.checkTransactionMode(name, value); err != nil {
		return err
	}
	if err := s.reserve(settingsCopies * settings.EntryBytes(name, value)); err != nil {
		return err
	}
	if err := s.settings.Set(name, value, "session"); err != nil {
		return err
	}
	s.noteChange(name)
	return nil
}

func (s *Session) noteChange(name string) {
	if name, ok := settings.ReportedName(name); ok {
		s.changed[name] = true
	}
}

// ParamChanges returns the reported settings that changed since the last call.
func (s *Session) ParamChanges() []settings.ParamStatus {
	if len(s.changed) == 0 {
		return nil
	}
	var out []settings.ParamStatus
	for _, name := range slices.Sorted(maps.Keys(s.changed)) {
		v, _ := s.settings.Get(name)
		out = append(out, settings.ParamStatus{Name: name, Value: v})
	}
	clear(s.changed)
	return out
}

// ApplyPinotOptions sets Pinot's query options for a statement. The options can change how NULLs
// and numeric types are handled, so they apply only to plain queries. A statement that may write
// must see the stored values and their exact types.
func (s *Session) ApplyPinotOptions(parsed *sql.Statement, rules plan.PinotRules) {
	n := parsed.Node
	if e := n.GetExplainStmt(); e != nil {
		n = e.Query
	}
	if sel := n.GetSelectStmt(); sel == nil || sel.IntoClause != nil || len(sel.LockingClause) > 0 || syntax.WritesInWith(n) {
		rules = plan.PinotRules{Multistage: true}
	}
	s.env.Pinot = rules
}

// FnContext returns the context in which expressions of a statement that
// begins now are evaluated.
func (s *Session) FnContext(ctx context.Context) *fn.Context {
	p := s.settings.Parsed()
	zone := p.Zone
	if zone == "UTC" {
		zone = ""
	}
	return &fn.Context{
		Context: ctx, NowMicros: s.block.now(s.eng.now), Zone: zone, Styles: p.Styles,
		Dialect: p.Dialect, User: s.authz.Identity().User, Session: s.funcs(), Throttle: &s.throttle,
	}
}

// User returns the name with which the client logged in.
func (s *Session) User() string { return s.opt.User }

// Admit waits while the process is overloaded. Front ends call it before they serve a message, which
// they must drop if Admit fails.
func (s *Session) Admit(ctx context.Context) error { return s.throttle.Admit(ctx) }

// MemoryLimit is the memory that one statement may use on each node, in bytes; 0
// means no bound.
func (s *Session) MemoryLimit() int64 { return s.settings.Parsed().MemoryLimit }
