package payload

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode/jsonscan"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
)

const (
	// maxLogExpansion limits the total size of the JSON objects generated for a record's log
	// events, as a multiple of the record size limit.
	maxLogExpansion = 4
	maxLogDepth     = 32
	// maxLogEvents limits the events of a record and of a batch. PutLogEvents accepts 10,000.
	maxLogEvents = 100_000
)

var errEmptyEvent = errors.New("the event is empty or not an object")

// logDecoder passes each log event to the inner decoder as a separate record.
type logDecoder struct {
	decoder
}

// logEvents holds the events of a batch.
type logEvents struct {
	records []ingest.Record
	origins []eventOrigin // origins[i] locates the event records[i] in the input batch
	bytes   int
}

// eventOrigin locates a log event in a batch. number is the event's position within the record,
// starting at 1, or 0 if the record was rejected or has no events.
type eventOrigin struct{ record, number int }

// NewLogDecoder is like NewDecoder for the records of a CloudWatch Logs subscription. inner receives
// each log event as a JSON record. Events are accepted or rejected individually, so a record can have
// both rows and several entries in Decoded.Rejected.
func NewLogDecoder(inner ingest.Decoder, format schema.RecordFormat, maxBytes int, reserve func(bytes int) bool) ingest.Decoder {
	return &logDecoder{decoder{inner: inner, format: format, maxBytes: cmp.Or(maxBytes, defaultMaxRecordBytes), reserve: reserve}}
}

// Decode implements ingest.Decoder.
func (d *logDecoder) Decode(records []ingest.Record, out *ingest.Decoded) {
	var events logEvents
	d.window = 0
	for i, r := range records {
		d.split(&events, i, r)
		if out.TooLarge = len(records) > 1 && (events.bytes > maxBatchBytes || len(events.records) > maxLogEvents); out.TooLarge {
			return
		}
	}
	if d.inner.Decode(events.records, out); out.TooLarge {
		// TooLarge asks the caller to split the batch. A single record cannot be split, so reject
		// it.
		if len(records) == 1 {
			d.inner.Decode([]ingest.Record{{RejectReason: "the CloudWatch Logs record is too large when expanded into rows"}}, out)
		}
		return
	}
	rows := make([]uint32, len(records))
	for i, origin := range events.origins {
		rows[origin.record] += uint32(out.RowsOf(i))
	}
	out.RecordRows = rows
	for i := range out.Rejected {
		r := &out.Rejected[i]
		origin := events.origins[r.Record]
		if r.Record = origin.record; origin.number > 0 {
			r.Reason = fmt.Sprintf("log event %d: %s", origin.number, r.Reason)
		}
	}
}

// split adds the events of r, which is record i of its batch. A record without events is added
// without a value.
func (d *logDecoder) split(events *logEvents, i int, r ingest.Record) {
	var values [][]byte
	if r.Value != nil && r.RejectReason == "" {
		text, err := d.unwrap(&r)
		if err == nil {
			values, err = d.flattenLogEvents(text, maxLogExpansion*d.maxBytes)
		}
		if err != nil {
			r.RejectReason = err.Error()
		}
	}
	if r.Value = nil; len(values) == 0 {
		events.add(r, eventOrigin{record: i})
	}
	for k, value := range values {
		event := r
		if event.Value = value; value == nil {
			event.RejectReason = errEmptyEvent.Error()
		}
		events.add(event, eventOrigin{record: i, number: k + 1})
	}
}

func (e *logEvents) add(r ingest.Record, origin eventOrigin) {
	e.records, e.origins, e.bytes = append(e.records, r), append(e.origins, origin), e.bytes+len(r.Value)
}

// flattenLogEvents converts subscription messages to one JSON object per log event, or nil for an
// event without fields. Each object has the event's fields and those that identify its source.
func (d *decoder) flattenLogEvents(b []byte, maxBytes int) (out [][]byte, _ error) {
	size := 0
	for i := jsontext.SkipSpace(b, 0); ; {
		end, err := skipLogMessage(b, i)
		if err != nil {
			return nil, err
		}
		source, events, err := parseLogMessage(b[i:end])
		jsontext.EachItem(events, func(event []byte) bool {
			switch size += len(source) + len(event); {
			case size > maxBytes || len(out) == maxLogEvents:
				err = fmt.Errorf("the record's log events exceed the limit of %d bytes or %d events", maxBytes, maxLogEvents)
			case d.charge(len(source)+len(event)) != nil:
				err = errRefused
			case event[0] != '{' || event[jsontext.SkipSpace(event, 1)] == '}':
				out = append(out, nil)
			default:
				out = append(out, slices.Concat(event[:1], source, event[1:]))
			}
			return err == nil
		})
		if err != nil {
			return nil, err
		}
		if i = jsontext.SkipSpace(b, end); i == len(b) {
			return out, nil
		}
	}
}

// skipLogMessage returns the end of the JSON value at b[i].
func skipLogMessage(b []byte, i int) (int, error) {
	s := jsonscan.Scanner{MaxDepth: maxLogDepth}
	if end := s.Skip(b, i, 0); end >= 0 {
		return end, nil
	}
	// Fall back to encoding/json. It is slower, but tolerates invalid UTF-8, unpaired surrogates
	// and deep nesting. These problems must cause only the affected event to be rejected, not the
	// whole message.
	var message json.RawMessage
	if json.NewDecoder(bytes.NewReader(b[i:])).Decode(&message) != nil {
		return 0, fmt.Errorf("malformed CloudWatch Logs message at byte %d: %s", s.ErrPos, s.ErrMsg)
	}
	return i + len(message), nil
}

// parseLogMessage returns the members that identify the source, each followed by a comma, and the
// array of events. Control messages, with which CloudWatch Logs checks the destination, have neither.
func parseLogMessage(message []byte) (source, events []byte, _ error) {
	var kind []byte
	jsontext.EachMember(message, func(key, value []byte) bool {
		switch string(jsontext.Unquote(key)) {
		case "messageType":
			kind = value
		case "logEvents":
			events = value
		case "owner", "logGroup", "logStream", "subscriptionFilters", "policyLevel":
			source = fmt.Appendf(source, "%s:%s,", key, value)
		}
		return true
	})
	switch {
	case string(kind) == `"CONTROL_MESSAGE"`:
		return nil, nil, nil
	case string(kind) != `"DATA_MESSAGE"` || len(events) == 0 || events[0] != '[':
		return nil, nil, errors.New("the record is not a CloudWatch Logs subscription message")
	}
	return source, events, nil
}
