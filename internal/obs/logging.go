package obs

import (
	"fmt"
	"log/slog"
	"os"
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
	opt := &slog.HandlerOptions{Level: &logLevel}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(os.Stderr, opt)), nil
	}
	return slog.New(slog.NewTextHandler(os.Stderr, opt)), nil
}
