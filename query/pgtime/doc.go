// Package pgtime implements PostgreSQL's calendar and time zone arithmetic, which text I/O, casts
// and the time functions of both dialects share. A timestamp is in microseconds and a day number in
// days since 1970-01-01. A local timestamp is a wall clock time encoded as if it were UTC.
package pgtime
