package payload

import (
	"bytes"
	"compress/gzip"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

type recorder struct{ records []ingest.Record }

func (r *recorder) Decode(records []ingest.Record, _ *ingest.Decoded) { r.records = records }

func gzipped(s string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write([]byte(s))
	w.Close()
	return b.String()
}

// checker returns a function that unwraps value and compares the result with want. If want starts
// with "!", the record must be rejected with a reason that contains the rest of want.
func checker(t *testing.T, format schema.RecordFormat) func(value, want string) {
	var got recorder
	d := NewDecoder(&got, format, 4096, nil)
	if format.CloudWatchLogs {
		d = NewLogDecoder(&got, format, 4096, nil)
	}
	return func(value, want string) {
		t.Helper()
		d.Decode([]ingest.Record{{Value: []byte(value)}}, &ingest.Decoded{})
		r := got.records[0]
		for _, event := range got.records[1:] {
			r.Value = append(r.Value, event.Value...)
		}
		if reason, ok := strings.CutPrefix(want, "!"); ok && !strings.Contains(r.RejectReason, reason) || !ok && string(r.Value)+r.RejectReason != want {
			t.Errorf("got %q, rejection %q; want %q", r.Value, r.RejectReason, want)
		}
	}
}

func TestCompression(t *testing.T) {
	encoder, _ := zstd.NewWriter(nil)
	f := checker(t, schema.RecordFormat{Compression: "auto"})
	for _, compress := range []func(string) string{gzipped, func(s string) string { return string(encoder.EncodeAll([]byte(s), nil)) }} {
		b := compress("{}")
		f(b[:5], "!could not decompress")
		f(b[:len(b)-1], "!could not decompress")
		f(b+"garbage after the end", "!could not decompress")
		f(compress(strings.Repeat(" ", 1<<20)), "!decompressed record exceeds")
		f(b+b, "{}{}")
	}
	f("{}", "{}")
	checker(t, schema.RecordFormat{Compression: "gzip"})("{}", "!could not decompress")
}

func TestLargeBatchIsSplit(t *testing.T) {
	var out ingest.Decoded
	records := slices.Repeat([]ingest.Record{{Value: []byte(gzipped(strings.Repeat(" ", 1<<20)))}}, 10_000)
	if NewDecoder(&recorder{}, schema.RecordFormat{Compression: "auto"}, 0, nil).Decode(records, &out); !out.TooLarge {
		t.Error("the batch was accepted")
	}
}

func TestCloudWatchLogs(t *testing.T) {
	f := checker(t, schema.RecordFormat{Compression: "auto", CloudWatchLogs: true})
	const control = `{"messageType":"CONTROL_MESSAGE","logEvents":[{"message":"health check"}]}`
	data := func(group, events string) string {
		return `{"messageType":"DATA_MESSAGE","logEvents":[` + events + `],"logGroup":"` + group + `"}`
	}
	f(gzipped(control), "")
	f(gzipped(data("g", `{"id":"1"}, {"id":"2"}`)), `{"logGroup":"g","id":"1"}{"logGroup":"g","id":"2"}`)
	f(control+data("g", "")+data("h", `{"id":"1"}`), `{"logGroup":"h","id":"1"}`)
	f(data("g", "1"), "!not an object")
	f(data(strings.Repeat("g", 2000), strings.Repeat(`{"a":1},`, 100)+`{"a":1}`), "!log events exceed")
	f(`{"a":1}`, "!not a CloudWatch Logs")
	f(control[:30], "!malformed")
	f("", "!malformed")
}
