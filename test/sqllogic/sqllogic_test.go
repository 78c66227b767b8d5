package sqllogic

import (
	"context"
	"errors"
	"strings"
	"testing"
)

// fakeDB returns canned results, looked up by SQL text.
type fakeDB map[string][][]string

func (f fakeDB) Exec(_ context.Context, sql string) error {
	if strings.HasPrefix(sql, "bad") {
		return errors.New("refused")
	}
	return nil
}

func (f fakeDB) Query(_ context.Context, sql string) ([][]*string, error) {
	rows, ok := f[sql]
	if !ok {
		return nil, errors.New("unknown query")
	}
	out := make([][]*string, len(rows))
	for i, row := range rows {
		for _, v := range row {
			if v == "\x00" {
				out[i] = append(out[i], nil)
				continue
			}
			out[i] = append(out[i], &v)
		}
	}
	return out, nil
}

const script = `# a comment
hash-threshold 8

statement ok
create

statement error
bad

statement ok
bad too

skipif postgresql
statement ok
bad for others

onlyif postgresql
query IRT rowsort label-1
a query
on two lines
----
1
2.500
(empty)
10
NULL
x@y

query I valuesort
numbers
----
1
10
2

query I nosort
many
----
9 values hashing to 22e400a2ddbb013acf2a5852d6ab69fc

query I nosort
wrong
----
7

halt

statement ok
bad after the end
`

func TestRun(t *testing.T) {
	db := fakeDB{
		"a query\non two lines": {{"10", "\x00", "x\ny"}, {"1", "2.5", ""}},
		"numbers":               {{"2"}, {"1"}, {"10.0"}},
		"many":                  {{"1"}, {"2"}, {"3"}, {"4"}, {"5"}, {"6"}, {"7"}, {"8"}, {"9"}},
		"wrong":                 {{"8"}},
	}
	records, err := Read(strings.NewReader(script), "postgresql")
	if err != nil {
		t.Fatal(err)
	}
	if len(records) != 7 {
		t.Fatalf("%d records", len(records))
	}
	var failed []string
	if err := Run(context.Background(), db, records, func(f Failure) { failed = append(failed, f.SQL+": "+f.Got) }); err != nil {
		t.Fatal(err)
	}
	want := []string{"bad too: error: refused", "wrong: 8"}
	if strings.Join(failed, "\n") != strings.Join(want, "\n") {
		t.Errorf("failures\n%s\nwant\n%s", strings.Join(failed, "\n"), strings.Join(want, "\n"))
	}
}

func TestReadRejectsMalformedFiles(t *testing.T) {
	for _, text := range []string{"nonsense\n", "statement maybe\nx\n", "skipif\n", "hash-threshold x\n"} {
		if _, err := Read(strings.NewReader(text), "postgresql"); err == nil {
			t.Errorf("%q is read", text)
		}
	}
}
