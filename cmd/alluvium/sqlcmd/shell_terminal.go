package sqlcmd

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/peterh/liner"
)

// terminal reads lines interactively, with history and completion.
type terminal struct {
	l    *liner.State
	path string // history file, or "" for none
}

// newTerminal takes over the terminal until Close. History is stored in ~/.alluvium_history.
func newTerminal(ctx context.Context, s *shell) *terminal {
	t := &terminal{l: liner.NewLiner()}
	t.l.SetCtrlCAborts(true)
	t.l.SetTabCompletionStyle(liner.TabPrints)
	t.l.SetWordCompleter(func(line string, pos int) (head string, list []string, tail string) {
		return s.complete(ctx, line, pos)
	})
	if home, err := os.UserHomeDir(); err == nil {
		t.path = filepath.Join(home, ".alluvium_history")
		if f, err := os.Open(t.path); err == nil {
			t.l.ReadHistory(f) // best effort
			f.Close()
		}
	}
	return t
}

// Line implements lineReader.
func (t *terminal) Line(prompt string) (string, error) {
	line, err := t.l.Prompt(prompt)
	if errors.Is(err, liner.ErrPromptAborted) {
		return "", errAborted
	}
	if err == nil && strings.TrimSpace(line) != "" {
		t.l.AppendHistory(line)
	}
	return line, err
}

// Close restores the terminal and saves the history.
func (t *terminal) Close() error {
	err := t.l.Close()
	if t.path == "" {
		return err
	}
	f, openErr := os.OpenFile(t.path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if openErr != nil {
		return errors.Join(err, openErr)
	}
	_, writeErr := t.l.WriteHistory(f)
	return errors.Join(err, writeErr, f.Close())
}

// sleep waits for d. It returns false if the user presses Ctrl-C or ctx is canceled.
func (s *shell) sleep(ctx context.Context, d time.Duration) bool {
	hit := make(chan os.Signal, 1)
	signal.Notify(hit, os.Interrupt)
	defer signal.Stop(hit)
	select {
	case <-time.After(d):
		return true
	case <-hit:
	case <-ctx.Done():
	}
	return false
}

// nameCache holds the server's table and column names for completion.
type nameCache struct {
	list []string
	read time.Time
}

const nameCacheTTL = 30 * time.Second

// keywords are the SQL keywords that completion offers.
var keywords = strings.Fields(`select from where group by having order limit offset distinct as on using join left right full inner
	cross union intersect except with recursive values case when then else end and or not in exists between like ilike is null true false
	count sum avg min max cast extract interval explain analyze set show begin commit rollback create table insert into delete update copy`)

var commands = []string{
	`\chart`, `\conninfo`, `\copy`, `\d`, `\df`, `\di`, `\dn`, `\dt`, `\du`, `\dv`, `\format`, `\g`,
	`\i`, `\l`, `\q`, `\timing`, `\watch`, `\x`, `\?`,
}

// complete returns the completions of the word before the cursor.
func (s *shell) complete(ctx context.Context, line string, pos int) (head string, list []string, tail string) {
	pos = len(string([]rune(line)[:pos])) // convert the line editor's rune offset to a byte offset
	start := strings.LastIndexFunc(line[:pos], func(r rune) bool { return strings.ContainsRune(" \t(),;=<>+-*/.", r) }) + 1
	word := strings.ToLower(line[start:pos])
	for _, c := range slices.Concat(commands, s.catalogNames(ctx), keywords) {
		if word != "" && strings.HasPrefix(strings.ToLower(c), word) && !slices.Contains(list, c) {
			list = append(list, c)
		}
	}
	return line[:start], list, line[pos:]
}

// catalogNames returns the cached table and column names. It refreshes them only outside a
// transaction, because a failed query would abort the transaction.
func (s *shell) catalogNames(ctx context.Context) []string {
	if time.Since(s.names.read) < nameCacheTTL || s.conn.TxStatus() != 'I' {
		return s.names.list
	}
	s.names.read = time.Now()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	results, err := s.conn.Exec(ctx, `select distinct name from (
		select relname::text as name from pg_catalog.pg_class where relkind in ('r','v','m')
		union all select column_name::text from information_schema.columns where table_schema not in ('pg_catalog', 'information_schema')) n
		order by 1 limit 5000`).ReadAll()
	if err != nil || len(results) == 0 {
		return s.names.list
	}
	s.names.list = nil
	for _, row := range results[0].Rows {
		s.names.list = append(s.names.list, string(row[0]))
	}
	return s.names.list
}

var _ io.Closer = (*terminal)(nil)
