package streams

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/timebudget"
	"github.com/alluviumdb/alluvium/server/transform"
)

// The allowance of a batch is far more than ordinary transforms need, even on an overloaded server.
const allowancePerRecord, allowancePerByte = time.Millisecond, time.Microsecond

var errSlowTransforms = errors.New("ingestion is suspended because the table's transforms or filter are too slow: " +
	"they may take 1 ms per record plus 1 ms per kB; change them to resume now, or wait for the next attempt")

// decodeWithinBudget decodes records, unless the table's transforms have used up their time on this server.
// It never rejects a record for being slow, because replicas would disagree. A replay, which has no sink,
// restores rows that were already visible, so it has no time limit. If the process is short of memory, the batch is
// split, and a single record fails without being rejected.
func (r *Reader) decodeWithinBudget(ctx context.Context, dec ingest.Decoder, records []ingest.Record, out *ingest.Decoded) error {
	ctx, cancel := r.stream.table.env.Memory.WithScope(ctx, "")
	defer cancel()
	r.memory.cancel = cancel
	err := r.decodeInTime(ctx, dec, records, out)
	if errors.Is(err, resource.ErrScopeEvicted) && len(records) > 1 {
		out.TooLarge = true
		return nil
	}
	return err
}

// decodeInTime applies the time budget of decodeWithinBudget, and the crash guard.
func (r *Reader) decodeInTime(ctx context.Context, dec ingest.Decoder, records []ingest.Record, out *ingest.Decoded) error {
	decode := func(ctx context.Context) error { return transform.Decode(ctx, dec, records, out, r.memory.reserve) }
	if !transform.HasExpressions(dec) {
		return decode(ctx)
	}
	var allowance time.Duration
	for i := range records {
		allowance += allowancePerRecord + time.Duration(len(records[i].Value))*allowancePerByte
	}
	// A change of the transforms creates a schema version.
	def := r.stream.table.Def()
	key := timebudget.Key{Table: def.ID, Version: strconv.Itoa(int(def.Schema.Version))}
	budgets := &r.stream.table.transformTime
	if r.sink == nil {
		// A fatal new record must not suspend the replay of earlier ones.
		budgets, key.Version = nil, key.Version+"-replay"
	}
	err := r.stream.table.env.Crashes.Run(key, func() error { return budgets.Run(ctx, key, allowance, decode) })
	if errors.Is(err, timebudget.ErrCrashed) {
		return fmt.Errorf("ingestion is suspended because %w; change the transforms or the filter to resume now", err)
	}
	if errors.Is(err, timebudget.ErrExhausted) {
		return errSlowTransforms
	}
	return err
}
