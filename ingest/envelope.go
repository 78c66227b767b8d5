package ingest

import "github.com/alluviumdb/alluvium/ingest/kpl"

// EnvelopeReason names the packing in which a stream's producer wrapped a record
// and that its source did not undo, "" if the bytes show none. A decoder asks it when
// it cannot read a record, because what it would say itself ("malformed at byte
// 0") does not help anybody.
func EnvelopeReason(value []byte) string {
	if !kpl.Is(value) {
		return ""
	}
	if _, err := kpl.Unpack(nil, value); err != nil {
		return "corrupt Kinesis Producer Library aggregated record: " + err.Error()
	}
	return "cannot deaggregate Kinesis Producer Library record: only one level of aggregation is supported, and only in Kinesis streams"
}
