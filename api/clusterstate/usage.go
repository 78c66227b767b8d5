package clusterstate

import (
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

// AddUsage adds counts to a sum.
func AddUsage(sum, c *pb.UsageCounts) {
	sum.Queries += c.GetQueries()
	sum.QuerySeconds += c.GetQuerySeconds()
	sum.ValuesRead += c.GetValuesRead()
	sum.IngestedRows += c.GetIngestedRows()
	sum.IngestedBytes += c.GetIngestedBytes()
	sum.IngestSeconds += c.GetIngestSeconds()
	sum.StoredByteHours += c.GetStoredByteHours()
	sum.DiskByteHours += c.GetDiskByteHours()
	sum.StoreReads += c.GetStoreReads()
	sum.StoreReadBytes += c.GetStoreReadBytes()
	sum.StoreWrites += c.GetStoreWrites()
	sum.StoreWrittenBytes += c.GetStoreWrittenBytes()
	sum.ResultBytes += c.GetResultBytes()
	sum.MemoryByteSeconds += c.GetMemoryByteSeconds()
}

// JoinRoles returns the sorted union of two role lists, up to maxUsageRoles. It modifies neither.
func JoinRoles(sorted, more []string) []string {
	for _, role := range more {
		if at, has := slices.BinarySearch(sorted, role); !has && len(sorted) < maxUsageRoles {
			sorted = slices.Insert(slices.Clip(sorted), at, role)
		}
	}
	return sorted
}

// maxUsageRoles limits the number of roles that one resource usage record lists.
const maxUsageRoles = 32

// UsageStart truncates at to its UTC hour, day or month. Both times are Unix seconds.
func UsageStart(span pb.UsageSpan, at int64) int64 {
	switch t := time.Unix(at, 0).UTC(); span {
	case pb.UsageSpan_USAGE_MONTH:
		return time.Date(t.Year(), t.Month(), 1, 0, 0, 0, 0, time.UTC).Unix()
	case pb.UsageSpan_USAGE_DAY:
		return at - at%(24*3600)
	}
	return at - at%3600
}

// UsageEnd returns the end of a usage row's period.
func UsageEnd(r *pb.UsageRow) time.Time {
	start := time.Unix(r.Start, 0).UTC()
	switch r.Span {
	case pb.UsageSpan_USAGE_MONTH:
		return start.AddDate(0, 1, 0)
	case pb.UsageSpan_USAGE_DAY:
		return start.AddDate(0, 0, 1)
	}
	return start.Add(time.Hour)
}
