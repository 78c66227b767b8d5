package bulk

import (
	"fmt"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/privacy"
	"github.com/alluviumdb/alluvium/segment"
)

// maxLogged limits the logged records of a request. A segment keeps no more.
const maxLogged = 1000

// logRejected commits rejected records that no block of rows has carried into a segment.
func (c *CopyIn) logRejected(list []segment.RowError) error {
	return c.txn.Writer.Publish(c.ex.Ctx, []*pb.Command{blockstore.LogRejected(c.table.ID, list)})
}

// Redacted removes the content of a record if the table has privacy rules, which it may have gained
// since the record was rejected.
func Redacted(t *schema.Table, e segment.RowError) segment.RowError {
	if privacy.RedactsRejected(t.Config) {
		e.Reason, e.Sample = "the record is invalid "+privacy.Withheld, privacy.Withheld
	}
	return e
}

// rejectedRecord describes a record of a request for the log.
func rejectedRecord(t *schema.Table, line int32, reason string, record []byte) segment.RowError {
	const sampleBytes = 2048 // as for a stream
	if len(reason) > sampleBytes {
		reason = strings.ToValidUTF8(reason[:sampleBytes], "")
	}
	return Redacted(t, segment.RowError{
		Offset: fmt.Sprint("HTTP, line ", line), Time: time.Now().UnixMicro(), Reason: reason, Sample: string(record[:min(len(record), sampleBytes)]),
	})
}
