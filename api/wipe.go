package api

import (
	"iter"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Kinds of jobs that more than the leader knows.
const (
	// JobPurge takes rows out of the segments of a table.
	JobPurge = "purge"
	// JobWipe takes what is left of such rows out of the files that all tables share. Each server and
	// controller does its part when it sees the job, and tells so in its heartbeats.
	JobWipe = "wipe"
)

// WantedWipe returns the newest of the running jobs of the kind JobWipe, nil if there is none. To do it
// is to do the older ones.
func WantedWipe(jobs iter.Seq[*pb.Job]) (newest *pb.Job) {
	for j := range jobs {
		if j.Kind == JobWipe && j.Status == pb.JobStatus_JOB_RUNNING && j.Number > newest.GetNumber() {
			newest = j
		}
	}
	return newest
}

// BlockID names the nth block of a writer. It tells the table, of which files of blocks know nothing else.
func BlockID(writer string, n uint64, table uint32) string {
	return writer + "-" + strconv.FormatUint(n, 36) + "#" + strconv.FormatUint(uint64(table), 10)
}

// TableOfBlock returns the table that the id of a block tells, 0 for those of older releases.
func TableOfBlock(id string) uint32 {
	_, text, _ := strings.Cut(id, "#")
	table, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0
	}
	return uint32(table)
}
