package kinesis

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"sync"

	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/eventstream"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/segmentio/asm/base64"
)

// fastEventProtocol speeds up the decoding of subscription events. Nearly all of an event is base64
// record data, which the SDK scans and copies several times. This wrapper decodes the data itself
// and passes only the remainder to the SDK.
type fastEventProtocol struct{ smithyhttp.ClientProtocol }

var payloads = sync.Pool{New: func() any { return new([]byte) }}

// DeserializeEventMessage implements smithyhttp.ClientProtocol.
func (p fastEventProtocol) DeserializeEventMessage(schema *smithy.Schema, known *smithy.TypeRegistry, r io.Reader) (smithy.Deserializable, error) {
	room := payloads.Get().(*[]byte)
	defer payloads.Put(room)
	m, err := eventstream.NewDecoder().Decode(r, *room)
	switch {
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		// Treat a truncated event as the end of the event stream. No record is lost, because the
		// next subscription resumes after the last complete event.
		return nil, io.EOF
	case err != nil:
		return nil, err
	case cap(m.Payload) > cap(*room):
		*room = m.Payload
	}
	bySDK := func(payload []byte) (smithy.Deserializable, error) {
		var b bytes.Buffer
		if err := eventstream.NewEncoder().Encode(&b, eventstream.Message{Headers: m.Headers, Payload: payload}); err != nil {
			return nil, err
		}
		return p.ClientProtocol.DeserializeEventMessage(schema, known, &b)
	}
	if rest, data := extractData(m.Payload); len(data) > 0 {
		e, err := bySDK(rest)
		if event, ok := e.(*types.SubscribeToShardEvent); ok && err == nil && restoreData(event.Records, data) {
			return event, nil
		}
	}
	return bySDK(m.Payload)
}

// extractData decodes the "Data" members of a JSON document and replaces them with short
// placeholders. It returns nil unless all are plain base64.
func extractData(text []byte) (rest []byte, data [][]byte) {
	const key = `"Data":"`
	for {
		at := bytes.Index(text, []byte(key))
		if at < 0 {
			return append(rest, text...), data
		}
		rest, text = append(rest, text[:at+len(key)]...), text[at+len(key):]
		end := bytes.IndexByte(text, '"')
		if end < 0 {
			return nil, nil
		}
		value := make([]byte, base64.StdEncoding.DecodedLen(end))
		n, err := base64.StdEncoding.Decode(value, text[:end])
		if err != nil || base64.StdEncoding.EncodedLen(n) != end { // the length check detects newlines, which the base64 decoder ignores
			return nil, nil
		}
		rest = append(rest, base64.StdEncoding.EncodeToString(placeholder(len(data)))...)
		data, text = append(data, value[:n:n]), text[end:]
	}
}

// salt randomizes the placeholders that extractData substitutes for record data, so that real data
// is not mistaken for one.
var salt = rand.Uint64()

func placeholder(i int) []byte { return binary.BigEndian.AppendUint64(nil, salt+uint64(i)) }

// restoreData replaces the placeholders with data. It returns false unless the records and
// placeholders correspond exactly.
func restoreData(records []types.Record, data [][]byte) bool {
	if len(records) != len(data) {
		return false
	}
	for i := range records {
		if !bytes.Equal(records[i].Data, placeholder(i)) {
			return false
		}
		records[i].Data = data[i]
	}
	return true
}
