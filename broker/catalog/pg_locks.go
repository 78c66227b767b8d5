package catalog

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
)

// lockRows builds pg_locks from the sessions of all brokers.
func lockRows(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "locktype", "relation", "classid", "objid", "objsubid", "pid", "mode", "granted", "waitstart")
	for _, s := range c.visibleSessions(ctx) {
		for _, l := range s.Locks {
			if l.Table != 0 {
				r.Add("relation", tableOID(l.Table), nil, nil, nil, s.PID, l.Mode, l.WaitStart.IsZero(), l.WaitStart)
				continue
			}
			// PostgreSQL splits an advisory key into classid and objid, and counts the function's
			// arguments in objsubid.
			arguments := 1
			if l.Pair {
				arguments = 2
			}
			r.Add("advisory", nil, uint32(l.Key>>32), uint32(l.Key), arguments, s.PID, l.Mode, l.WaitStart.IsZero(), l.WaitStart)
		}
	}
	return r.Done(map[string]any{"database": oidDatabase, "fastpath": false}), nil
}
