package clusterstate

// TableLockMode is the mode of a table lock. The modes up to AccessExclusive are PostgreSQL's, and
// have the numbers that its parser gives them.
type TableLockMode uint32

// The modes of table locks.
const (
	AccessShare TableLockMode = iota + 1
	RowShare
	RowExclusive
	ShareUpdateExclusive
	Share
	ShareRowExclusive
	Exclusive
	AccessExclusive
	// SchemaChange is the mode that ALTER TABLE, DROP TABLE and TRUNCATE take. It waits for every
	// lock of LOCK TABLE, but lets writers and other schema changes proceed optimistically.
	SchemaChange
	// CatchUp is the mode with which a schema change stops writers to catch up with them. It is like
	// ShareRowExclusive, but does not wait for SchemaChange, so two such changes cannot deadlock.
	CatchUp
)

// Conflicts reports whether two sessions cannot hold locks in modes m and o on the same table. It
// implements the table "Conflicting Lock Modes" of PostgreSQL's manual.
func (m TableLockMode) Conflicts(o TableLockMode) bool {
	weak, strong := min(m, o), max(m, o)
	if strong == CatchUp {
		return weak != SchemaChange && weak.Conflicts(ShareRowExclusive)
	}
	switch weak {
	case AccessShare:
		return strong >= AccessExclusive
	case RowShare:
		return strong >= Exclusive
	case RowExclusive:
		return strong >= Share
	case Share, SchemaChange:
		return strong != weak
	}
	return true
}

// BlocksWriters reports whether a lock in mode m keeps other sessions from changing rows.
func (m TableLockMode) BlocksWriters() bool {
	return Share <= m && m <= AccessExclusive || m == CatchUp
}
