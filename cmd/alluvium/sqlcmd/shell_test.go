package sqlcmd

import (
	"bytes"
	"strings"
	"testing"
)

// parseRows builds a result from lines of |-separated fields, the first being the header. ~ is
// NULL.
func parseRows(lines ...string) *rows {
	r := &rows{names: strings.Split(lines[0], "|")}
	for _, n := range r.names {
		r.numeric = append(r.numeric, strings.HasPrefix(n, "n"))
	}
	for _, l := range lines[1:] {
		var row []*string
		for _, v := range strings.Split(l, "|") {
			if v == "~" {
				row = append(row, nil)
			} else {
				row = append(row, &v)
			}
		}
		r.cells = append(r.cells, row)
	}
	return r
}

func TestTable(t *testing.T) {
	f := func(print func(*rows, *strings.Builder), r *rows, want string) {
		t.Helper()
		var b strings.Builder
		if print(r, &b); b.String() != want {
			t.Errorf("got\n%swant\n%s", b.String(), want)
		}
	}
	f((*rows).table, parseRows("word|number", "日本|5", "two\nlines|~"), ""+
		" word  | number \n"+
		"-------+--------\n"+
		" 日本  |      5\n"+
		" two  +|\n"+
		" lines |\n"+
		"(2 rows)\n\n")
	f((*rows).expanded, parseRows("a|bb", "1|~"), "-[ RECORD 1 ]\na  | 1\nbb | \n\n")
}

func TestStreamedFormats(t *testing.T) {
	f := func(format, want string) {
		t.Helper()
		var out bytes.Buffer
		r := parseRows("word|n")
		add, end := (&shell{out: &out, Format: format}).rowWriter(r)
		for _, row := range parseRows("word|n", `a,"b"|5`, "~|~").cells {
			if err := add(row); err != nil {
				t.Fatal(err)
			}
		}
		if err := end(); err != nil || out.String() != want {
			t.Errorf("%s: %v\n%s", format, err, out.String())
		}
	}
	f("csv", "word,n\n\"a,\"\"b\"\"\",5\n,\n")
	f("json", `{"word":"a,\"b\"","n":5}`+"\n"+`{"word":null,"n":null}`+"\n")
}

func TestCharts(t *testing.T) {
	var b strings.Builder
	if !parseRows("word|n", "half|5", "whole|10").chart(&b, "auto", 40) {
		t.Fatal("nothing was drawn")
	}
	lines := strings.Split(b.String(), "\n")
	if half, whole := strings.Count(lines[1], "█"), strings.Count(lines[2], "█"); whole != 2*half || half == 0 || !strings.HasSuffix(lines[2], " 10") {
		t.Errorf("\n%s", b.String())
	}
	many := []string{"at|n"}
	for range 500 {
		many = append(many, "x|3", "y|6")
	}
	b.Reset()
	if !parseRows(many...).chart(&b, "auto", 60) || strings.Count(b.String(), "\n") != chartHeight+3 {
		t.Errorf("\n%s", b.String())
	}
	if parseRows("word", "x").chart(&b, "auto", 40) {
		t.Error("a chart was drawn without a numeric column")
	}
}

func TestCopyStatements(t *testing.T) {
	for text, want := range map[string]copyDirection{
		"copy t from stdin": copyIn, "-- rows\nCOPY t (a) FROM STDIN WITH (FORMAT csv);": copyIn, "copy (select 'stdin') to stdout": copyOut,
		"select 'copy t from stdin'": copyNone, "copy t to 's3://b/std'": copyNone, "copy std": copyNone,
	} {
		if got := copyDirectionOf(text); got != want {
			t.Errorf("%q: %d, want %d", text, got, want)
		}
	}
	for arg, want := range map[string][2]string{
		"t from 'a b.csv' csv header":           {"COPY t from STDIN  csv header", "a b.csv"},
		`t("to", b) from /tmp/x`:                {`COPY t("to", b) from STDIN `, "/tmp/x"},
		"(select 1 from t where a = 'to') to o": {"COPY (select 1 from t where a = 'to') to STDOUT ", "o"},
	} {
		if text, path, ok := parseCopyCommand(arg); !ok || text != want[0] || path != want[1] {
			t.Errorf("%q: %q of %q, %v", arg, text, path, ok)
		}
	}
	if _, _, ok := parseCopyCommand("t from"); ok {
		t.Error("a missing file was accepted")
	}
}

func TestCommandsBeginOutsideOfLiterals(t *testing.T) {
	f := func(text, line string, want int) {
		t.Helper()
		if got := commandAt(text, line); got != want {
			t.Errorf("%q after %q: %d, want %d", line, text, got, want)
		}
	}
	f("", `\d events`, 0)
	f("", `select 1 \g`, 9)
	f("", `select '\d'`, -1)
	f("select 'a\n", `\d'`, -1)
	f("", `select '\d' \watch 1`, 12)
}

func TestBareWords(t *testing.T) {
	f := func(line string, within, done bool, wantErr error, out, errOut string) {
		t.Helper()
		var o, e bytes.Buffer
		got, err := (&shell{out: &o, err: &e}).handleBareWord(line, within)
		if got != done || err != wantErr || !strings.Contains(o.String(), out) || !strings.Contains(e.String(), errOut) ||
			out == "" && o.Len() > 0 || errOut == "" && e.Len() > 0 {
			t.Errorf("%q: %v, %v\n%s%s", line, got, err, &o, &e)
		}
	}
	f("help", false, true, nil, `\watch`, "")
	f(" exit; ", false, true, errQuit, "", "")
	f("quit", false, true, errQuit, "", "")
	f("help", true, false, nil, "", "semicolon")
	f("exit", true, false, nil, "", "semicolon")
	f("select help", false, false, nil, "", "")
}
