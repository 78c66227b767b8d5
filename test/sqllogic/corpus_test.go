//go:build integration

package sqllogic

import (
	"context"
	"flag"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

var (
	corpus = flag.String("corpus", "testdata", "folder with files of sqllogictest")
	every  = flag.Int("every", 1, "run one file of so many")
)

// TestCorpus runs each file of a directory in an empty schema of the database at ALLUVIUM_TEST_DSN.
// A failure is ignored if the record also fails in the PostgreSQL server at ALLUVIUM_REFERENCE_DSN.
func TestCorpus(t *testing.T) {
	db, ref := connect(t, "ALLUVIUM_TEST_DSN"), connect(t, "ALLUVIUM_REFERENCE_DSN")
	if db == nil {
		t.Skip("ALLUVIUM_TEST_DSN is not set")
	}
	var files []string
	err := filepath.WalkDir(*corpus, func(path string, d fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, ".test") {
			files = append(files, path)
		}
		return err
	})
	if err != nil || len(files) == 0 {
		t.Fatal("no files of tests", err)
	}
	total, failed := 0, 0
	for i := 0; i < len(files); i += max(*every, 1) {
		n, bad := runFile(t, db, files[i])
		if ref != nil && len(bad) > 0 {
			_, same := runFile(t, ref, files[i])
			maps.DeleteFunc(bad, func(line int, _ Failure) bool { _, both := same[line]; return both })
		}
		report(t, files[i], bad)
		total, failed = total+n, failed+len(bad)
		t.Logf("%s: %d of %d", files[i], n-len(bad), n)
	}
	t.Logf("%d of %d records, %.3f %%", total-failed, total, 100*float64(total-failed)/float64(max(total, 1)))
	if 1000*failed > total {
		t.Errorf("%d records fail", failed)
	}
}

// connect connects to the DSN in an environment variable. It returns nil if the variable is not
// set.
func connect(t *testing.T, variable string) *wire {
	dsn := os.Getenv(variable)
	if dsn == "" {
		return nil
	}
	conn, err := pgx.Connect(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(context.Background()) })
	return &wire{conn.PgConn()}
}

// runFile returns the number of records in a file, and the failures by line number.
func runFile(t *testing.T, db *wire, file string) (total int, failed map[int]Failure) {
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	records, err := Read(f, "postgresql")
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	if err := db.empty(t.Context()); err != nil {
		t.Fatal(err)
	}
	failed = map[int]Failure{}
	if err := Run(t.Context(), db, records, func(f Failure) { failed[f.Line] = f }); err != nil {
		t.Fatal(err)
	}
	return len(records), failed
}

// report logs a sample of the failures, one per distinct error.
func report(t *testing.T, file string, failed map[int]Failure) {
	told := map[string]bool{}
	for _, line := range slices.Sorted(maps.Keys(failed)) {
		f := failed[line]
		if told[f.Got] || len(told) == 5 {
			continue
		}
		told[f.Got] = true
		t.Logf("%s:%d: %s\n got %.300s\nwant %.300s", file, line, f.SQL, f.Got, strings.Join(f.Want, "\n"))
	}
}

// wire implements DB with the simple query protocol.
type wire struct{ *pgconn.PgConn }

func (w wire) Exec(ctx context.Context, sql string) error {
	_, err := w.PgConn.Exec(ctx, sql).ReadAll()
	return err
}

func (w wire) Query(ctx context.Context, sql string) ([][]*string, error) {
	results, err := w.PgConn.Exec(ctx, sql).ReadAll()
	if err != nil || len(results) == 0 {
		return nil, err
	}
	var out [][]*string
	for _, row := range results[len(results)-1].Rows {
		var cells []*string
		for _, v := range row {
			if v == nil {
				cells = append(cells, nil)
				continue
			}
			s := string(v)
			cells = append(cells, &s)
		}
		out = append(out, cells)
	}
	return out, nil
}

// empty drops the objects that the previous test file left.
func (w wire) empty(ctx context.Context) error {
	for _, kind := range []string{"view", "table"} {
		rows, err := w.Query(ctx, "select "+kind+"name from pg_"+kind+"s where schemaname = 'public'")
		if err != nil {
			return err
		}
		for _, r := range rows {
			if err := w.Exec(ctx, "drop "+kind+` "`+*r[0]+`"`); err != nil {
				return err
			}
		}
	}
	return nil
}
