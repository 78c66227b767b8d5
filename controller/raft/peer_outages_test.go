package raft

import (
	"log/slog"
	"testing"
	"time"
)

func TestOnlyLongOutagesAreWarnings(t *testing.T) {
	outages, now := &peerOutages{byPeer: map[string]outage{}}, time.Now()
	warnings := func(peer string, seconds int) (n int) {
		for range seconds {
			now = now.Add(time.Second)
			if outages.level([]byte("failed to heartbeat to: peer="+peer+" error=EOF"), slog.LevelError, now) >= slog.LevelWarn {
				n++
			}
		}
		return n
	}
	if n := warnings("a:1", 40) + warnings("b:1", 40) + warnings("a:1", 40); n != 0 {
		t.Errorf("a rolling restart caused %d warnings", n)
	}
	if n := warnings("c:1", 150); n != 2 {
		t.Errorf("an outage of 150 seconds caused %d warnings, want 2", n)
	}
}

// During a leadership transfer, the old leader may learn of the new term from any follower. That is
// routine and must not be logged as an error.
func TestNewerTermIsNoError(t *testing.T) {
	line := []byte(`peer has newer term, stopping replication: peer="{Voter a a:1}"`)
	if level := new(peerOutages).level(line, slog.LevelError, time.Now()); level != slog.LevelInfo {
		t.Errorf("the level is %v", level)
	}
}
