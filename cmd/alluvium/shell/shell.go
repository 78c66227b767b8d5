// Package shell is `alluvium sql`: an interactive client of the PostgreSQL wire with
// history, completion, charts in the terminal, and the commands of psql that people use
// most. It knows the protocol through pgx and nothing of the store.
package shell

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

// Shell is a session at a server. It is used by one goroutine.
type Shell struct {
	conn     *pgconn.PgConn
	conf     *pgconn.Config
	password func(context.Context) (string, error)
	out      io.Writer
	err      io.Writer
	// Format is how rows are shown: table, csv, tsv or json.
	Format string
	// StopOnError ends a script at its first error.
	StopOnError bool

	expanded bool
	timing   bool
	chart    string // bars or columns; "" shows none
	width    func() int
	last     string // the latest query, for \watch and \g
	failed   bool   // the latest statement failed
	// interrupted tells that Ctrl-C was pressed while a statement ran.
	interrupted atomic.Bool
	names       names
	in          Lines // where statements come from, and rows of COPY behind them
}

// Connect opens a session; dsn is a URL or the words of libpq. Unless it is nil, password
// gives one for each connection.
func Connect(ctx context.Context, dsn string, password func(context.Context) (string, error), out, errOut io.Writer, width func() int) (*Shell, error) {
	conf, err := pgconn.ParseConfig(dsn)
	if err != nil {
		return nil, err
	}
	conf.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { fmt.Fprintf(errOut, "%s:  %s\n", n.Severity, n.Message) }
	s := &Shell{conf: conf, password: password, out: out, err: errOut, Format: "table", width: width}
	return s, s.connect(ctx)
}

func (s *Shell) connect(ctx context.Context) (err error) {
	if s.password != nil {
		if s.conf.Password, err = s.password(ctx); err != nil {
			return err
		}
	}
	s.conn, err = pgconn.ConnectConfig(ctx, s.conf)
	return err
}

// WrongPassword tells that Connect failed for the password.
func WrongPassword(err error) bool {
	var pe *pgconn.PgError
	return errors.As(err, &pe) && pe.Code == "28P01"
}

func (s *Shell) encrypted() bool {
	_, ok := s.conn.Conn().(*tls.Conn)
	return ok
}

// Close ends the session.
func (s *Shell) Close(ctx context.Context) error { return s.conn.Close(ctx) }

// errQuit ends the shell.
var errQuit = errors.New("quit")

// ErrScript is returned by Run when StopOnError is set and a statement failed.
var ErrScript = errors.New("the script stopped because of an error")

// Lines gives lines of input. Prompt is "" for a script. It returns io.EOF at the end, and
// ErrAborted when the user gives a line up.
type Lines interface {
	Line(prompt string) (string, error)
}

// ErrAborted is returned by Lines for a line that the user gave up.
var ErrAborted = errors.New("aborted")

// Run reads and runs statements and commands until the input ends.
func (s *Shell) Run(ctx context.Context, in Lines) error {
	defer func(old Lines) { s.in = old }(s.in)
	s.in = in
	var text strings.Builder
	for {
		line, err := in.Line(s.prompt(text.Len() > 0))
		switch {
		case errors.Is(err, ErrAborted):
			text.Reset()
			continue
		case errors.Is(err, io.EOF):
			return s.finish(ctx, text.String())
		case err != nil:
			return err
		}
		done, err := s.word(line, text.Len() > 0)
		rest := ""
		if !done {
			rest, err = s.take(ctx, text.String(), line)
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

// word does what newcomers expect of the words quit, exit and help; done tells that there is
// nothing else to the line. Within a statement they may be names.
func (s *Shell) word(line string, within bool) (done bool, err error) {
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
func (s *Shell) finish(ctx context.Context, text string) error {
	if strings.TrimSpace(text) == "" {
		return nil
	}
	return s.query(ctx, text)
}

// take adds a line to the text that waits for its end, runs what is whole, and returns the
// rest.
func (s *Shell) take(ctx context.Context, text, line string) (rest string, err error) {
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

// commandAt returns where a backslash command begins in a line that follows text, or -1.
func commandAt(text, line string) int {
	for i := range len(line) {
		if line[i] == '\\' && sql.Open(text+line[:i]) {
			return i
		}
	}
	return -1
}

func (s *Shell) prompt(more bool) string {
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

// query runs a text and shows what it gives. Errors of statements are shown too; what it
// returns ends the shell.
func (s *Shell) query(ctx context.Context, text string) error {
	if strings.Trim(text, " \t\r\n;") == "" {
		return nil
	}
	s.last = text
	return s.statement(ctx, text, func(ctx context.Context) error { return s.send(ctx, text) })
}

// statement has send carry out a text, and shows what went wrong and how long it took.
func (s *Shell) statement(ctx context.Context, text string, send func(context.Context) error) error {
	start := time.Now()
	err := s.interruptible(ctx, send)
	s.failed = err != nil
	if err != nil {
		s.complain(text, err)
		if s.conn.IsClosed() {
			if err := s.connect(ctx); err != nil {
				return fmt.Errorf("the connection was lost: %w", err)
			}
			fmt.Fprintln(s.err, "The connection was lost. Reconnected.")
		}
		if s.StopOnError {
			return ErrScript
		}
	}
	if s.timing {
		fmt.Fprintf(s.out, "Time: %.3f ms\n", float64(time.Since(start))/float64(time.Millisecond))
	}
	return nil
}

// interruptible runs f; Ctrl-C ends the statement and not the shell.
func (s *Shell) interruptible(ctx context.Context, f func(context.Context) error) error {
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
					done() // which ends the connection, too
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	defer done()
	return f(ctx)
}

// send runs a text by the simple protocol.
func (s *Shell) send(ctx context.Context, text string) error {
	if way := copies(text); way != copyNot {
		return s.copy(ctx, text, way)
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

// complain shows an error with the line of the statement that it is about.
func (s *Shell) complain(text string, err error) {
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

// Script returns the lines of a text without prompts.
func Script(r io.Reader) Lines { return &script{bufio.NewReader(r)} }

// Line implements Lines.
func (s *script) Line(string) (string, error) {
	line, err := s.r.ReadString('\n')
	if err != nil && line == "" {
		return "", err
	}
	return strings.TrimRight(line, "\r\n"), nil
}
