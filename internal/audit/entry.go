// Package audit is the audit trail as all roles know it: what an entry says, which ones the cluster's
// settings ask for, how a process makes them safe, and the chain of hashes that binds them. Where they
// are kept is the controllers' business; see docs/security/audit-log.md.
package audit

import (
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Kind is what sort of thing an entry tells of.
type Kind string

// The kinds of entries. All but Trail can be asked for by the setting of events.
const (
	Login   Kind = "login"   // also failed ones, and SET ROLE
	Rights  Kind = "rights"  // users, roles, grants, policies
	DDL     Kind = "ddl"     // other definitions
	Admin   Kind = "admin"   // other calls of the controllers' API that change something
	Erasure Kind = "erasure" // rows that go for good
	Write   Kind = "write"   // INSERT, UPDATE, DELETE, MERGE, COPY FROM, TRUNCATE
	Query   Kind = "query"   // also exports
	Trail   Kind = "trail"   // the audit itself: who read it, what retention took, what was dropped
)

// Outcome says how something ended.
type Outcome string

// The outcomes. Begun is followed by another entry of the same ID, unless the process died.
const (
	Begun     Outcome = "begun"
	OK        Outcome = "ok"
	Refused   Outcome = "refused" // for want of a right, or of credentials
	Failed    Outcome = "failed"
	Abandoned Outcome = "abandoned" // the client did not take all rows, or did not send all
)

// Entry is one thing that happened. Its JSON is what is hashed, kept and sent on: names of fields do not change.
type Entry struct {
	At      time.Time `json:"at"`
	Kind    Kind      `json:"kind"`
	Action  string    `json:"action"`
	Outcome Outcome   `json:"outcome"`
	// ID is shared by the entries of one statement or call at an Instance.
	ID          string `json:"id,omitempty"`
	Instance    string `json:"instance"`
	User        string `json:"user,omitempty"`
	Role        string `json:"role,omitempty"` // by SET ROLE
	Client      string `json:"client,omitempty"`
	Application string `json:"application,omitempty"`
	Session     int32  `json:"session,omitempty"`
	// Statement is SQL, or the address and body of a call; without secrets.
	Statement string   `json:"statement,omitempty"`
	Tables    []string `json:"tables,omitempty"`
	// Rows were answered or written.
	Rows     *int64 `json:"rows,omitempty"`
	Snapshot string `json:"snapshot,omitempty"`
	// Commit is the one as of which temporal tables were read.
	Commit     uint64 `json:"commit,omitempty"`
	AnswerHash string `json:"answer_hash,omitempty"`
	// Code is a SQLSTATE or an HTTP status.
	Code   string `json:"code,omitempty"`
	Detail string `json:"detail,omitempty"`
	Micros int64  `json:"micros,omitempty"` // how long it took
	// Count is how many like events the entry stands for; 0 means one.
	Count int64 `json:"count,omitempty"`
	// Context is nil where the statement cannot be run again.
	Context *Context `json:"context,omitempty"`
}

// Context is what an answer depends on beside its statement and the rows of tables.
type Context struct {
	NowMicros int64 `json:"now"`
	// Temporal tells that all tables were temporal, and read as of Commit.
	Temporal   bool              `json:"temporal,omitempty"`
	Parameters []Parameter       `json:"parameters,omitempty"`
	Settings   map[string]string `json:"settings,omitempty"`
	// The rest are the rules of Pinot's interface.
	Limit       int64 `json:"limit,omitempty"`
	Defaults    bool  `json:"defaults,omitempty"`
	SingleStage bool  `json:"single_stage,omitempty"`
}

// Parameter is a parameter of a statement in text form.
type Parameter struct {
	Type  string  `json:"type"`
	Value *string `json:"value"` // nil is NULL
}

// Bounds of what clients choose, in bytes.
const (
	MaxText = 16 << 10
	maxName = 128
)

// Clip cuts a text to about so many bytes.
func Clip(s string, most int) string {
	if len(s) <= most {
		return s
	}
	return strings.ToValidUTF8(s[:most], "") + "…"
}

// bound cuts what a client could make as long as it likes.
func (e *Entry) bound() {
	e.User, e.Role, e.Application, e.Action = Clip(e.User, maxName), Clip(e.Role, maxName), Clip(e.Application, maxName), Clip(e.Action, maxName)
	e.Statement, e.Detail = Clip(e.Statement, MaxText), Clip(e.Detail, 4*maxName)
	if slices.ContainsFunc(e.Tables, func(t string) bool { return len(t) > maxName }) {
		e.Tables = slices.Clone(e.Tables)
		for i, t := range e.Tables {
			e.Tables[i] = Clip(t, maxName)
		}
	}
}

// IsSecret tells whether a value is a secret, by its name or by its looks.
func IsSecret(name, value string) bool {
	if !strings.ContainsAny(value, ":=. ") { // no address, pair, key or token: the name decides, which is cheaper
		value = ""
	}
	return len(schema.SecretValues(map[string]string{name: value})) > 0
}
