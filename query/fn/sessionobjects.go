package fn

import "time"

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
	FromSQL    bool // made by PREPARE, not by the protocol
}
