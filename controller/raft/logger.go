package raft

import (
	"bytes"
	"context"
	"log/slog"
	"time"

	"github.com/hashicorp/go-hclog"
)

// newSlog returns log, or a discarding logger if log is nil.
func newSlog(log *slog.Logger) *slog.Logger {
	if log == nil {
		return slog.New(slog.DiscardHandler)
	}
	return log
}

// newLogger adapts a slog logger for hashicorp/raft.
func newLogger(log *slog.Logger) hclog.Logger {
	if log == nil {
		return hclog.NewNullLogger()
	}
	return hclog.New(&hclog.LoggerOptions{
		Level: hclog.Info, Output: logWriter{log.With("component", "raft"), &peerOutages{byPeer: map[string]outage{}}}, DisableTime: true,
	})
}

// logWriter converts lines of the form "[LEVEL] text" to slog records.
type logWriter struct {
	log     *slog.Logger
	outages *peerOutages
}

var levels = []struct {
	prefix string
	level  slog.Level
}{
	{"[ERROR] ", slog.LevelError},
	{"[WARN]  ", slog.LevelWarn},
	{"[INFO]  ", slog.LevelInfo},
	{"[DEBUG] ", slog.LevelDebug},
	{"[TRACE] ", slog.LevelDebug},
}

// Write implements io.Writer.
func (w logWriter) Write(p []byte) (int, error) {
	line := bytes.TrimRight(p, "\n")
	level := slog.LevelInfo
	for _, l := range levels {
		if rest, ok := bytes.CutPrefix(line, []byte(l.prefix)); ok {
			line, level = bytes.TrimPrefix(rest, []byte("raft: ")), l.level
			break
		}
	}
	w.log.Log(context.Background(), w.outages.level(line, level, time.Now()), string(line))
	return len(p), nil
}
