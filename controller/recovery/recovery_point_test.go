package recovery

import (
	"errors"
	"log/slog"
	"testing"
	"time"
)

func TestStallIsReportedAfterObjective(t *testing.T) {
	arc, log, start := &Archive{}, slog.New(slog.DiscardHandler), time.Unix(60, 0)
	arc.recovery.reset(start)
	arc.recovery.advance(5, start)
	arc.recovery.advance(3, start.Add(-time.Minute)) // ignored: the recovery point never moves backwards
	arc.recovery.report(log, start.Add(recoveryPointObjective), errors.New("down"))
	if got, want := arc.Problem(), ""; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	arc.recovery.report(log, start.Add(time.Minute), errors.New("down"))
	if got, want := arc.Problem(), "recovery point has stalled at 1970-01-01T00:01:00Z: down"; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	arc.recovery.report(log, start.Add(time.Minute), nil)
	if got, want := arc.Problem(), ""; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
