package feed

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// marker is a record that ends a delivery in one partition.
type marker struct {
	id    string // the value of the marker field, which identifies the delivery
	name  string // the commit message; "" unless the value of the marker field is a string
	claim compositionClaim
	sent  time.Time
	at    *pb.StreamPosition // of the record itself
}

// markerDetector recognizes markers. The zero value recognizes none.
type markerDetector struct {
	field     string
	quoted    []byte   // field in JSON quotes
	keyFields []string // the other top-level fields from which the table's key is read
}

func newMarkerDetector(t *schema.Table) markerDetector {
	field := t.Config.Stream.Commits.Marker
	d := markerDetector{field: field, quoted: []byte(`"` + field + `"`)}
	for _, name := range t.VersionKey() {
		// The decoder reports an invalid path.
		if path, _ := decode.OuterKeys(&t.Schema.Fields[t.Schema.Index(name)]); len(path) > 0 && !decode.NameMatches(path[0], field) {
			d.keyFields = append(d.keyFields, path[0])
		}
	}
	return d
}

// hasKey reports whether a record has all fields of the table's key. It is then a row that names its delivery.
func (d markerDetector) hasKey(fields map[string]json.RawMessage) bool {
	names := slices.Collect(maps.Keys(fields))
	for _, key := range d.keyFields {
		if !slices.ContainsFunc(names, func(name string) bool { return decode.NameMatches(key, name) && string(fields[name]) != "null" }) {
			return false
		}
	}
	return len(d.keyFields) > 0
}

const (
	// maxMarkerBytes limits the record of a marker, which is parsed before the decoder's limits apply.
	maxMarkerBytes = 64 << 10
	// maxMarkerValueBytes limits the JSON text of the marker field. Its value becomes the commit message, and every
	// process keeps the messages of recent commits in memory.
	maxMarkerValueBytes = 1 << 10
)

// match returns the marker that a record holds, or nil. A record that is too large for a marker goes to the decoder,
// which rejects it unless it has a key.
func (d markerDetector) match(r *ingest.Record) *marker {
	if d.field == "" || len(r.Value) > maxMarkerBytes || !bytes.Contains(r.Value, d.quoted) {
		return nil
	}
	var fields map[string]json.RawMessage
	var value any
	if json.Unmarshal(r.Value, &fields) != nil || len(fields[d.field]) > maxMarkerValueBytes {
		return nil
	}
	if json.Unmarshal(fields[d.field], &value) != nil || value == nil || d.hasKey(fields) {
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
