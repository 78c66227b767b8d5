package obs

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"
)

// logLevel is shared by all loggers so that it can change at run time.
var logLevel slog.LevelVar

// LogLevel returns the level of the process's loggers.
func LogLevel() string { return logLevel.Level().String() }

// SetLogLevel changes the level of the process's loggers: debug, info, warn or
// error.
func SetLogLevel(level string) error {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return fmt.Errorf("log level must be debug, info, warn or error, not %q", level)
	}
	logLevel.Set(l)
	return nil
}

// NewLogger returns a structured logger to standard error. level is debug,
// info, warn or error; format is text or json.
func NewLogger(level, format string) (*slog.Logger, error) {
	if err := SetLogLevel(level); err != nil {
		return nil, err
	}
	return newLogger(os.Stderr, format), nil
}

func newLogger(out io.Writer, format string) *slog.Logger {
	opt := &slog.HandlerOptions{Level: &logLevel}
	newHandler := func(w io.Writer) slog.Handler {
		if format == "json" {
			return slog.NewJSONHandler(w, opt)
		}
		return slog.NewTextHandler(w, opt)
	}
	return slog.New(rateLimitHandler{newHandler(&logWriter{out: out, newHandler: newHandler}), &recordCounts{}})
}

// logWriteTimeout is how long a goroutine waits for its record to be written.
const logWriteTimeout = time.Second

// logWriter drops records while a write hangs. The log may be on a stalled disk, and every goroutine
// that logs would otherwise stop, including those that hand the process's work to others. It is not
// safe for concurrent use; the handlers of log/slog serialize their writes.
type logWriter struct {
	out        io.Writer
	newHandler func(io.Writer) slog.Handler // formats the notice about dropped records
	pending    chan error                   // receives the result of a write that has timed out; nil if there is none
	dropped    int
}

// Write implements io.Writer.
func (w *logWriter) Write(record []byte) (int, error) {
	if w.pending != nil && len(w.pending) == 0 {
		w.dropped++
		return len(record), nil
	}
	text := bytes.Clone(record) // the handler reuses record
	if w.dropped > 0 {
		var notice bytes.Buffer
		slog.New(w.newHandler(&notice)).Warn("dropped log records while the log could not be written", "records", w.dropped)
		text = append(notice.Bytes(), text...)
	}
	done := make(chan error, 1)
	w.pending, w.dropped = nil, 0
	go func() {
		_, err := w.out.Write(text)
		done <- err
	}()
	select {
	case err := <-done:
		return len(record), err
	case <-time.After(logWriteTimeout):
		w.pending = done
		return len(record), nil
	}
}
