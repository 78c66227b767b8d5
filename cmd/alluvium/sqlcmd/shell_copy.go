package sqlcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/query/sql"
)

// copyDirection is the direction in which a COPY statement transfers rows through the client.
type copyDirection uint8

const (
	copyNone copyDirection = iota
	copyIn
	copyOut
)

// copyDirectionOf recognizes COPY … FROM STDIN and COPY … TO STDOUT.
func copyDirectionOf(text string) copyDirection {
	if low := strings.ToLower(text); !strings.Contains(low, "copy") || !strings.Contains(low, "std") {
		return copyNone
	}
	list, err := sql.Parse(text, false)
	if err != nil || len(list) != 1 {
		return copyNone // let the server report any syntax error
	}
	c := list[0].Node.GetCopyStmt()
	switch {
	case c == nil || c.Filename != "" || c.IsProgram:
		return copyNone
	case c.IsFrom:
		return copyIn
	}
	return copyOut
}

// copy runs a client-side COPY. FROM STDIN reads the following input lines, up to a line with only
// \. on it. TO STDOUT writes to the shell's output.
func (s *shell) copy(ctx context.Context, text string, direction copyDirection) error {
	if direction == copyOut {
		_, err := s.conn.CopyTo(ctx, s.out, text)
		return err
	}
	data := &copyDataReader{in: s.in}
	tag, err := s.conn.CopyFrom(ctx, data, text)
	if rest := data.skip(); err == nil {
		err = rest
	}
	return s.printCopyTag(tag, err)
}

func (s *shell) printCopyTag(tag pgconn.CommandTag, err error) error {
	if err == nil && s.Format == "table" {
		fmt.Fprintln(s.out, tag)
	}
	return err
}

// copyDataReader reads the data lines of COPY FROM STDIN from the shell's input.
type copyDataReader struct {
	in   lineReader
	rest string // unread part of the current line
	done bool
}

// Read implements io.Reader.
func (d *copyDataReader) Read(p []byte) (int, error) {
	if d.rest == "" {
		if d.done {
			return 0, io.EOF
		}
		line, err := d.in.Line(">> ")
		if errors.Is(err, io.EOF) || err == nil && line == `\.` {
			d.done = true
			return 0, io.EOF
		}
		if err != nil {
			d.done = true
			return 0, err
		}
		d.rest = line + "\n"
	}
	n := copy(p, d.rest)
	d.rest = d.rest[n:]
	return n, nil
}

// skip discards the remaining data lines after an error, so that they are not run as SQL.
func (d *copyDataReader) skip() error {
	_, err := io.Copy(io.Discard, d)
	return err
}

// copyFile implements \copy TABLE|(QUERY) FROM|TO 'FILE' OPTIONS, which uses a local file.
func (s *shell) copyFile(ctx context.Context, arg string) error {
	text, path, ok := parseCopyCommand(arg)
	direction := copyDirectionOf(text)
	if !ok || direction == copyNone {
		return s.fail(`usage: \copy TABLE FROM 'FILE' (FORMAT csv, HEADER), or \copy (QUERY) TO 'FILE'`)
	}
	return s.runStatement(ctx, text, func(ctx context.Context) error {
		if direction == copyIn {
			f, err := os.Open(path)
			if err != nil {
				return err
			}
			defer f.Close()
			return s.printCopyTag(s.conn.CopyFrom(ctx, f, text))
		}
		f, err := os.Create(path)
		if err != nil {
			return err
		}
		tag, err := s.conn.CopyTo(ctx, f, text)
		return s.printCopyTag(tag, errors.Join(err, f.Close()))
	})
}

// parseCopyCommand splits the argument of \copy into the file's path and a COPY statement with
// STDIN or STDOUT in its place.
func parseCopyCommand(arg string) (text, path string, ok bool) {
	depth, word := 0, 0
	for i := 0; i < len(arg); i++ {
		switch c := arg[i]; {
		case c == '\'' || c == '"':
			end := strings.IndexByte(arg[i+1:], c)
			if end < 0 {
				return "", "", false
			}
			i += end + 1
		case c == '(':
			depth++
		case c == ')':
			depth--
		}
		if at := i + 1; depth == 0 && (at == len(arg) || arg[at] == ' ') {
			std := map[string]string{"from": " STDIN ", "to": " STDOUT "}[strings.ToLower(arg[word:at])]
			if std != "" {
				path, rest := firstWord(strings.TrimSpace(arg[at:]))
				return "COPY " + arg[:at] + std + rest, path, path != ""
			}
			word = at + 1
		}
	}
	return "", "", false
}

// firstWord splits off the first word of text, which may be quoted.
func firstWord(text string) (word, rest string) {
	if text != "" && (text[0] == '\'' || text[0] == '"') {
		if end := strings.IndexByte(text[1:], text[0]); end >= 0 {
			return text[1 : end+1], text[end+2:]
		}
	}
	word, rest, _ = strings.Cut(text, " ")
	return word, rest
}
