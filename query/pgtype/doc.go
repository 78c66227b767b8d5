// Package pgtype implements PostgreSQL's type system on top of schema.Type: type names and OIDs,
// coercion rules, type modifiers, value ordering and identifier quoting. It needs no evaluation
// context. Text I/O is in query/fn/textio, and casts are executed by query/fn/castfn.
package pgtype
