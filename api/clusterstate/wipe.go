package clusterstate

import (
	"iter"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Kinds of background jobs in which other instances take part in addition to the lead controller.
const (
	// JobPurge removes rows from a table's segments.
	JobPurge = "purge"
	// JobWipe erases the copies of purged rows that remain outside the table's segments, in files
	// that hold data of all tables. Each server and controller wipes its own files and reports
	// completion in its heartbeat.
	JobWipe = "wipe"
)

// RunningWipeJob returns the newest running job of kind JobWipe, or nil. Older jobs can be ignored,
// because the newest one also does their work.
func RunningWipeJob(jobs iter.Seq[*pb.Job]) (newest *pb.Job) {
	for j := range jobs {
		if j.Kind == JobWipe && j.Status == pb.JobStatus_JOB_RUNNING && j.Number > newest.GetNumber() {
			newest = j
		}
	}
	return newest
}

// BlockID returns the ID of the nth block of rows that the process named writer has written. The ID
// embeds the table ID, because the file that stores a block does not otherwise record its table.
func BlockID(writer string, n uint64, table uint32) string {
	return writer + "-" + strconv.FormatUint(n, 36) + "#" + strconv.FormatUint(uint64(table), 10)
}

// TableOfBlock returns the table ID in a block ID, or 0 if the ID is malformed.
func TableOfBlock(id string) uint32 {
	_, text, _ := strings.Cut(id, "#")
	table, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0
	}
	return uint32(table)
}
