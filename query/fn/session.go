package fn

import (
	"context"
	"time"
)

// SessionObjects is the part of Session that lists its open cursors and its named prepared
// statements, for pg_cursors and pg_prepared_statements.
type SessionObjects interface {
	Cursors() []Cursor
	Statements() []PreparedStatement
}

// Cursor is an open cursor.
type Cursor struct {
	Name, Text           string
	Hold, Binary, Scroll bool
	Opened               time.Time
}

// PreparedStatement is a row of pg_prepared_statements.
type PreparedStatement struct {
	Name, Text string
	Params     []uint32 // OIDs of the parameters' types
	Stored     time.Time
	FromSQL    bool // created by PREPARE rather than by a Parse message
}

// Session gives functions access to the state of a SQL session. Only brokers have sessions, so
// functions that need one are evaluated there.
type Session interface {
	Database() string
	SearchPath() []string
	Setting(name string) (string, bool)
	SetSetting(name, value string, local bool) error
	BackendPID() int32
	// The catalog lookups for regclass, format_type and pg_table_is_visible are implemented by
	// broker/catalog.
	LookupRegclass(name string) (oid uint32, ok bool)
	RegclassName(oid uint32) (name string, ok bool)
	LookupRegtype(name string) (oid uint32, ok bool)
	LookupRegproc(name string) (oid uint32, ok bool)
	RegprocName(oid uint32) (name string, ok bool)
	LookupRegnamespace(name string) (oid uint32, ok bool)
	RegnamespaceName(oid uint32) (name string, ok bool)
	TableVisible(oid uint32) bool
	RoleName(oid uint32) (string, bool)
	// EndBackend implements pg_cancel_backend or, if session is true, pg_terminate_backend. It
	// returns false if there is no session with that pid or the user lacks the privilege.
	EndBackend(pid int32, session bool) bool
	// AuthorizeAuditRead is called before the session reads the audit log. An error denies the access.
	AuthorizeAuditRead() error
	// CanViewUsageOf reports whether the session may see the resource usage of a user, or of the
	// cluster for "".
	CanViewUsageOf(user string) bool
	// ExportSnapshot implements pg_export_snapshot.
	ExportSnapshot(ctx *Context) (string, error)
	AdvisoryLocker
	Describer
	// DatabaseBytes returns the stored size of all relations whose size the user may see.
	DatabaseBytes() int64
	HistoryInfo
	Notifier
	ObjectNames
	PrivilegeChecker
	Sequences
	SessionObjects
}

// ObjectNames is the part of Session that resolves the row types of tables, and role names.
type ObjectNames interface {
	// RegtypeName returns the SQL name of a type that is not built in.
	RegtypeName(oid uint32) (string, bool)
	// LookupRole returns the OID of a role.
	LookupRole(name string) (oid uint32, ok bool)
}

// HistoryInfo is the part of Session that describes the history of temporal tables.
type HistoryInfo interface {
	// KnownSince returns the earliest commit at which a table can be read, and its time in µs.
	// Both are 0 if all history is retained.
	KnownSince(table uint32) (commit uint64, micros int64)
	// DescribeCommit returns the author and message of a commit. Both are empty if the commit does
	// not exist or the session may not see them.
	DescribeCommit(ctx *Context, commit uint64) (author, message string, err error)
	// ErasuresSinceTag returns the commits that erased rows from the tables of a tag (a named
	// snapshot) after the tagged commit.
	ErasuresSinceTag(tag string) ([]uint64, error)
}

// PrivilegeChecker is the part of Session that checks privileges. An empty user name means the
// current user.
type PrivilegeChecker interface {
	// Allowed implements the has_…_privilege functions. known is false if the column does not
	// exist.
	Allowed(q PrivilegeCheck) (allowed, known bool)
	// HasRole implements pg_has_role. The argument how is the privilege to check: "member",
	// "usage", "set" or "admin".
	HasRole(user, role, how string) bool
	// RowSecurity reports whether row-level security applies to a table for this session.
	RowSecurity(table uint32) bool
	// Attribute returns an attribute of the session's user.
	Attribute(name string) (value string, ok bool)
	// SessionUser returns the user who logged in, regardless of SET ROLE.
	SessionUser() string
}

// PrivilegeCheck describes a test for a privilege, or for its grant option if Option is set.
type PrivilegeCheck struct {
	User string
	// Kind is the object kind as it appears in has_<kind>_privilege, e.g. "table", "any_column" or
	// "schema".
	Kind   string
	Object uint32 // 0 for kinds without OIDs
	// Column identifies a column by name. If it is empty, Number is the 1-based position.
	Column    string
	Number    int
	Privilege string // in lower case
	Option    bool
}

// Sequences is the part of Session that uses sequences, which are named by their object IDs.
type Sequences interface {
	// CheckCallOrder is called before each call of nextval, currval or setval. It fails if the result
	// could differ from that of a row-by-row evaluation. lastval counts as currval of sequence 0. row
	// is the position of the calling row in its batch.
	CheckCallOrder(function string, oid uint32, row int) error
	// NextValue implements nextval.
	NextValue(ctx *Context, oid uint32) (int64, error)
	// CurrentValue implements currval, or lastval if oid is 0.
	CurrentValue(oid uint32) (int64, error)
	// SetValue implements setval. If called is false, the next nextval returns value itself.
	SetValue(ctx *Context, oid uint32, value int64, called bool) error
	// SequenceState returns last_value and is_called of a sequence.
	SequenceState(ctx *Context, oid uint32) (last int64, called bool, err error)
	// SequenceOf returns the name of the sequence of a serial or identity column, or "".
	SequenceOf(table, column string) (string, error)
}

// Notifier is the part of Session that implements LISTEN and NOTIFY.
type Notifier interface {
	Notify(channel, payload string) error
	ListeningChannels() []string
}

// AdvisoryLock identifies an advisory lock and the way in which a session holds it.
type AdvisoryLock struct {
	Key int64
	// Pair is true if Key consists of two 32-bit integers. As in PostgreSQL, such keys never
	// conflict with 64-bit keys.
	Pair   bool
	Shared bool
	// Transaction is true if the lock is released when the transaction ends.
	Transaction bool
}

// AdvisoryLocker takes and releases the advisory locks of a session.
type AdvisoryLocker interface {
	// AdvisoryLock acquires a lock. Without wait, it returns false if another session holds it.
	AdvisoryLock(ctx context.Context, l AdvisoryLock, wait bool) (bool, error)
	// AdvisoryUnlock releases a session-level lock once, and reports whether the session held it.
	AdvisoryUnlock(l AdvisoryLock) bool
	// AdvisoryUnlockAll releases all session-level locks.
	AdvisoryUnlockAll()
}

// Describer is the part of Session that returns the definitions and sizes of catalog objects.
type Describer interface {
	// IndexDef returns the definition of an index or, if n > 0, of its nth column.
	IndexDef(oid uint32, n int) (string, bool)
	// ConstraintDef returns the definition of a constraint.
	ConstraintDef(oid uint32) (string, bool)
	// ViewDef returns the query of a view.
	ViewDef(oid uint32) (string, bool)
	// Description returns the comment on an object; sub is a column number or 0.
	Description(oid uint32, sub int32) (string, bool)
	// FunctionText returns a part of the definition of a function.
	FunctionText(oid uint32, part FunctionPart) (string, bool)
	// IsUpdatable reports whether a relation accepts INSERT, UPDATE and DELETE.
	IsUpdatable(oid uint32) bool
	// RelationBytes returns the stored size of a relation.
	RelationBytes(oid uint32) int64
}

// FunctionPart selects a part of a function's definition.
type FunctionPart uint8

// The parts of a function's definition.
const (
	FunctionArguments FunctionPart = iota
	FunctionResult
	FunctionDefinition
	FunctionIdentity // the arguments without their defaults
)
