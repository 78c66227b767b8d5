package catalog

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
)

func systemKeys(c *Catalog, _ *fn.Context, d *relationDef, names nameFilter) (*column.Batch, error) {
	r := newRowset(d, "key", "table_name", "is_current", "state", "segments", "bytes", "retired_segments", "locked_since", "error")
	for _, k := range c.src.Keys(names.hasTable) {
		r.Add(optional(k.Key), k.Table, k.Current, optional(k.State), k.Segments, k.Bytes, k.Retired, k.LockedSince, optional(k.Error))
	}
	return r.Done(nil), nil
}
