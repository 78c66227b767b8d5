package kinesis

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/schemas"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/eventstream"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/aws/smithy-go/transport/http/protocol/awsjson"
)

func eventOf(tb testing.TB, payload string) []byte {
	m := eventstream.Message{Payload: []byte(payload)}
	m.Headers.Set(eventstream.MessageTypeHeader, eventstream.StringValue(eventstream.EventMessageType))
	m.Headers.Set(eventstream.EventTypeHeader, eventstream.StringValue("SubscribeToShardEvent"))
	var b bytes.Buffer
	if err := eventstream.NewEncoder().Encode(&b, m); err != nil {
		tb.Fatal(err)
	}
	return b.Bytes()
}

func readEvent(p smithyhttp.ClientProtocol, message []byte) (smithy.Deserializable, error) {
	return p.DeserializeEventMessage(schemas.SubscribeToShardEventStream, kinesis.TypeRegistry, bytes.NewReader(message))
}

func plainProtocol() smithyhttp.ClientProtocol { return awsjson.New11(schemas.Kinesis_20131202) }

func payloadOf(data ...string) string {
	for i, d := range data {
		data[i] = fmt.Sprintf(`{"ApproximateArrivalTimestamp":1.7E9,%s,"PartitionKey":"k","SequenceNumber":"%d"}`, d, i)
	}
	return `{"ContinuationSequenceNumber":"7","MillisBehindLatest":3,"Records":[` + strings.Join(data, ",") + `]}`
}

func dataOf(value string) string {
	return `"Data":"` + base64.StdEncoding.EncodeToString([]byte(value)) + `"`
}

// FuzzLifting checks that fastEventProtocol returns the same events and errors as the SDK.
func FuzzLifting(f *testing.F) {
	long := dataOf(strings.Repeat("\xff\xfe record", 100))
	for _, records := range [][]string{
		{}, {long}, {dataOf(""), dataOf("a"), long, dataOf("ab")},
		{`"Data" : "YQ=="`, long}, {`"Data":"\/\/8="`}, {`"Data":null`, long}, {`"Data":"Y"`}, {`"Data":"YQ"`}, {"\"Data\":\"YQ\n==\""},
		{dataOf("a") + "," + dataOf("b")}, {`"Data" :"AAAAAA==","Other":{` + dataOf("b") + `}`}, {`"x\"Data":"YQ=="`},
	} {
		f.Add(payloadOf(records...))
	}
	f.Add(`{"Records":[{"Data":"YQ==`)
	f.Fuzz(func(t *testing.T, payload string) {
		want, wantErr := readEvent(plainProtocol(), eventOf(t, payload))
		got, err := readEvent(fastEventProtocol{plainProtocol()}, eventOf(t, payload))
		if (err == nil) != (wantErr == nil) || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v, %v; want %+v, %v", got, err, want, wantErr)
		}
	})
}

func TestDamagedEvents(t *testing.T) {
	message := eventOf(t, payloadOf(dataOf("a record")))
	for n := range len(message) {
		if e, err := readEvent(fastEventProtocol{plainProtocol()}, message[:n]); e != nil || err == nil {
			t.Fatalf("%d bytes of an event: %v, %v", n, e, err)
		}
	}
	message[len(message)-80] ^= 1
	if e, err := readEvent(fastEventProtocol{plainProtocol()}, message); err == nil || err == io.EOF {
		t.Errorf("a flipped bit: %v, %v", e, err)
	}
}

func BenchmarkEvents(b *testing.B) {
	message := eventOf(b, payloadOf(dataOf(strings.Repeat("a record", 6000))))
	for name, p := range map[string]smithyhttp.ClientProtocol{"sdk": plainProtocol(), "lifted": fastEventProtocol{plainProtocol()}} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(message)))
			b.ReportAllocs()
			for b.Loop() {
				if _, err := readEvent(p, message); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
