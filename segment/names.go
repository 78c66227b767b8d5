package segment

import (
	"fmt"
	"math"
)

// SeqColumnID is the id of the hidden int64 column that stores each row's absolute sequence number
// (`_seq`) if the segment's rows were reordered. In a streamed segment without that column, _seq is
// FirstSeq + document id.
const SeqColumnID = math.MaxUint32

// SeqColumnName is the name of the column SeqColumnID.
const SeqColumnName = "_seq"

// Name returns the name of a streamed segment in Pinot's form:
// table__partition__sequence__creation time.
func Name(table string, partition uint32, sequence uint64, created string) string {
	return fmt.Sprintf("%s__%d__%d__%s", table, partition, sequence, created)
}
