package shell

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

// copyDirection says where the rows of COPY pass through the client.
type copyDirection uint8

const (
	copyNot copyDirection = iota
	copyIn
	copyOut
)

// copies tells whether a text is COPY … FROM STDIN or TO STDOUT.
func copies(text string) copyDirection {
	if low := strings.ToLower(text); !strings.Contains(low, "copy") || !strings.Contains(low, "std") {
		return copyNot
	}
	list, err := sql.Parse(text, false)
	if err != nil || len(list) != 1 {
		return copyNot // the server says what is wrong with it
	}
	c := list[0].Node.GetCopyStmt()
	switch {
	case c == nil || c.Filename != "" || c.IsProgram:
		return copyNot
	case c.IsFrom:
		return copyIn
	}
	return copyOut
}

// copy runs such a statement: rows come from the lines behind it, up to \. alone in a line, and
// are written where answers are.
func (s *Shell) copy(ctx context.Context, text string, way copyDirection) error {
	if way == copyOut {
		_, err := s.conn.CopyTo(ctx, s.out, text)
		return err
	}
	data := &dataLines{in: s.in}
	tag, err := s.conn.CopyFrom(ctx, data, text)
	if rest := data.skip(); err == nil {
		err = rest
	}
	return s.copied(tag, err)
}

func (s *Shell) copied(tag pgconn.CommandTag, err error) error {
	if err == nil && s.Format == "table" {
		fmt.Fprintln(s.out, tag)
	}
	return err
}

// dataLines reads the rows of COPY between statements.
type dataLines struct {
	in   Lines
	rest string // of a line that was read
	done bool
}

// Read implements io.Reader.
func (d *dataLines) Read(p []byte) (int, error) {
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

// skip reads what is left of the rows after an error: it is no SQL.
func (d *dataLines) skip() error {
	_, err := io.Copy(io.Discard, d)
	return err
}

// copyFile is \copy TABLE|(QUERY) FROM|TO 'FILE' OPTIONS: COPY with a file of this machine.
func (s *Shell) copyFile(ctx context.Context, arg string) error {
	text, path, ok := takeFile(arg)
	way := copies(text)
	if !ok || way == copyNot {
		return s.refuse(`usage: \copy TABLE FROM 'FILE' (FORMAT csv, HEADER), or \copy (QUERY) TO 'FILE'`)
	}
	return s.statement(ctx, text, func(ctx context.Context) error {
		if way == copyIn {
			f, err := os.Open(path)
			if err != nil {
				return err
			}
			defer f.Close()
			return s.copied(s.conn.CopyFrom(ctx, f, text))
		}
		f, err := os.Create(path)
		if err != nil {
			return err
		}
		tag, err := s.conn.CopyTo(ctx, f, text)
		return s.copied(tag, errors.Join(err, f.Close()))
	})
}

// takeFile takes the name of the file out of the words of \copy, and returns COPY with STDIN or
// STDOUT in its place.
func takeFile(arg string) (text, path string, ok bool) {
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

// firstWord takes a word, which may be quoted, from a text.
func firstWord(text string) (word, rest string) {
	if text != "" && (text[0] == '\'' || text[0] == '"') {
		if end := strings.IndexByte(text[1:], text[0]); end >= 0 {
			return text[1 : end+1], text[end+2:]
		}
	}
	word, rest, _ = strings.Cut(text, " ")
	return word, rest
}
