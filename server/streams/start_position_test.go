package streams_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/streams"
)

func TestParseStart(t *testing.T) {
	f := func(text string, want ingest.Start) {
		t.Helper()
		got, err := streams.ParseStart(&schema.StreamConfig{Start: text})
		if err != nil || got != want {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
	f("", ingest.Start{Kind: ingest.StartEarliest})
	f("smallest", ingest.Start{Kind: ingest.StartEarliest})
	f("TRIM_HORIZON", ingest.Start{Kind: ingest.StartEarliest})
	f("largest", ingest.Start{Kind: ingest.StartLatest})
	f("offset:42", ingest.Start{Kind: ingest.StartExplicit, Offset: "42"})
	f("1700000000000", ingest.Start{Kind: ingest.StartTimestamp, Timestamp: 1700000000000})
	f("2023-11-14T22:13:20Z", ingest.Start{Kind: ingest.StartTimestamp, Timestamp: 1700000000000})
	if _, err := streams.ParseStart(&schema.StreamConfig{Start: "yesterday"}); err == nil || !strings.Contains(err.Error(), "yesterday") {
		t.Errorf("err = %v", err)
	}
}
