package kinesis

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
)

func TestOffsetsRoundTripAndOrder(t *testing.T) {
	// The offsets are listed in stream order.
	texts := []string{
		"TRIM_HORIZON", "TRIM_HORIZON@2026-01-01T00:00:00Z", "2026-01-01T00:00:00.000Z", "2026-01-01T00:00:00.001Z",
		"2026-01-01T00:00:00.001Z@2026-01-01T00:00:00Z",
		"0", "1", "1+", "2", "18446744073709551615", "18446744073709551616", "18446744073709551616+",
		"49590338271490256608559692538361571095921575989136588898",
		"49590338271490256608559692538361571095921575989136588898+",
		"49590338271490256608559692538361571095921575989136588898+@2026-01-01T00:00:00Z",
		"49590338271490256608559692538361571095921575989136588898+@2026-01-01T00:00:01Z",
		"49590338271490256608559692538361571095921575989136588898:1",
		"49590338271490256608559692538361571095921575989136588898:2",
		"49590338271490256608559692538361571095921575989136588898:end",
		"49590338271490256608559692538361571095921575989136588899",
		"6277101735386680763835789423207666416102355444464034512894", // 2^192-2
		"6277101735386680763835789423207666416102355444464034512895",
		"6277101735386680763835789423207666416102355444464034512896",
		strings.Repeat("9", 128), strings.Repeat("9", 129), "SHARD_END", "SHARD_END@2026-01-01T00:00:00Z",
	}
	s := &Source{}
	var last ingest.Offset
	for i, text := range texts {
		o, err := s.ParseOffset(text)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.FormatOffset(o); got != text {
			t.Errorf("%q came back as %q", text, got)
		}
		if i > 0 && o <= last {
			t.Errorf("%q is not after %q", text, texts[i-1])
		}
		last = o
	}
	for _, bad := range []string{
		"", "-1", "abc", "1e5", "+5", "1_0", strings.Repeat("9", 131), "SHARD_END+", "+", "@", "TRIM_HORIZON@",
		"TRIM_HORIZON+", "TRIM_HORIZON@1960-01-01T00:00:00Z",
		"49590338271490256608559692538361571095921575989136588898++", "49590338271490256608559692538361571095921575989136588898+1",
		"49590338271490256608559692538361571095921575989136588898:4294967294", "1:", "1:-1", "1:2+",
	} {
		if _, err := s.ParseOffset(bad); err == nil {
			t.Errorf("invalid offset %q was accepted", bad)
		}
	}
}

func FuzzOffsets(f *testing.F) {
	f.Add("49590338271490256608559692538361571095921575989136588898+@2026-01-01T00:00:00Z", []byte{1})
	f.Add("TRIM_HORIZON", []byte(trimHorizon))
	f.Add("17+", []byte(shardEnd))
	f.Fuzz(func(t *testing.T, text string, raw []byte) {
		s := &Source{}
		if o, err := s.ParseOffset(text); err == nil {
			if again, err := s.ParseOffset(s.FormatOffset(o)); err != nil || again != o {
				t.Errorf("%q: %q, %v", text, s.FormatOffset(o), err)
			}
		}
		if p, err := decodeOffset(ingest.Offset(raw)); err == nil && p.offset() != ingest.Offset(raw) {
			t.Errorf("%x came back as %x", raw, p.offset())
		}
		s.FormatOffset(ingest.Offset(raw))
	})
}
