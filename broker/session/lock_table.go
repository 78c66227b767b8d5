package session

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// rowExclusive is the strongest LOCK TABLE mode that blocks neither readers nor writers.
const rowExclusive = 3

// lockTables executes LOCK TABLE. It accepts the weak modes without taking a lock, and rejects the
// modes that would block writers.
func (s *Session) lockTables(n *pg.LockStmt) error {
	if !s.txn.InBlock() {
		return sqlerr.New(sqlerr.NoActiveTransaction, "LOCK TABLE can only be used in transaction blocks")
	}
	if n.Mode > rowExclusive {
		return sqlerr.Unsupported("LOCK TABLE in a mode that blocks writers")
	}
	for _, t := range n.Relations {
		v := t.GetRangeVar()
		name := pgtype.QuoteIdent(v.Relname)
		if v.Schemaname != "" {
			name = pgtype.QuoteIdent(v.Schemaname) + "." + name
		}
		if _, ok := s.funcs().LookupRegclass(name); !ok {
			return sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", v.Relname).At(int(v.Location))
		}
	}
	return nil
}
