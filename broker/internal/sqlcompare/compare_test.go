package sqlcompare

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"flag"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

var (
	dsn    = flag.String("postgres", "", "a live PostgreSQL to compare with: host=… port=… user=… dbname=…")
	file   = flag.String("file", "", "statements to compare instead of random ones, one a line")
	count  = flag.Int("count-of", 2000, "random statements to compare with -postgres")
	seed   = flag.Uint64("seed", 0, "seed of the first random statement")
	only   = flag.String("only", "", "windows or joins: random statements of that kind only")
	record = flag.Bool("record", false, "write the answers of -postgres into testdata")
)

// TestRecorded compares the statements in testdata with results recorded from PostgreSQL 15.
func TestRecorded(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt*")
	if err != nil || len(files) == 0 {
		t.Fatal("no records", err)
	}
	for _, name := range files {
		t.Run(filepath.Base(name), func(t *testing.T) {
			list := readFile(t, name)
			if *record {
				rerecord(t, name, list)
			}
			ours := openLocal(t)
			step := 1
			if strings.HasSuffix(name, ".gz") {
				// These files hold thousands of independent generated statements, so a quick run
				// checks only a sample.
				step = testutil.Scale(13, 1)
			}
			for i := 0; i < len(list); i += step {
				if list[i].IsComment() {
					continue
				}
				compareRecord(t, ours, &list[i])
				if strings.HasSuffix(name, ".gz") && strings.HasPrefix(list[i].SQL, "SET") {
					ours.query("RESET datestyle")
				}
			}
		})
	}
}

// readFile reads a file of statements with their recorded PostgreSQL results. It decompresses .gz
// files.
func readFile(t *testing.T, name string) []Record {
	t.Helper()
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	in := io.Reader(f)
	if strings.HasSuffix(name, ".gz") {
		if in, err = gzip.NewReader(f); err != nil {
			t.Fatal(err)
		}
	}
	list, err := ReadRecords(in)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// statements maps the base names of record files to their generators.
var statements = map[string]func(seed uint64) string{
	"random": Statement, "windows": WindowStatement, "joins": JoinStatement, "calls": FunctionStatement,
}

// The number of random statements to record, and the maximum length of a recorded result.
const (
	recorded       = 1500
	recordedLength = 900
)

func compareRecord(t *testing.T, ours engine, r *Record) {
	t.Helper()
	got := normalize(r.SQL, ours.query(r.SQL))
	// The recorded statements call every PostgreSQL function, including some that Alluvium lacks.
	// If the call failed in PostgreSQL too, accept Alluvium's "not supported" error (0A000) in
	// place of the recorded error.
	missing := got.Error == "0A000" && strings.HasPrefix(got.Text, "the function ") && r.Result.Error != ""
	if !missing && !Same(got, &r.Result) {
		t.Error(Difference(r.SQL, got, &r.Result))
	}
}

// rerecord regenerates a record file from PostgreSQL.
func rerecord(t *testing.T, name string, list []Record) {
	t.Helper()
	theirs := openPostgres(t, *dsn)
	var b strings.Builder
	kind, _, _ := strings.Cut(filepath.Base(name), ".")
	if statement := statements[kind]; statement != nil {
		list = nil
		for n := range uint64(recorded) {
			list = append(list, Record{SQL: statement(n)})
		}
	}
	for i := range list {
		r := &list[i]
		if r.IsComment() {
			b.WriteString(r.SQL + "\n")
			continue
		}
		r.Result = *normalize(r.SQL, theirs.query(r.SQL))
		if strings.HasPrefix(r.SQL, "SET") && strings.HasSuffix(name, ".gz") {
			theirs.query("RESET datestyle")
		}
		if strings.HasSuffix(name, ".gz") && (r.Result.Error != "" || len(r.Result.String()) > recordedLength) {
			continue
		}
		if err := WriteRecord(&b, r); err != nil {
			t.Fatal(err)
		}
	}
	data := []byte(b.String())
	if strings.HasSuffix(name, ".gz") {
		var z bytes.Buffer
		w, _ := gzip.NewWriterLevel(&z, gzip.BestCompression) // fails only for an invalid level
		w.Write(data)
		w.Close()
		data = z.Bytes()
	}
	if err := os.WriteFile(name, data, 0o644); err != nil {
		t.Fatal(err)
	}
}

// normalize prepares a result for comparison, and sorts it unless the statement has ORDER BY.
func normalize(sql string, res *Result) *Result {
	for _, word := range []string{"DISTINCT", "GROUP BY", "UNION", "INTERSECT", "EXCEPT"} {
		res.Merged = res.Merged || strings.Contains(sql, word)
	}
	for _, row := range res.Rows {
		for i := range row {
			if res.Merged && row[i] == "-0" {
				row[i] = "0"
			}
		}
	}
	if !ordered(sql) {
		res.Sort()
	}
	return res
}

// ordered reports whether a statement has a top-level ORDER BY, as opposed to one inside
// parentheses.
func ordered(sql string) bool { return orderByOffset(sql) >= 0 }

// orderByOffset returns the offset of a statement's top-level ORDER BY, or -1.
func orderByOffset(sql string) int {
	depth := 0
	for i := range len(sql) {
		switch {
		case sql[i] == '(':
			depth++
		case sql[i] == ')':
			depth--
		case depth == 0 && strings.HasPrefix(sql[i:], "ORDER BY"):
			return i
		}
	}
	return -1
}

// TestFile runs the statements in a file on both Alluvium and PostgreSQL, and compares the results.
func TestFile(t *testing.T) {
	if *file == "" || *dsn == "" {
		t.Skip("needs -file and -postgres to compare custom statements with a live server")
	}
	text, err := os.ReadFile(*file)
	if err != nil {
		t.Fatal(err)
	}
	ours, theirs := openLocal(t), openPostgres(t, *dsn)
	for line := range strings.Lines(string(text)) {
		sql := strings.TrimSuffix(strings.TrimSpace(line), ";")
		if sql == "" || strings.HasPrefix(sql, "--") {
			continue
		}
		got, want := normalize(sql, ours.query(sql)), normalize(sql, theirs.query(sql))
		if !Same(got, want) {
			t.Error(Difference(sql, got, want))
		}
	}
}

// TestRandom compares random statements with a live PostgreSQL and minimizes each difference.
// Reproduce one with -seed N -count-of 1.
func TestRandom(t *testing.T) {
	if *dsn == "" {
		t.Skip("needs -postgres, which scripts/compat/compare-postgres.sh sets in make nightly")
	}
	c := comparer{ours: openLocal(t), theirs: openPostgres(t, *dsn)}
	found, statement := 0, statements[cmp.Or(*only, "random")]
	if statement == nil {
		t.Fatalf("no statements are of the kind %q", *only)
	}
	defer func() { t.Logf("%d statements, of which PostgreSQL rejected %d", *count, c.rejected) }()
	for n := *seed; n < *seed+uint64(*count) && found < 60; n++ {
		sql := statement(n)
		first, ok := c.differs(sql)
		if !ok {
			continue
		}
		found++
		short := Reduce(sql, func(s string) bool {
			code, ok := c.differs(s)
			return ok && code == first
		})
		got, want := c.query(short)
		// The reduced statement may differ for another reason, such as a LIMIT that has lost its ORDER BY.
		t.Errorf("seed %d: %s\n-- reduced from: %s", n, Difference(short, got, want), sql)
	}
}

// TestFunctionCalls compares random function calls with a live PostgreSQL and minimizes each
// difference. Unlike in TestRandom, a call that PostgreSQL rejects must fail here too.
func TestFunctionCalls(t *testing.T) {
	if *dsn == "" {
		t.Skip("needs -postgres, which scripts/compat/compare-postgres.sh sets in make nightly")
	}
	c := comparer{ours: openLocal(t), theirs: openPostgres(t, *dsn)}
	reported := map[string]bool{}
	for n := *seed; n < *seed+uint64(*count) && len(reported) < 200; n++ {
		call := functionCall(n)
		differs := func() bool {
			got, want := c.query(call.String())
			return !Same(got, want) && !acceptedDifference(call.String(), got, want)
		}
		if !differs() {
			continue
		}
		if call.Shrink(differs); !reported[call.String()] {
			reported[call.String()] = true
			got, want := c.query(call.String())
			t.Errorf("seed %d: %s", n, Difference(call.String(), got, want))
		}
	}
}

var lastBeforeFilter = regexp.MustCompile(`, [^]]*last.* \? \(.*\[`)

// acceptedDifference reports whether a function call may have different outcomes in the two systems.
func acceptedDifference(sql string, got, want *Result) bool {
	switch {
	case got.Error != "" && want.Error != "":
		return !strings.HasPrefix(got.Error, "XX")
	case got.Error != "":
		return got.Error == "0A000" && strings.Contains(got.Text, "multidimensional")
	case want.Error != "":
		// If one operand is a constant NULL, here from a missing member, Alluvium skips the other one.
		return strings.Contains(sql, " #> ") || strings.Contains(sql, ")['") ||
			// After a subscript has failed in a filter, PostgreSQL takes "last" from the wrong array.
			want.Error == "22033" && lastBeforeFilter.MatchString(sql)
	}
	// In a path into a json value, PostgreSQL resolves a negative subscript against the first array at that
	// depth, even if it is not on the path. The same calls are also compared for jsonb.
	return strings.HasPrefix(sql, "SELECT json '") && strings.Contains(sql, "#>> '{a,-1}'")
}

// comparer runs statements on both engines.
type comparer struct {
	ours, theirs engine
	rejected     int
}

func (c *comparer) query(sql string) (got, want *Result) {
	got, want = normalize(sql, c.ours.query(sql)), normalize(sql, c.theirs.query(sql))
	if strings.Contains(sql, "SET") {
		c.ours.query("RESET datestyle")
		c.theirs.query("RESET datestyle")
	}
	return got, want
}

// differs reports whether a statement succeeds on PostgreSQL but fails or returns different rows on
// Alluvium. It also returns Alluvium's SQLSTATE.
func (c *comparer) differs(sql string) (code string, ok bool) {
	got, want := c.query(sql)
	if want.Error != "" {
		c.rejected++
	}
	return got.Error, want.Error == "" && !Same(got, want) && !c.onlyTiesDiffer(sql, got, want)
}

var decimalNumber = regexp.MustCompile(`\d+\.\d+`)

// onlyTiesDiffer reports whether two results differ only in the order of equal numerics with different scales, such
// as 0 and 0.00. SQL does not specify that order. The scales themselves must still agree.
func (c *comparer) onlyTiesDiffer(sql string, got, want *Result) bool {
	withoutScales := func(res *Result) string {
		return decimalNumber.ReplaceAllStringFunc(res.String(), func(n string) string {
			return strings.TrimSuffix(strings.TrimRight(n, "0"), ".")
		})
	}
	if !strings.Contains(sql, "ORDER BY") || withoutScales(got) != withoutScales(want) {
		return false
	}
	if at := orderByOffset(sql); at >= 0 { // a LIMIT can select different rows among the ties
		got, want = c.query(sql[:at])
	}
	numbers := func(res *Result) []string {
		return slices.Sorted(slices.Values(decimalNumber.FindAllString(res.String(), -1)))
	}
	return got.Error == "" && want.Error == "" && slices.Equal(numbers(got), numbers(want))
}
