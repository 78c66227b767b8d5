package bulk

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/privacy"
	"github.com/alluviumdb/alluvium/segment"
)

// maxLogged limits the logged records of a request, and the pending ones of a table. A segment keeps no more.
const maxLogged = 1000

// RejectedLog is a broker's part of the log of rejected records. The log is stored in segments, and a
// record gets there in a block of rows. If a request leaves no block to carry its rejected records, they
// wait here for the next request that writes to the table. A RejectedLog is safe for concurrent use.
type RejectedLog struct {
	counter *prometheus.CounterVec

	mu      sync.Mutex
	pending map[uint32]blockstore.Rejected // by table ID
}

// NewRejectedLog returns an empty log that registers its metric with reg, unless reg is nil.
func NewRejectedLog(reg prometheus.Registerer) *RejectedLog {
	return &RejectedLog{counter: obs.RejectedRecords(reg), pending: map[uint32]blockstore.Rejected{}}
}

// Pending calls f for each record that is not in a block yet. table returns the current definition of a
// table, or nil if the table has been dropped.
func (l *RejectedLog) Pending(table func(id uint32) *schema.Table, f func(*schema.Table, segment.RowError)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, r := range l.pending {
		t := table(id)
		if t == nil {
			delete(l.pending, id)
			continue
		}
		for _, e := range r.List {
			f(t, redacted(t, e))
		}
	}
}

// take removes and returns the pending records of a table.
func (l *RejectedLog) take(t *schema.Table) blockstore.Rejected {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.pending[t.ID]
	delete(l.pending, t.ID)
	for i, e := range r.List {
		r.List[i] = redacted(t, e)
	}
	return r
}

// keep adds pending records. It retains the latest ones, because a client that sends only invalid
// records never empties the list.
func (l *RejectedLog) keep(t *schema.Table, r blockstore.Rejected) {
	if r.Count == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.pending[t.ID]
	list := slices.Concat(old.List, r.List)
	l.pending[t.ID] = blockstore.Rejected{Count: old.Count + r.Count, List: slices.Clone(list[max(len(list)-maxLogged, 0):])}
}

// redacted removes the content of a record if the table has privacy rules, which it may have gained
// since the record was rejected.
func redacted(t *schema.Table, e segment.RowError) segment.RowError {
	if privacy.RedactsRejected(t.Config) {
		e.Reason, e.Sample = "the record is invalid "+privacy.Withheld, privacy.Withheld
	}
	return e
}

// rejectedRecord describes a record of a request for the log.
func rejectedRecord(t *schema.Table, line int32, reason string, record []byte) segment.RowError {
	const sampleBytes = 2048 // as for a stream
	return redacted(t, segment.RowError{
		Offset: fmt.Sprint("HTTP, line ", line), Time: time.Now().UnixMicro(), Reason: reason, Sample: string(record[:min(len(record), sampleBytes)]),
	})
}
