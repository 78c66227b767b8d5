package testengine

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt/bulk"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/segment"
)

// lastFixtureID is an upper bound for the IDs of the tables that New creates.
const lastFixtureID = 100

// RunScript runs one statement per line in an administrator's session on a new cluster. The
// controller and the write path are fakes: tables can be created, altered and written, but there
// are no streams, past commits or concurrent sessions. Blank lines and "--" comments are skipped.
//
// A line can end with "=> outcome": the rows (cells separated by |, rows by a space), the command
// tag or the SQLSTATE. Any other line must succeed. COPY FROM STDIN is followed by "<< input", with
// semicolons for newlines.
func RunScript(t *testing.T, script string) {
	t.Helper()
	RunScriptWith(t, session.Config{}, script)
}

// NewWritable returns an engine over a new cluster with the fakes that RunScript describes. It takes
// optional services, such as Files, from cfg.
func NewWritable(t *testing.T, cfg session.Config) *session.Engine {
	t.Helper()
	return session.New(withFakes(t, cfg))
}

func withFakes(t *testing.T, cfg session.Config) session.Config {
	t.Helper()
	c := &ddlCluster{Cluster: New(t), decoded: map[*pb.Table]*schema.Table{}, lastID: lastFixtureID}
	store := &rowStore{cluster: c, staged: map[string][]segment.Segment{}, rows: map[uint32][]segment.Segment{}}
	cfg.Catalog, cfg.DDLApplier = catalog.New(&overlay{ddlCluster: c}), c
	cfg.NewRunner, cfg.Writer, cfg.Logger = store.newRunner, store, slog.New(slog.DiscardHandler)
	return cfg
}

// RunScriptWith is like RunScript, but takes optional services from cfg.
func RunScriptWith(t *testing.T, cfg session.Config, script string) {
	t.Helper()
	s, err := NewWritable(t, cfg).Open(session.Options{User: "admin", Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for line := range strings.Lines(strings.TrimSpace(script)) {
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "--") {
			continue
		}
		text, want, checked := strings.Cut(line, "=>")
		text, input, _ := strings.Cut(strings.TrimSpace(text), " << ")
		got, err := runLine(t.Context(), s, text, strings.ReplaceAll(input, ";", "\n"))
		if err != nil {
			s.Fail()
			got = sqlerr.Code(err)
		}
		if want = strings.TrimSpace(want); checked && got != want || !checked && err != nil {
			t.Errorf("%s: got %q (error: %v), want %q", text, got, err, want)
		}
	}
}

func runLine(ctx context.Context, s *session.Session, text, input string) (string, error) {
	parsed, err := s.Parse(text)
	if err != nil {
		return "", err
	}
	p, err := s.Prepare(ctx, &parsed[0], nil)
	if err != nil {
		return "", err
	}
	r, err := s.Execute(ctx, p, nil, session.ExecuteOptions{})
	if err != nil {
		return "", err
	}
	defer r.Close()
	if in := r.CopyIn(); in != nil {
		defer in.Close()
		if err = in.Write([]byte(input)); err == nil {
			err = in.Finish()
		}
	}
	if r.Columns() == nil {
		return r.Tag(0), err
	}
	var words []string
	for {
		b, err := r.Next()
		if b == nil {
			return strings.Join(words, " "), err
		}
		for i := range b.N {
			cells := make([]string, len(b.Cols))
			for c, v := range b.Cols {
				cells[c] = string(textio.FormatText(nil, r.FnContext(), v, i))
			}
			row := strings.Join(cells, "|")
			if opt := r.Copy(); opt != nil {
				row = string(bulk.NewCopyWriter(opt, r.FnContext(), r.Columns()).AppendRow(nil, b, i))
			}
			words = append(words, strings.Fields(row)...)
		}
	}
}
