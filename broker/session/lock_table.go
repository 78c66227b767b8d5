package session

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// rowExclusive is the strongest mode of LOCK TABLE that keeps nobody from reading or
// writing.
const rowExclusive = 3

// lockTables is LOCK TABLE. The weak modes only keep a table from being dropped or changed
// under a transaction; what it reads holds still anyway, so there is nothing to do. The
// others would keep writers away, which nothing here does.
func (s *Session) lockTables(n *pg.LockStmt) error {
	if !s.txn.InBlock() {
		return sqlerr.New(sqlerr.NoActiveTransaction, "LOCK TABLE can only be used in transaction blocks")
	}
	if n.Mode > rowExclusive {
		return sqlerr.Unsupported("LOCK TABLE in a mode that blocks writers")
	}
	for _, t := range n.Relations {
		v := t.GetRangeVar()
		name := fn.QuoteIdent(v.Relname)
		if v.Schemaname != "" {
			name = fn.QuoteIdent(v.Schemaname) + "." + name
		}
		if _, ok := s.funcs().LookupRegclass(name); !ok {
			return sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", v.Relname).At(int(v.Location))
		}
	}
	return nil
}
