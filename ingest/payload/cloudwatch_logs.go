package payload

import (
	"errors"
	"fmt"

	"github.com/alluviumdb/alluvium/ingest/decode/jsonscan"
)

const (
	// maxLogExpansion limits the flattened events of a record, as a multiple of the record size limit.
	maxLogExpansion = 4
	maxLogDepth     = 32
)

// flattenLogEvents converts CloudWatch Logs subscription messages to one JSON object per log event.
// Each object has the event's fields and those that identify its source. Control messages, with
// which CloudWatch Logs checks the destination, produce nothing.
func flattenLogEvents(b []byte, maxBytes int) (out []byte, _ error) {
	s := jsonscan.Scanner{MaxDepth: maxLogDepth}
	for i := jsonscan.SkipSpace(b, 0); ; {
		var kind, events, source []byte
		i = s.Members(b, i, func(key, value []byte) bool {
			switch string(key) {
			case "messageType":
				kind = value
			case "logEvents":
				events = value
			case "owner", "logGroup", "logStream", "subscriptionFilters", "policyLevel":
				source = fmt.Appendf(source, `"%s":%s,`, key, value)
			}
			return true
		})
		switch {
		case i < 0:
			return nil, fmt.Errorf("malformed CloudWatch Logs message at byte %d: %s", s.ErrPos, s.ErrMsg)
		case string(kind) == `"CONTROL_MESSAGE"`:
		case string(kind) != `"DATA_MESSAGE"` || len(events) == 0 || events[0] != '[':
			return nil, errors.New("the record is not a CloudWatch Logs subscription message")
		default:
			reason := s.EachElement(events, func(event []byte) string {
				if event[0] != '{' || event[jsonscan.SkipSpace(event, 1)] == '}' {
					return "a CloudWatch Logs event is empty or not an object"
				}
				if len(out)+len(source)+len(event) > maxBytes {
					return fmt.Sprintf("the record's log events exceed the limit of %d bytes", maxBytes)
				}
				out = append(append(append(out, '{'), source...), event[1:]...)
				return ""
			})
			if reason != "" {
				return nil, errors.New(reason)
			}
		}
		if i = jsonscan.SkipSpace(b, i); i == len(b) {
			return out, nil
		}
	}
}
