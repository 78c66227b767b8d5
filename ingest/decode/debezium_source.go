package decode

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"strings"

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

	name, snapshot, sequence, transaction, gtid, database, schema, table []byte

	// metadataID and ordinal come from the event's transaction block.
	metadataID, ordinal []byte
}

// describeTransaction sets the fields of c that place it in a transaction.
func (s *sourceInfo) describeTransaction(c *ingest.Change) {
	switch {
	case string(s.snapshot) == "incremental":
	case c.Snapshot:
		c.Transaction = "snapshot"
	case s.metadataID != nil && s.ordinal != nil:
		ordinal, _ := parseInt(s.ordinal) // an event with an invalid number is not counted
		c.Transaction, c.Ordinal, c.Table = TransactionID(string(s.metadataID)), uint32(ordinal), s.qualifiedTable()
	case s.transaction != nil:
		c.Transaction = shortID(string(s.transaction))
	default:
		c.Transaction = shortID(string(s.gtid))
	}
}

// qualifiedTable returns the table's name with its schema, or with its database if the source has no schemas.
func (s *sourceInfo) qualifiedTable() string {
	return strings.TrimPrefix(cmp.Or(string(s.schema), string(s.database))+"."+string(s.table), ".")
}

// TransactionID returns the part of an ID in Debezium's transaction metadata that is the same in all events
// of a transaction. PostgreSQL's connector appends the LSN of each event, as in "571:53195528".
func TransactionID(id string) string {
	const digits = "0123456789"
	if strings.Trim(id, digits) == ":" {
		id, _, _ = strings.Cut(id, ":")
		id = strings.Clone(id) // the rest can have any length
	}
	return shortID(id)
}

// maxSourceFieldBytes limits a transaction ID and each part of a position, because a feeder remembers those of many
// events. Connectors write far shorter ones.
const maxSourceFieldBytes = 128

// shortID returns id, or its hash if id is too long.
func shortID(id string) string {
	if len(id) <= maxSourceFieldBytes {
		return id
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(id)))
}

// set records a field of the source block or the transaction block if it is of interest.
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
	case "id":
		s.metadataID = text
	case "data_collection_order":
		s.ordinal = text
	case "gtid":
		s.gtid = text
	case "db":
		s.database = text
	case "schema":
		s.schema = text
	case "table", "collection":
		s.table = text
	case "sequence":
		s.sequence = text
		// PostgreSQL sends transactions in commit order, so the LSNs of changes do not ascend. The
		// sequence is a JSON array that starts with the LSN of the previous commit, or null.
		commit, _, _ := bytes.Cut(text, []byte(","))
		s.place[0] = bytes.TrimFunc(commit, func(r rune) bool { return r < '0' || r > '9' })
	case "commit_lsn": // SQL Server and Db2
		s.place[0], s.transaction = text, text
	case "file", "commit_scn": // MySQL and MariaDB; Oracle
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
// so a prefix with its length makes the parts compare bytewise. An event with an overlong part has no position, and
// is ordered by its timestamp.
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
		if len(part) > maxSourceFieldBytes {
			return ""
		}
		out = append(append(out, byte(len(part))), part...)
	}
	return string(out)
}
