package clusterstate

import (
	"iter"

	"github.com/alluviumdb/alluvium/api/pb"
)

// SegmentFormat returns the format for new segments: the newest that all servers and minions can
// read. It is 1 if there are none, or if one reports no format.
func SegmentFormat(all iter.Seq[*pb.Instance]) uint32 {
	format := uint32(0)
	for i := range all {
		if i.Removed || i.Role != pb.Role_ROLE_SERVER && i.Role != pb.Role_ROLE_MINION {
			continue
		}
		if reads := max(i.SegmentFormat, 1); format == 0 || reads < format {
			format = reads
		}
	}
	return max(format, 1)
}
