package clusterview

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// newSchemaTimeout bounds WaitForNewSchemas, because a partition whose stream or replicas are
// unavailable cannot end its segment.
const newSchemaTimeout = 5 * time.Second

// WaitForNewSchemas waits until each stream table whose schema has changed since the state before
// has no consuming segment with an older schema. Records that are produced afterwards are therefore
// decoded with the new schema. It returns early if ctx ends or after newSchemaTimeout; the schema
// change has been committed either way.
func (v *View) WaitForNewSchemas(ctx context.Context, before *State) {
	ctx, cancel := context.WithTimeout(ctx, newSchemaTimeout)
	defer cancel()
	for id, t := range v.State().Tables {
		old := before.Tables[id]
		if version := t.msg.GetSchemaVersion(); old != nil && old.msg.GetSchemaVersion() < version {
			_, _ = v.WaitFor(ctx, func(st *State) bool { return !st.Tables[id].consumesWithSchemaBefore(version) })
		}
	}
}

// consumesWithSchemaBefore reports whether the table, which may be nil, reads its stream into a
// segment whose schema is older than version.
func (t *Table) consumesWithSchemaBefore(version uint32) bool {
	if t == nil || t.Stopped != "" {
		return false
	}
	for _, seg := range t.Segments {
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && !schema.IsWritePartition(seg.Partition) && seg.SchemaVersion < version {
			return true
		}
	}
	return false
}
