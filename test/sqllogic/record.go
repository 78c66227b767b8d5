// Package sqllogic parses and runs sqllogictest files, which hold statements and queries with the
// results that any SQL database should return. It does not depend on Alluvium.
//
// A file is a list of records, separated by empty lines:
//
//	skipif mysql            skip the record for that database; onlyif is the reverse
//	statement ok            or: statement error
//	INSERT INTO t VALUES (1)
//
//	query IT rowsort        a type per column (I, R, T), the sort mode, a label
//	SELECT a, b FROM t
//	----
//	1
//	x
//
// A result lists one value per line, or a hash if it has more values than the hash-threshold
// directive allows. The halt directive ends the file.
package sqllogic

import (
	"bufio"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// Record is a statement or query with its expected result.
type Record struct {
	Line  int // 1-based line number in the file
	SQL   string
	Query bool
	// Fails is true if the statement must return an error.
	Fails bool
	// Types has I, R or T for each column of a query; Sort is nosort, rowsort or valuesort.
	Types, Sort string
	// Want holds the expected values in row order, or a single line such as "30 values hashing to
	// …".
	Want []string
	// HashOver is the hash threshold: a result with more values is compared by its hash. 0 disables
	// hashing.
	HashOver int
}

// Read parses a test file and returns the records that apply to the named database.
func Read(r io.Reader, database string) ([]Record, error) {
	p := parser{lines: bufio.NewScanner(r), database: database}
	p.lines.Buffer(nil, 16<<20)
	var out []Record
	for p.next() {
		rec, err := p.record()
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", p.n, err)
		}
		if p.halted {
			break
		}
		if rec != nil {
			out = append(out, *rec)
		}
	}
	return out, p.lines.Err()
}

type parser struct {
	lines    *bufio.Scanner
	n        int
	line     string
	database string
	hashOver int
	halted   bool
}

func (p *parser) next() bool {
	if !p.lines.Scan() {
		return false
	}
	p.n++
	p.line = strings.TrimRight(p.lines.Text(), " \r")
	return true
}

// record parses the record at the current line. It returns nil for blank lines, comments,
// directives and skipped records.
func (p *parser) record() (*Record, error) {
	skip := false
	for {
		words := strings.Fields(p.line)
		if len(words) == 0 || words[0][0] == '#' {
			return nil, nil
		}
		switch words[0] {
		case "skipif", "onlyif":
			if len(words) < 2 {
				return nil, fmt.Errorf("%s without a database", words[0])
			}
			skip = skip || (words[1] == p.database) == (words[0] == "skipif")
			if !p.next() {
				return nil, nil
			}
			continue
		case "halt":
			p.halted = !skip
			return nil, nil
		case "hash-threshold":
			if len(words) != 2 {
				return nil, fmt.Errorf("hash-threshold without a number")
			}
			n, err := strconv.Atoi(words[1])
			p.hashOver = n
			return nil, err
		case "statement", "query":
			rec, err := p.body(words)
			if skip || err != nil {
				return nil, err
			}
			return rec, nil
		}
		return nil, fmt.Errorf("unknown record %q", words[0])
	}
}

// body reads the SQL of a record and its result.
func (p *parser) body(words []string) (*Record, error) {
	r := &Record{Line: p.n, HashOver: p.hashOver, Sort: "nosort"}
	if words[0] == "statement" {
		if len(words) < 2 || words[1] != "ok" && words[1] != "error" {
			return nil, fmt.Errorf("statement must be followed by ok or error")
		}
		r.Fails = words[1] == "error"
	} else {
		r.Query = true
		if len(words) > 1 {
			r.Types = words[1]
		}
		if len(words) > 2 {
			r.Sort = words[2]
		}
	}
	var sql []string
	for p.next() && p.line != "" && p.line != "----" {
		sql = append(sql, p.line)
	}
	r.SQL = strings.Join(sql, "\n")
	if p.line == "----" {
		for p.next() && p.line != "" {
			r.Want = append(r.Want, p.line)
		}
	}
	return r, nil
}
