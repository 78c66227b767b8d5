package ingest

import "github.com/alluviumdb/alluvium/ingest/kpl"

// EnvelopeReason returns a rejection reason if value is a Kinesis Producer Library aggregate that
// was not unpacked, and "" otherwise. Decoders call it after a parse failure, because their own
// message ("malformed at byte 0") would hide the cause.
func EnvelopeReason(value []byte) string {
	if !kpl.Is(value) {
		return ""
	}
	if _, err := kpl.Unpack(nil, value); err != nil {
		return "corrupt Kinesis Producer Library aggregated record: " + err.Error()
	}
	return "cannot deaggregate Kinesis Producer Library record: only one level of aggregation is supported, and only in Kinesis streams"
}
