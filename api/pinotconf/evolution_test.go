package pinotconf

import (
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestCheckChange(t *testing.T) {
	config := func(change func(*schema.TableConfig)) *schema.TableConfig {
		c := &schema.TableConfig{TimeColumn: "ts", Stream: &schema.StreamConfig{Kind: "kafka", Topic: "a", Decoder: "json"}}
		if change != nil {
			change(c)
		}
		return c
	}
	f := func(change func(*schema.TableConfig), want string) {
		t.Helper()
		err := CheckChange(config(nil), config(change))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
	f(nil, "")
	f(func(c *schema.TableConfig) { c.Indexing.Inverted = []string{"a"} }, "")
	f(func(c *schema.TableConfig) { c.OnGap, c.Retention, c.Replication = schema.GapResume, time.Hour, 2 }, "")
	f(func(c *schema.TableConfig) { c.Stream.Topic, c.Stream.FlushRows = "b", 5 }, "")
	f(func(c *schema.TableConfig) {
		c.Stream.Properties = map[string]string{"stream.kafka.broker.list": "x:1"}
	}, "")
	f(func(c *schema.TableConfig) { c.ServerTenant = schema.DefaultTenant }, "")
	f(func(c *schema.TableConfig) { c.ServerTenant = "other" }, "")
	f(func(c *schema.TableConfig) { c.TimeColumn = "at" }, `timeColumnName cannot change from "ts" to "at"`)
	f(func(c *schema.TableConfig) { c.ArrivalColumns = []string{"at"} }, "record timestamp")
	f(func(c *schema.TableConfig) { c.MaxRecordSize = 5 }, "alluvium.max.record.bytes")
	f(func(c *schema.TableConfig) { c.Stream.Kind = "kinesis" }, "streamType cannot change")
	f(func(c *schema.TableConfig) { c.Stream.Decoder = "avro" }, "the decoder cannot change")
}

func TestGainingTimeColumn(t *testing.T) {
	if err := CheckChange(&schema.TableConfig{}, &schema.TableConfig{TimeColumn: "ts"}); err != nil {
		t.Error(err)
	}
	if err := CheckChange(&schema.TableConfig{TimeColumn: "ts"}, &schema.TableConfig{}); err == nil {
		t.Error("a table can lose its time column")
	}
}

func TestParseResume(t *testing.T) {
	f := func(in, want string) {
		t.Helper()
		got, err := ParseResume(in)
		if got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v, want %q", in, got, err, want)
		}
	}
	f("", ResumeLast)
	f("LASTCONSUMED", ResumeLast)
	f("earliest", "smallest")
	f("Largest", "largest")
	f("offset:12", "offset:12")
	f("2024-05-01T00:00:00Z", "2024-05-01T00:00:00Z")
	f("1714521600000", "1714521600000")
	f("offset:", "")
	f("yesterday", "")
}
