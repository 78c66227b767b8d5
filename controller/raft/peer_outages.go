package raft

import (
	"log/slog"
	"regexp"
	"sync"
	"time"
)

const (
	// outageGrace is how long a peer may be unreachable before a warning is logged, and the
	// interval between warnings. It is long enough that a normal restart causes no warning.
	outageGrace = time.Minute
	// outageGap is how long a peer must go without failures for its outage to be considered over.
	// It exceeds the longest retry backoff in hashicorp/raft.
	outageGap = 15 * time.Second
)

var (
	// peerFailure matches the log messages of hashicorp/raft about an unreachable peer.
	peerFailure = regexp.MustCompile(
		`^failed to (heartbeat to|appendEntries to|pipeline appendEntries|start pipeline replication to|make requestVote RPC|contact:)`)
	peerAddress = regexp.MustCompile(`(?:peer|target|server-id)="?(\{[^}]*\}|\S+)`)
	// routineEvent matches the log messages of hashicorp/raft that any restart or election causes.
	routineEvent = regexp.MustCompile(`^(heartbeat timeout reached|Election timeout reached|rejecting (pre-)?vote request since (we have a leader|our last)|` +
		`appendEntries rejected, sending older logs|failed to get previous log|peer has newer term|` +
		`failed to (decode incoming command|flush response|accept connection).*(use of closed network connection|connection reset by peer|broken pipe|transport shutdown))`)
)

// peerOutages rate-limits log messages about unreachable peers. hashicorp/raft logs them as errors
// several times per second, even during a rolling restart. It is safe for concurrent use.
type peerOutages struct {
	mu     sync.Mutex
	byPeer map[string]outage
}

type outage struct{ warnAt, lastFailure time.Time }

// level returns the level at which to log a message that the library has logged at the given level.
func (p *peerOutages) level(line []byte, level slog.Level, now time.Time) slog.Level {
	if routineEvent.Match(line) {
		return slog.LevelInfo
	}
	if !peerFailure.Match(line) {
		return level
	}
	peer := string(peerAddress.Find(line))
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.byPeer[peer]
	switch {
	case now.Sub(o.lastFailure) > outageGap:
		level, o.warnAt = slog.LevelInfo, now.Add(outageGrace)
	case now.Before(o.warnAt):
		level = slog.LevelDebug
	default:
		level, o.warnAt = slog.LevelWarn, now.Add(outageGrace)
	}
	o.lastFailure = now
	p.byPeer[peer] = o
	return level
}
