package kinesisfake

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"net/http"
	"sync"

	"github.com/aws/smithy-go/eventstream"
	"github.com/segmentio/asm/base64"
)

var messages = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// send writes one event stream message. It uses a single pooled buffer because benchmarks share
// CPUs with the fake.
func send(w http.ResponseWriter, class, kindHeader, kind string, body any) error {
	const prelude = 12 // the lengths of the message and of its headers, and their checksum
	var headers eventstream.Headers
	headers.Set(eventstream.MessageTypeHeader, eventstream.StringValue(class))
	headers.Set(kindHeader, eventstream.StringValue(kind))
	headers.Set(eventstream.ContentTypeHeader, eventstream.StringValue(contentType))
	b := messages.Get().(*bytes.Buffer)
	defer messages.Put(b)
	b.Reset()
	b.Write(make([]byte, prelude))
	if err := eventstream.EncodeHeaders(b, headers); err != nil {
		return err
	}
	headerBytes := b.Len() - prelude
	if err := writePayload(b, body); err != nil {
		return err
	}
	m := b.Bytes()
	binary.BigEndian.PutUint32(m, uint32(len(m)+crc32.Size))
	binary.BigEndian.PutUint32(m[4:], uint32(headerBytes))
	binary.BigEndian.PutUint32(m[8:], crc32.ChecksumIEEE(m[:8]))
	if _, err := w.Write(binary.BigEndian.AppendUint32(m, crc32.ChecksumIEEE(m))); err != nil {
		return err
	}
	return http.NewResponseController(w).Flush()
}

// writePayload writes body as JSON. It encodes records by hand, which is several times faster.
func writePayload(b *bytes.Buffer, body any) error {
	text, err := json.Marshal(body)
	e, ok := body.(*shardEvent)
	if err != nil || !ok {
		b.Write(text)
		return err
	}
	b.WriteString(`{"Records":[`)
	for i, r := range e.Records {
		if i > 0 {
			b.WriteByte(',')
		}
		key, _ := json.Marshal(r.PartitionKey) // cannot fail for a string
		fmt.Fprintf(b, `{"ApproximateArrivalTimestamp":%.3f,"PartitionKey":%s,"SequenceNumber":%q,"Data":"`,
			r.ApproximateArrivalTimestamp, key, r.SequenceNumber)
		n := base64.StdEncoding.EncodedLen(len(r.Data))
		b.Grow(n)
		data := b.AvailableBuffer()[:n]
		base64.StdEncoding.Encode(data, r.Data)
		b.Write(data)
		b.WriteString(`"}`)
	}
	b.WriteString("],")
	b.Write(text[1:])
	return nil
}
