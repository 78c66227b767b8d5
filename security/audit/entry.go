// Package audit defines audit log entries, the policy that selects them, the Recorder that makes
// them durable, and the hash chain that makes them tamper-evident. The controllers store the log;
// see docs/security/audit-log.md.
package audit

import (
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/security/redact"
)

// Kind is the category of an audited event.
type Kind string

// Event kinds. SettingEvents can select any of them except AuditLog.
const (
	Login      Kind = "login"      // includes failed logins and SET ROLE
	Privileges Kind = "privileges" // users, roles, grants, policies
	DDL        Kind = "ddl"        // other DDL
	Admin      Kind = "admin"      // other mutating controller API calls
	Erasure    Kind = "erasure"    // permanent removal of rows
	Write      Kind = "write"      // INSERT, UPDATE, DELETE, MERGE, COPY FROM, TRUNCATE
	Query      Kind = "query"      // includes exports
	AuditLog   Kind = "audit_log"  // the audit log itself: reads, retention, dropped entries
)

// Outcome is the result of an audited operation.
type Outcome string

// The outcomes of an audited operation. Begun is logged before the operation completes. A second
// entry with the same ID gives the final outcome, unless the process dies first.
const (
	Begun     Outcome = "begun"
	OK        Outcome = "ok"
	Denied    Outcome = "denied" // missing privilege or credentials
	Failed    Outcome = "failed"
	Abandoned Outcome = "abandoned" // the client stopped reading or sending rows
)

// Entry is one audited event. Its JSON is hashed, stored and exported, so field names must not
// change.
type Entry struct {
	At      time.Time `json:"at"`
	Kind    Kind      `json:"kind"`
	Action  string    `json:"action"`
	Outcome Outcome   `json:"outcome"`
	// ID is the same in all entries that one instance writes for one statement or API call.
	ID          string `json:"id,omitempty"`
	Instance    string `json:"instance"`
	User        string `json:"user,omitempty"`
	Role        string `json:"role,omitempty"` // the role selected with SET ROLE
	Client      string `json:"client,omitempty"`
	Application string `json:"application,omitempty"`
	Session     int32  `json:"session,omitempty"`
	// Statement is the SQL, or the URL and body of a request, with secrets removed.
	Statement string   `json:"statement,omitempty"`
	Tables    []string `json:"tables,omitempty"`
	// Rows is the number of rows returned or written.
	Rows     *int64 `json:"rows,omitempty"`
	Snapshot string `json:"snapshot,omitempty"`
	// Commit is the commit at which temporal tables were read.
	Commit     uint64 `json:"commit,omitempty"`
	ResultHash string `json:"result_hash,omitempty"`
	// Code is a SQLSTATE or an HTTP status.
	Code   string `json:"code,omitempty"`
	Detail string `json:"detail,omitempty"`
	Micros int64  `json:"micros,omitempty"` // duration of the operation
	// Count is the number of similar events that the entry summarizes; 0 means one.
	Count int64 `json:"count,omitempty"`
	// Context is nil if the statement cannot be replayed.
	Context *Context `json:"context,omitempty"`
}

// Context holds the inputs needed to replay a query, other than its SQL and table data.
type Context struct {
	NowMicros int64 `json:"now"`
	// Temporal is true if all tables were temporal, and read as of Commit.
	Temporal   bool              `json:"temporal,omitempty"`
	Parameters []Parameter       `json:"parameters,omitempty"`
	Settings   map[string]string `json:"settings,omitempty"`
	// The remaining fields are options of the Pinot query API.
	Limit       int64 `json:"limit,omitempty"`
	Defaults    bool  `json:"defaults,omitempty"`
	SingleStage bool  `json:"single_stage,omitempty"`
}

// Parameter is a parameter of a statement in text form.
type Parameter struct {
	Type  string  `json:"type"`
	Value *string `json:"value"` // nil is NULL
}

// Limits on client-supplied strings, in bytes.
const (
	MaxText = 16 << 10
	maxName = 128
)

// Clip truncates s to most bytes and marks the truncation with an ellipsis.
func Clip(s string, most int) string {
	if len(s) <= most {
		return s
	}
	return strings.ToValidUTF8(s[:most], "") + "…"
}

// truncate limits the length of client-supplied fields.
func (e *Entry) truncate() {
	e.User, e.Role, e.Application, e.Action = Clip(e.User, maxName), Clip(e.Role, maxName), Clip(e.Application, maxName), Clip(e.Action, maxName)
	e.Statement, e.Detail = Clip(e.Statement, MaxText), Clip(e.Detail, 4*maxName)
	if slices.ContainsFunc(e.Tables, func(t string) bool { return len(t) > maxName }) {
		e.Tables = slices.Clone(e.Tables)
		for i, t := range e.Tables {
			e.Tables[i] = Clip(t, maxName)
		}
	}
}

// IsSecret reports whether a property's name or value looks like a secret.
func IsSecret(name, value string) bool {
	if !strings.ContainsAny(value, ":=. ") {
		// Fast path: secrets that are recognized by their value (URLs, key=value pairs, private
		// keys and tokens) all contain one of these characters. Check only the name.
		value = ""
	}
	return len(redact.SecretValues(map[string]string{name: value})) > 0
}
