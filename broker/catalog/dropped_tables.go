package catalog

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/security/access"
)

// DroppedTables fetches the dropped tables with the given raw names, or all of them if there are no
// names. The most recently dropped table comes first.
func (c *Catalog) DroppedTables(ctx context.Context, names []string) ([]*pb.DroppedTableInfo, error) {
	return c.src.DroppedTables(ctx, names)
}

func systemDroppedTables(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	tables, err := c.DroppedTables(ctx, nil)
	if err != nil {
		return nil, err
	}
	r := newRowset(d, "table_name", "table_id", "owner", "dropped_by", "dropped_at", "expires_at", "bytes", "column_names")
	privileges := sessionPrivileges(ctx)
	for _, t := range tables {
		if privileges == nil || privileges.WithAuthor(func(p *access.EffectivePrivileges) bool { return p.Has(t.Owner) }) {
			r.Add(t.Name, t.Id, optional(t.Owner), optional(t.DroppedBy), time.UnixMicro(t.DroppedMicros), time.UnixMicro(t.ExpiresMicros), t.Bytes, t.Columns)
		}
	}
	return r.Done(nil), nil
}
