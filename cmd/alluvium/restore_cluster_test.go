package main

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/controller/recovery"
)

func TestRestoreReport(t *testing.T) {
	for name, table := range map[string]recovery.RestoredTable{
		"complete":         {Rows: 5, Segments: 1, UnsealedRows: 2},
		"missing segments": {MissingSegments: []string{"s"}, MissingSegmentRows: 5},
		"missing blocks":   {MissingUnsealedRows: 2},
	} {
		res := &recovery.Restored{Tables: []recovery.RestoredTable{table}}
		res.Time = time.Date(2026, 3, 1, 12, 0, 5, 0, time.UTC)
		var out strings.Builder
		printRestoreReport(&out, res, "data", false)
		incomplete := name != "complete"
		if got := out.String(); !strings.Contains(got, "2026-03-01T12:00:05Z") || strings.Contains(got, "MISSING") != incomplete {
			t.Errorf("%s: got output %q", name, got)
		}
		var exit *cli.ExitError
		if err := checkComplete(io.Discard, res); errors.As(err, &exit) != incomplete {
			t.Errorf("%s: got error %v", name, err)
		}
	}
}

func TestRestoreTimeFormats(t *testing.T) {
	want := time.Date(2026, 3, 1, 11, 59, 0, 250e6, time.UTC)
	for _, text := range []string{"2026-03-01T11:59:00.25Z", "2026-03-01 11:59:00.25+00", "2026-03-01 17:29:00.25+05:30"} {
		flags := newRestore().Flags()
		err := flags.Set("to", text)
		if got, _ := flags.GetTime("to"); err != nil || !got.Equal(want) {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}
	if newRestore().Flags().Set("to", "2026-03-01 11:59:00") == nil {
		t.Error("accepted a time without a zone")
	}
}
