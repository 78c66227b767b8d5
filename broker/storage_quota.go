package broker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/metering"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/write"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/access"
)

// QuotaStatuses implements catalog.Source.
func (s *source) QuotaStatuses() []resource.QuotaStatus { return s.b.limiter.Statuses(s.Rules()) }

// quotaWriter rejects writes to tables that exceed a storage quota.
type quotaWriter struct {
	*write.Writer
	view       *clusterview.View
	privileges func() *access.Model
	last       atomic.Pointer[fullTables]
}

// fullTables maps the IDs of tables that exceed a storage quota to the reason.
type fullTables struct {
	why   map[uint32]string
	rules *resource.Rules
	at    time.Time
}

// fullTablesTTL is how long fullTables is cached. Computing it visits every table.
const fullTablesTTL = time.Second

// Stage implements txn.Writer.
func (w *quotaWriter) Stage(ctx context.Context, t *schema.Table, rows *column.Batch, rejected blockstore.Rejected, carry int) ([]*pb.WriteBlock, error) {
	if err := w.checkQuota(t); err != nil {
		return nil, err
	}
	return w.Writer.Stage(ctx, t, rows, rejected, carry)
}

// Insert implements txn.Writer.
func (w *quotaWriter) Insert(ctx context.Context, t *schema.Table, rows *column.Batch, claim *pb.KeyWrites) error {
	if err := w.checkQuota(t); err != nil {
		return err
	}
	return w.Writer.Insert(ctx, t, rows, claim)
}

func (w *quotaWriter) checkQuota(t *schema.Table) error {
	st := w.view.State()
	if !st.Rules.LimitsStorage() {
		return nil
	}
	full := w.last.Load()
	if full == nil || full.rules != st.Rules || time.Since(full.at) > fullTablesTTL {
		full = fullTablesOf(st, w.privileges())
		w.last.Store(full)
	}
	if why := full.why[t.ID]; why != "" {
		return sqlerr.New(sqlerr.ConfigLimitExceeded, "cannot write to table %q: %s", t.Name, why).
			WithHint("Drop or truncate tables, or ask an administrator to raise the storage quota.")
	}
	return nil
}

func fullTablesOf(st *clusterview.State, m *access.Model) *fullTables {
	tables := sortedTables(st)
	stored := make([]resource.Stored, len(tables))
	for i, t := range tables {
		stored[i] = metering.StoredOf(t.Def, m, 0)
		sum := t.Totals()
		stored[i].Bytes += int64(sum.Bytes + sum.StagedBytes)
	}
	full := &fullTables{why: map[uint32]string{}, rules: st.Rules, at: time.Now()}
	for i, why := range st.Rules.StorageViolations(stored) {
		if why != "" {
			full.why[tables[i].Def.ID] = why
		}
	}
	return full
}
