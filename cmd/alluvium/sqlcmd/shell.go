package sqlcmd

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/query/sql"
)

// This file implements the interactive client behind `alluvium sql`, with history, completion,
// terminal charts and the most common psql commands. It uses only the PostgreSQL protocol and
// catalog, so it also works with PostgreSQL.

// shell is a client session. It is not safe for concurrent use.
type shell struct {
	conn     *pgconn.PgConn
	conf     *pgconn.Config
	password func(context.Context) (string, error)
	out      io.Writer
	err      io.Writer
	// Format is the output format: table, csv, tsv or json.
	Format string
	// StopOnError ends a script at its first error.
	StopOnError bool

	expanded bool
	timing   bool
	chart    string // bars, columns or auto; "" disables charts
	width    func() int
	last     string // the latest query, for \watch and \g
	failed   bool   // the latest statement failed
	// interrupted is set if Ctrl-C was pressed while a statement was running.
	interrupted atomic.Bool
	names       nameCache
	in          lineReader // source of statements and of COPY data
}

// connectShell opens a session. dsn is a URL or a libpq keyword/value string. If password is not
// nil, it is called for each connection, including reconnects. width returns the terminal's width
// in columns.
func connectShell(ctx context.Context, dsn string, password func(context.Context) (string, error), out, errOut io.Writer, width func() int) (*shell, error) {
	conf, err := pgconn.ParseConfig(dsn)
	if err != nil {
		return nil, err
	}
	conf.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { fmt.Fprintf(errOut, "%s:  %s\n", n.Severity, n.Message) }
	s := &shell{conf: conf, password: password, out: out, err: errOut, Format: "table", width: width}
	return s, s.connect(ctx)
}

func (s *shell) connect(ctx context.Context) (err error) {
	if s.password != nil {
		if s.conf.Password, err = s.password(ctx); err != nil {
			return err
		}
	}
	s.conn, err = pgconn.ConnectConfig(ctx, s.conf)
	return err
}

// wrongPassword reports whether connectShell failed because the password was rejected.
func wrongPassword(err error) bool {
	var pe *pgconn.PgError
	return errors.As(err, &pe) && pe.Code == "28P01"
}

func (s *shell) encrypted() bool {
	_, ok := s.conn.Conn().(*tls.Conn)
	return ok
}

// Close ends the session.
func (s *shell) Close(ctx context.Context) error { return s.conn.Close(ctx) }

// errQuit ends the shell.
var errQuit = errors.New("quit")

// errScript is returned by Run when StopOnError is set and a statement failed.
var errScript = errors.New("the script stopped because of an error")

// lineReader is a source of input lines. Line returns io.EOF at the end of the input, and errAborted if
// the user discards a line. Scripts ignore the prompt.
type lineReader interface {
	Line(prompt string) (string, error)
}

// errAborted is returned by lineReader when the user discards a line with Ctrl-C.
var errAborted = errors.New("aborted")

// Run reads and runs statements and commands until the input ends.
func (s *shell) Run(ctx context.Context, in lineReader) error {
	defer func(old lineReader) { s.in = old }(s.in)
	s.in = in
	var text strings.Builder
	for {
		line, err := in.Line(s.prompt(text.Len() > 0))
		switch {
		case errors.Is(err, errAborted):
			text.Reset()
			continue
		case errors.Is(err, io.EOF):
			return s.finish(ctx, text.String())
		case err != nil:
			return err
		}
		done, err := s.handleBareWord(line, text.Len() > 0)
		rest := ""
		if !done {
			rest, err = s.addLine(ctx, text.String(), line)
		}
		text.Reset()
		text.WriteString(rest)
		switch {
		case errors.Is(err, errQuit):
			return nil
		case err != nil:
			return err
		}
	}
}

// handleBareWord handles a line that consists of quit, exit or help, and reports whether it
// consumed the line. Within a statement these words may be identifiers, so it only prints a hint.
func (s *shell) handleBareWord(line string, within bool) (done bool, err error) {
	word := strings.TrimSuffix(strings.TrimSpace(line), ";")
	switch {
	case word != "quit" && word != "exit" && word != "help":
		return false, nil
	case within:
		if !s.StopOnError {
			fmt.Fprintln(s.err, `End the statement with a semicolon, or press Ctrl-C to discard it. Type \? for help or \q to quit.`)
		}
		return false, nil
	case word == "help":
		fmt.Fprint(s.out, help)
		return true, nil
	}
	return true, errQuit
}

// finish runs what is left at the end of the input, as psql does with a last statement that
// has no semicolon.
func (s *shell) finish(ctx context.Context, text string) error {
	if strings.TrimSpace(text) == "" {
		return nil
	}
	return s.query(ctx, text)
}

// addLine appends a line to the pending input, runs the complete statements and returns the
// remainder.
func (s *shell) addLine(ctx context.Context, text, line string) (rest string, err error) {
	if i := commandAt(text, line); i >= 0 {
		return s.command(ctx, text+line[:i], line[i+1:])
	}
	text += line + "\n"
	for {
		end := sql.End(text)
		if end < 0 {
			break
		}
		if err := s.query(ctx, text[:end]); err != nil {
			return "", err
		}
		text = strings.TrimLeft(text[end:], " \t\r\n")
	}
	if strings.TrimSpace(text) == "" {
		return "", nil
	}
	return text, nil
}

// commandAt returns the index in line at which a backslash command begins, or -1. text is the
// preceding input, which is needed to ignore backslashes inside quotes.
func commandAt(text, line string) int {
	for i := range len(line) {
		if line[i] == '\\' && sql.EndsUnquoted(text+line[:i]) {
			return i
		}
	}
	return -1
}

func (s *shell) prompt(more bool) string {
	state := "=> "
	if more {
		state = "-> "
	}
	switch s.conn.TxStatus() {
	case 'T':
		state = "*" + state[1:]
	case 'E':
		state = "!" + state[1:]
	}
	return s.conf.Database + state
}

// query runs SQL and prints its results or its error. It returns an error only if the shell must
// exit.
func (s *shell) query(ctx context.Context, text string) error {
	if strings.Trim(text, " \t\r\n;") == "" {
		return nil
	}
	s.last = text
	return s.runStatement(ctx, text, func(ctx context.Context) error { return s.send(ctx, text) })
}

// runStatement calls send to execute text, prints any error and the timing, and reconnects if the
// connection was lost.
func (s *shell) runStatement(ctx context.Context, text string, send func(context.Context) error) error {
	start := time.Now()
	err := s.interruptible(ctx, send)
	s.failed = err != nil
	if err != nil {
		s.printError(text, err)
		if s.conn.IsClosed() {
			if err := s.connect(ctx); err != nil {
				return fmt.Errorf("the connection was lost: %w", err)
			}
			fmt.Fprintln(s.err, "The connection was lost. Reconnected.")
		}
		if s.StopOnError {
			return errScript
		}
	}
	if s.timing {
		fmt.Fprintf(s.out, "Time: %.3f ms\n", float64(time.Since(start))/float64(time.Millisecond))
	}
	return nil
}

// interruptible runs f. The first Ctrl-C sends a cancel request, and the second cancels f's
// context.
func (s *shell) interruptible(ctx context.Context, f func(context.Context) error) error {
	ctx, done := context.WithCancel(ctx)
	defer done()
	hit := make(chan os.Signal, 1)
	signal.Notify(hit, os.Interrupt)
	defer signal.Stop(hit)
	ended := make(chan struct{})
	defer func() { <-ended }()
	go func() {
		defer close(ended)
		for hits := 0; ; hits++ {
			select {
			case <-hit:
				s.interrupted.Store(true)
				if hits > 0 || s.conn.CancelRequest(ctx) != nil {
					done() // also closes the connection
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	defer done()
	return f(ctx)
}

// send executes SQL with the simple query protocol and prints the results.
func (s *shell) send(ctx context.Context, text string) error {
	if direction := copyDirectionOf(text); direction != copyNone {
		return s.copy(ctx, text, direction)
	}
	results := s.conn.Exec(ctx, text)
	for results.NextResult() {
		if err := s.show(results.ResultReader()); err != nil {
			results.Close()
			return err
		}
	}
	return results.Close()
}

// printError prints an error and marks its position in the statement.
func (s *shell) printError(text string, err error) {
	var pe *pgconn.PgError
	if !errors.As(err, &pe) {
		fmt.Fprintln(s.err, "ERROR: ", err)
		return
	}
	fmt.Fprintf(s.err, "%s:  %s\n", pe.Severity, pe.Message)
	if at := int(pe.Position); at > 0 {
		before := []rune(text)[:min(at-1, len([]rune(text)))]
		number := strings.Count(string(before), "\n") + 1
		line := strings.Split(text, "\n")[number-1]
		column := len(before) - len([]rune(string(before)[:strings.LastIndexByte(string(before), '\n')+1]))
		label := fmt.Sprintf("LINE %d: ", number)
		fmt.Fprintf(s.err, "%s%s\n%s^\n", label, line, strings.Repeat(" ", len(label)+column))
	}
	for _, more := range [][2]string{{"DETAIL", pe.Detail}, {"HINT", pe.Hint}} {
		if more[1] != "" {
			fmt.Fprintf(s.err, "%s:  %s\n", more[0], more[1])
		}
	}
}

// script is a file of statements.
type script struct{ r *bufio.Reader }

// newScript returns a source that reads lines from r without prompting.
func newScript(r io.Reader) lineReader { return &script{bufio.NewReader(r)} }

// Line implements lineReader.
func (s *script) Line(string) (string, error) {
	line, err := s.r.ReadString('\n')
	if err != nil && line == "" {
		return "", err
	}
	return strings.TrimRight(line, "\r\n"), nil
}
