package streams

import (
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
)

// maxUnmatchedFields bounds the unmatched fields that a server remembers for one table.
const maxUnmatchedFields = 512

// FieldUsage tracks how the records of a table's stream match its columns, so that a misspelled
// name is reported instead of silently yielding NULLs. It lives in memory and starts over when the
// schema changes. It is safe for concurrent use.
type FieldUsage struct {
	mu        sync.Mutex
	schema    *schema.Schema // the schema that the statistics refer to; nil until a record is decoded
	since     time.Time
	rows      int64
	filled    []bool // per column: some record had a value for it
	unmatched map[string]struct{}
}

// Observe records the field usage of a batch that was decoded with schema s. seen is the number of
// entries in out.Unmatched that are already recorded. Pass 0 for a new decoder, and afterwards the
// result of the previous call.
func (u *FieldUsage) Observe(s *schema.Schema, out *ingest.Decoded, seen int, now time.Time) int {
	if len(out.Filled) != len(s.Fields) || out.Rows.N == 0 && len(out.Unmatched) == seen {
		return seen // the rows were written with SQL, or nothing is new
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.schema == nil || u.schema.Version < s.Version {
		u.schema, u.since, u.rows = s, now, 0
		u.filled, u.unmatched = make([]bool, len(s.Fields)), map[string]struct{}{}
	}
	if u.schema.Version != s.Version {
		return seen
	}
	u.rows += int64(out.Rows.N)
	for i, filled := range out.Filled {
		u.filled[i] = u.filled[i] || filled
	}
	for _, name := range out.Unmatched[seen:] {
		if len(u.unmatched) < maxUnmatchedFields {
			u.unmatched[name] = struct{}{}
		}
	}
	return len(out.Unmatched)
}

// AppendRows appends the table's rows of clusterstate.SystemIngestionFields.
func (u *FieldUsage) AppendRows(b *column.Batch, t *schema.Table) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.schema == nil || u.schema.Version != t.Schema.Version {
		return
	}
	for i := 0; u.rows > 0 && i < len(u.filled); i++ {
		f, kind := &u.schema.Fields[i], clusterstate.FieldColumnEmpty
		if u.filled[i] {
			kind = clusterstate.FieldColumnFilled
		}
		if !isOptionalByDesign(t.Config, f) {
			instance.AppendRow(b, t.Name, kind, f.Name, u.rows, u.since.UnixMicro())
		}
	}
	for name := range u.unmatched {
		instance.AppendRow(b, t.Name, clusterstate.FieldUnmatched, name, u.rows, u.since.UnixMicro())
	}
}

// isOptionalByDesign reports whether ordinary records are not expected to have a value for a column.
func isOptionalByDesign(cfg *schema.TableConfig, f *schema.Field) bool {
	return f.ID == schema.OpColumnID || f.Name == cfg.TombstoneColumn() || cfg.Temporal != nil && f.Name == cfg.Temporal.ValidTo
}
