// Package pages executes the fenced code blocks of Markdown pages and checks their documented
// output.
package pages

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// Block is a fenced block of a page.
type Block struct {
	// Kind is the fence's info string, such as "sql".
	Kind, Text string
	// Want is the expected output, from an untagged block that follows directly. … is a wildcard.
	Want string
	// HasWant is true if the page gives expected output.
	HasWant bool
}

// Blocks returns the fenced code blocks of a page that have an info string, such as "sql".
func Blocks(page string) []Block {
	var out []Block
	parts := strings.Split(page, "```")
	for i := 1; i < len(parts); i += 2 {
		kind, text, _ := strings.Cut(parts[i], "\n")
		if kind == "" {
			continue
		}
		b := Block{Kind: kind, Text: text}
		if i+2 < len(parts) && strings.TrimSpace(parts[i+1]) == "" && strings.HasPrefix(parts[i+2], "\n") {
			b.Want, b.HasWant = parts[i+2][1:], true
		}
		out = append(out, b)
	}
	return out
}

// Matches reports whether got matches Want, or there is no expected output.
func (b *Block) Matches(got string) bool {
	if !b.HasWant {
		return true
	}
	parts := strings.Split(b.Want, "…")
	rest, ok := strings.CutPrefix(got, parts[0])
	for i := 1; ok && i < len(parts); i++ {
		if i == len(parts)-1 {
			return strings.HasSuffix(rest, parts[i])
		}
		_, rest, ok = strings.Cut(rest, parts[i])
	}
	return ok && rest == ""
}

// Action executes one kind of block.
type Action struct {
	Do func(ctx context.Context, text string) (answer string, err error)
	// RetryFor is how long to retry until the output matches, for asynchronous ingestion.
	RetryFor time.Duration
}

const retryInterval = 30 * time.Millisecond

// Run executes a block. It returns the last attempt's error or an output mismatch.
func (a *Action) Run(ctx context.Context, b *Block) (answer string, err error) {
	for end := time.Now().Add(a.RetryFor); ; {
		if answer, err = a.Do(ctx, b.Text); b.Matches(answer) && (err == nil || b.HasWant) {
			return answer, nil
		}
		if !time.Now().Before(end) || ctx.Err() != nil {
			break
		}
		time.Sleep(retryInterval)
	}
	if err == nil {
		err = errors.New("the result differs from the documented output")
	}
	return answer, err
}

// RunSQL runs statements in order and returns one line per row, followed by ERROR and the SQLSTATE
// on failure.
func RunSQL(ctx context.Context, conn *pgconn.PgConn, sql string) (string, error) {
	var results []*pgconn.Result
	var err error
	for _, statement := range splitStatements(sql) {
		var more []*pgconn.Result
		more, err = conn.Exec(ctx, statement).ReadAll()
		if results = append(results, more...); err != nil {
			break
		}
	}
	var b strings.Builder
	for _, r := range results {
		for _, row := range r.Rows {
			for i, v := range row {
				if i > 0 {
					b.WriteString(" | ")
				}
				b.Write(v)
			}
			b.WriteByte('\n')
		}
	}
	var refused *pgconn.PgError
	if errors.As(err, &refused) {
		b.WriteString("ERROR " + refused.Code + "\n")
	}
	return b.String(), err
}
