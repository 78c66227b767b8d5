package blockstore

import "github.com/alluviumdb/alluvium/segment"

// Rejected describes input records that produced no rows. A writer appends it to a block as JSON (see
// pb.WriteBlock.RejectedBytes), and the segment that receives the block logs the records.
type Rejected struct {
	Count int
	List  []segment.RowError // the first of the records
}
