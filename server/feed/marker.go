package feed

import (
	"bytes"
	"encoding/json"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
)

// marker is a record that ends a delivery in one partition.
type marker struct {
	id    string // the value of the marker field, which identifies the delivery
	name  string // the commit message; "" unless the value of the marker field is a string
	claim compositionClaim
	sent  time.Time
}

// markerDetector recognizes markers. The zero value recognizes none.
type markerDetector struct {
	field  string
	quoted []byte // field in JSON quotes
}

func newMarkerDetector(field string) markerDetector {
	return markerDetector{field, []byte(`"` + field + `"`)}
}

// match returns the marker that a record holds, or nil.
func (d markerDetector) match(r *ingest.Record) *marker {
	if d.field == "" || !bytes.Contains(r.Value, d.quoted) {
		return nil
	}
	var fields map[string]json.RawMessage
	var value any
	if json.Unmarshal(r.Value, &fields) != nil || json.Unmarshal(fields[d.field], &value) != nil || value == nil {
		return nil
	}
	m := &marker{id: string(fields[d.field]), sent: time.UnixMicro(r.Timestamp)}
	if name, ok := value.(string); ok {
		m.id, m.name = name, strings.ReplaceAll(name, "\x00", "")
	}
	delete(fields, d.field)
	text := func(name string) string {
		var out bytes.Buffer
		if json.Compact(&out, fields[name]) != nil || out.String() == "null" || out.String() == "false" {
			return ""
		}
		return out.String()
	}
	m.claim = compositionClaim{text("full"), text("valid_from"), text("valid_to")}
	return m
}
