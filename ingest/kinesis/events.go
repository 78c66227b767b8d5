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

// lifting is the protocol of a subscription. Nearly all bytes of an event are the base64 of its records, which the SDK
// goes through and copies several times. So they are lifted out and decoded here, and the SDK reads the rest.
type lifting struct{ smithyhttp.ClientProtocol }

var payloads = sync.Pool{New: func() any { return new([]byte) }}

// DeserializeEventMessage implements smithyhttp.ClientProtocol.
func (p lifting) DeserializeEventMessage(schema *smithy.Schema, known *smithy.TypeRegistry, r io.Reader) (smithy.Deserializable, error) {
	room := payloads.Get().(*[]byte)
	defer payloads.Put(room)
	m, err := eventstream.NewDecoder().Decode(r, *room)
	switch {
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return nil, io.EOF // the next subscription begins behind the last whole event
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
	if rest, data := liftData(m.Payload); len(data) > 0 {
		e, err := bySDK(rest)
		if event, ok := e.(*types.SubscribeToShardEvent); ok && err == nil && putData(event.Records, data) {
			return event, nil
		}
	}
	return bySDK(m.Payload)
}

// liftData takes the values of the members "Data" out of a JSON text, and leaves short stand-ins in their places. It
// returns none unless they are all plain base64.
func liftData(text []byte) (rest []byte, data [][]byte) {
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
		if err != nil || base64.StdEncoding.EncodedLen(n) != end { // the decoder passes over line ends
			return nil, nil
		}
		rest = append(rest, base64.StdEncoding.EncodeToString(standIn(len(data)))...)
		data, text = append(data, value[:n:n]), text[end:]
	}
}

// salt keeps the data of a record that was not lifted from passing for a stand-in.
var salt = rand.Uint64()

func standIn(i int) []byte { return binary.BigEndian.AppendUint64(nil, salt+uint64(i)) }

// putData gives records what was lifted out of them. It tells whether that was the data of each, and nothing else.
func putData(records []types.Record, data [][]byte) bool {
	if len(records) != len(data) {
		return false
	}
	for i := range records {
		if !bytes.Equal(records[i].Data, standIn(i)) {
			return false
		}
		records[i].Data = data[i]
	}
	return true
}
