package catalog

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
)

// Key describes one table's use of one encryption key.
type Key struct {
	// Key is "" for unencrypted segments. Current is true if new segments use the key.
	Key, Table               string
	Current                  bool
	Segments, Bytes, Retired int64
	// State is IN_USE, RETIRED or, together with Error, the reason why the key has locked the
	// table. LockedSince is set if any key has locked the table.
	State, Error string
	LockedSince  time.Time
}

func systemKeys(c *Catalog, _ *fn.Context, d *relDef) (*column.Batch, error) {
	r := newRowset(d, "key", "table_name", "is_current", "state", "segments", "bytes", "retired_segments", "locked_since", "error")
	for _, k := range c.src.Keys() {
		r.add(optional(k.Key), k.Table, k.Current, optional(k.State), k.Segments, k.Bytes, k.Retired, k.LockedSince, optional(k.Error))
	}
	return r.done(nil), nil
}
