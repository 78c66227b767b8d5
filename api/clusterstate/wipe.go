package clusterstate

import (
	"iter"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Kinds of background jobs in which other instances take part in addition to the lead controller.
const (
	// JobPurge removes rows from a table's segments.
	JobPurge = "purge"
	// JobWipe erases the copies of purged rows that remain outside the table's segments, in files
	// that hold data of all tables. Each server and controller wipes its own files and reports
	// completion in its heartbeat. Servers and brokers first finish their uploads of block objects.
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
