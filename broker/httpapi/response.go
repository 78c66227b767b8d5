package httpapi

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
)

// response is Pinot's BrokerResponse. Its resultTable is written by
// Handler.write.
type response struct {
	table                         *resultTable
	NumRowsResultSet              int64       `json:"numRowsResultSet"`
	PartialResult                 bool        `json:"partialResult"`
	Exceptions                    []exception `json:"exceptions"`
	NumGroupsLimitReached         bool        `json:"numGroupsLimitReached"`
	TimeUsedMs                    int64       `json:"timeUsedMs"`
	RequestID                     string      `json:"requestId"`
	ClientRequestID               *string     `json:"clientRequestId"`
	BrokerID                      string      `json:"brokerId"`
	NumDocsScanned                int64       `json:"numDocsScanned"`
	TotalDocs                     int64       `json:"totalDocs"`
	NumEntriesScannedInFilter     int64       `json:"numEntriesScannedInFilter"`
	NumEntriesScannedPostFilter   int64       `json:"numEntriesScannedPostFilter"`
	NumServersQueried             int         `json:"numServersQueried"`
	NumServersResponded           int         `json:"numServersResponded"`
	NumSegmentsQueried            int64       `json:"numSegmentsQueried"`
	NumSegmentsProcessed          int64       `json:"numSegmentsProcessed"`
	NumSegmentsMatched            int64       `json:"numSegmentsMatched"`
	NumConsumingSegmentsQueried   int64       `json:"numConsumingSegmentsQueried"`
	NumConsumingSegmentsProcessed int64       `json:"numConsumingSegmentsProcessed"`
	NumConsumingSegmentsMatched   int64       `json:"numConsumingSegmentsMatched"`
	MinConsumingFreshnessTimeMs   int64       `json:"minConsumingFreshnessTimeMs"`
	NumSegmentsPrunedByBroker     int64       `json:"numSegmentsPrunedByBroker"`
	NumSegmentsPrunedByServer     int64       `json:"numSegmentsPrunedByServer"`
	Snapshot                      string      `json:"snapshot,omitempty"`
	Warnings                      []string    `json:"warnings,omitempty"`
	Command                       string      `json:"command,omitempty"`  // PostgreSQL's command tag, e.g. "INSERT 0 3"
	MoreRows                      bool        `json:"moreRows,omitempty"` // the row limit truncated the result
	Writes                        bool        `json:"writes,omitempty"`   // the request may have changed something
	*cursorPage                               // paging fields; nil unless the client requested a paged result with getCursor=true
}

type resultTable struct {
	schema dataSchema
	rows   rowBlocks
}

type dataSchema struct {
	ColumnNames     []string `json:"columnNames"`
	ColumnDataTypes []string `json:"columnDataTypes"`
}

type exception struct {
	ErrorCode int    `json:"errorCode"`
	Message   string `json:"message"`
}

func newResponse(id string) *response {
	return &response{RequestID: id, Exceptions: []exception{}}
}

func failure(code int, message string) *response {
	r := newResponse("")
	r.Exceptions = append(r.Exceptions, exception{code, message})
	return r
}

func describe(cols []plan.OutCol) dataSchema {
	d := dataSchema{ColumnNames: []string{}, ColumnDataTypes: []string{}}
	for _, c := range cols {
		d.ColumnNames = append(d.ColumnNames, c.Name)
		d.ColumnDataTypes = append(d.ColumnDataTypes, c.Type.PinotName())
	}
	return d
}

func (r *response) addStats(st leaf.Stats) {
	r.NumDocsScanned = st.DocsScanned
	r.TotalDocs = st.TotalDocs
	r.NumEntriesScannedInFilter = st.EntriesScannedInFilter
	r.NumEntriesScannedPostFilter = st.EntriesScannedPostFilter
	r.NumServersQueried, r.NumServersResponded = st.ServersQueried, st.ServersResponded
	if st.ServersQueried == 0 && len(st.Missing) == 0 {
		// The query needed no server, for example because all segments were pruned. Trino treats
		// zero servers as a failure.
		r.NumServersQueried, r.NumServersResponded = 1, 1
	}
	r.NumSegmentsQueried = st.SegmentsQueried
	r.NumSegmentsProcessed = st.SegmentsProcessed
	r.NumSegmentsMatched = st.SegmentsMatched
	r.NumConsumingSegmentsQueried = st.ConsumingQueried
	r.NumConsumingSegmentsProcessed = st.ConsumingProcessed
	r.NumConsumingSegmentsMatched = st.ConsumingMatched
	r.NumSegmentsPrunedByBroker = int64(st.PrunedByBroker)
	r.NumSegmentsPrunedByServer = st.SegmentsPruned
	if st.ConsumingQueried > 0 {
		r.MinConsumingFreshnessTimeMs = st.MinConsumingFreshnessMillis
	}
	r.Snapshot = st.Snapshot.String()
	r.Warnings = append(r.Warnings, slices.Concat(st.Stopped, st.Erased, st.TagWarnings)...)
	if len(st.Missing) > 0 {
		r.PartialResult = true
		for _, m := range st.Missing {
			r.Exceptions = append(r.Exceptions, exception{errorSegmentUnavailable, "partial result: missing " + m})
		}
	}
}

func appendRow(dst []byte, ctx *fn.Context, b *column.Batch, i int) []byte {
	dst = append(dst, '[')
	for k, v := range b.Cols {
		if k > 0 {
			dst = append(dst, ',')
		}
		dst = appendValue(dst, ctx, v, i)
	}
	return append(dst, ']')
}

// appendValue writes one value as Pinot does: numbers as JSON numbers, NaN and
// infinities as strings, timestamps as yyyy-mm-dd hh:mm:ss.S, bytes as hex. In PostgreSQL's
// dialect, a timestamptz has an offset.
func appendValue(dst []byte, ctx *fn.Context, v *column.Vector, i int) []byte {
	if v.IsNull(i) {
		return append(dst, "null"...)
	}
	if v.Const {
		i = 0
	}
	if v.Type.List || v.Kind() == schema.KindList {
		return appendList(dst, ctx, v, i, appendValue)
	}
	switch v.Type.ID {
	case schema.TypeBool:
		return strconv.AppendBool(dst, v.Bools[i])
	case schema.TypeInt16, schema.TypeInt32:
		return strconv.AppendInt(dst, int64(v.Int32s[i]), 10)
	case schema.TypeInt64:
		return strconv.AppendInt(dst, v.Int64s[i], 10)
	case schema.TypeFloat32:
		return appendFloat(dst, float64(v.Float32s[i]), 32)
	case schema.TypeFloat64:
		return appendFloat(dst, v.Float64s[i], 64)
	case schema.TypeTimestamp, schema.TypeTimestampTZ:
		if v.Type.ID == schema.TypeTimestampTZ && ctx != nil && ctx.Dialect == fn.Postgres {
			return appendTimestamp(dst, ctx, v, i)
		}
		if micros := v.Int64s[i]; micros != math.MaxInt64 && micros != math.MinInt64 { // neither infinity nor -infinity
			return append(pinotfn.AppendPinotTimestamp(append(dst, '"'), micros), '"')
		}
	case schema.TypeBytea:
		dst = append(dst, '"')
		dst = hex.AppendEncode(dst, v.Bytes(i))
		return append(dst, '"')
	}
	if v.Type.IsOID() {
		return strconv.AppendInt(dst, v.Int64s[i], 10)
	}
	return appendString(dst, textio.FormatText(nil, ctx, v, i))
}

// appendTimestamp writes a timestamptz as RFC 3339 in the session's time zone, and a timestamp in the
// same form without an offset. The infinities and the years that RFC 3339 lacks have PostgreSQL's format.
func appendTimestamp(dst []byte, ctx *fn.Context, v *column.Vector, i int) []byte {
	t := time.UnixMicro(v.Int64s[i]).UTC()
	if v.Type.ID == schema.TypeTimestampTZ {
		if zone, err := fn.SessionZone(ctx); err == nil {
			// Historical offsets can have seconds, which RFC 3339 cannot express. Such times stay in UTC.
			if _, offset := t.In(zone).Zone(); offset%60 == 0 {
				t = t.In(zone)
			}
		}
	}
	if year := t.Year(); year < 1 || year > 9999 {
		return appendString(dst, textio.FormatText(nil, nil, v, i))
	}
	dst = t.AppendFormat(append(dst, '"'), time.RFC3339Nano) // package time has a fast path for this layout
	if v.Type.ID != schema.TypeTimestampTZ {
		dst = dst[:len(dst)-len("Z")]
	}
	return append(dst, '"')
}

func appendList(dst []byte, ctx *fn.Context, v *column.Vector, i int, appendElement func([]byte, *fn.Context, *column.Vector, int) []byte) []byte {
	dst = append(dst, '[')
	for j := v.Offsets[i]; j < v.Offsets[i+1]; j++ {
		if j > v.Offsets[i] {
			dst = append(dst, ',')
		}
		dst = appendElement(dst, ctx, v.Elems, int(j))
	}
	return append(dst, ']')
}

func appendFloat(dst []byte, f float64, bits int) []byte {
	switch {
	case math.IsNaN(f):
		return append(dst, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(dst, `"-Infinity"`...)
	}
	format := byte('f')
	if abs := math.Abs(f); abs != 0 && (abs < 1e-6 || abs >= 1e21) {
		format = 'e' // same thresholds as encoding/json
	}
	at := len(dst)
	dst = strconv.AppendFloat(dst, f, format, -1, bits)
	if !bytes.ContainsAny(dst[at:], ".e") {
		dst = append(dst, ".0"...) // so that clients parse it as a double
	}
	return dst
}

func appendString[T string | []byte](dst []byte, s T) []byte {
	for i := range len(s) {
		if c := s[i]; c < ' ' || c >= 0x7f || c == '"' || c == '\\' {
			return appendEscaped(dst, s)
		}
	}
	return append(append(append(dst, '"'), s...), '"')
}

// appendEscaped encodes s in parts, because the encoder makes several copies of its output, which can be six times as long as s.
func appendEscaped[T string | []byte](dst []byte, s T) []byte {
	const partBytes = 16 << 10
	size := len(s) + len(`""`)
	for i := range len(s) {
		if s[i] < ' ' {
			size += len(`\u0000`) - 1
		}
	}
	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false)
	for dst = append(slices.Grow(dst, size), '"'); len(s) > 0; buf.Reset() {
		n := min(len(s), partBytes)
		for n < min(len(s), partBytes+utf8.UTFMax) && !utf8.RuneStart(s[n]) {
			n++
		}
		enc.Encode(string(s[:n])) // cannot fail for a string
		dst, s = append(dst, buf.Bytes()[len(`"`):buf.Len()-len("\"\n")]...), s[n:]
	}
	return append(dst, '"')
}
