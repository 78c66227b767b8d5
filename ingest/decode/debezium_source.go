package decode

import (
	"bytes"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/crc32c"
)

// sourceInfo holds the fields of a change event's source block that say when and where the source logged the
// change. Each is the text of its value, or nil.
type sourceInfo struct {
	millis []byte
	// place is the position in the source's log, most significant part first. Each connector has its own
	// names for the parts.
	place [3][]byte
	ord   []byte // MongoDB's counter within the second of millis

	name, snapshot, sequence, transaction []byte
}

// set records a field of the source block if it is of interest.
func (s *sourceInfo) set(name string, text []byte) {
	switch name {
	case "ts_ms":
		s.millis = text
	case "name":
		s.name = text
	case "snapshot":
		s.snapshot = text
	case "txId":
		s.transaction = text
	case "sequence":
		s.sequence = text
		// PostgreSQL sends transactions in commit order, so the LSNs of changes do not ascend. The
		// sequence is a JSON array that starts with the LSN of the previous commit, or null.
		commit, _, _ := bytes.Cut(text, []byte(","))
		s.place[0] = bytes.TrimFunc(commit, func(r rune) bool { return r < '0' || r > '9' })
	case "file", "commit_lsn", "commit_scn": // MySQL and MariaDB; SQL Server and Db2; Oracle
		s.place[0] = text
	case "lsn", "pos", "change_lsn", "scn":
		s.place[1] = text
	case "row":
		s.place[2] = text
	case "ord":
		s.ord = text
	}
}

func (s *sourceInfo) isMongoDB() bool { return s.ord != nil }

// commitMillis returns the commit time in the source, in ms since 1970.
func (s *sourceInfo) commitMillis() (millis int64, known bool) {
	if s.millis == nil {
		return 0, false
	}
	millis, known = parseInt(s.millis)
	return millis, known && -maxMillis < millis && millis < maxMillis
}

// walPosition returns the value of ingest.Change.WAL.
func (s *sourceInfo) walPosition(isSnapshot bool) (w ingest.WALPosition) {
	// Only PostgreSQL's connector fills in the sequence.
	if s.sequence == nil || s.millis == nil || string(s.snapshot) == "incremental" {
		return w
	}
	if w.Source = max(crc32c.Sum(s.name), 1); !isSnapshot && s.transaction != nil {
		w.PreviousCommit, _ = parseInt(s.place[0])
		w.Transaction, _ = parseInt(s.transaction)
		w.LSN, _ = parseInt(s.place[1])
	}
	return w
}

// position returns the value of ingest.Change.Position. Each part is a decimal number or has a fixed width,
// so a prefix with its length makes the parts compare bytewise.
func (s *sourceInfo) position() string {
	place := s.place
	if s.isMongoDB() {
		place = [3][]byte{s.millis, s.ord}
	}
	if place[1] == nil {
		return ""
	}
	out := make([]byte, 0, 64)
	for _, part := range place {
		out = append(append(out, byte(len(part))), part...)
	}
	return string(out)
}
