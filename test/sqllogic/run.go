package sqllogic

import (
	"context"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// DB is a connection to the database under test.
type DB interface {
	// Exec runs a statement.
	Exec(ctx context.Context, sql string) error
	// Query returns the values of a query in text form; nil is NULL.
	Query(ctx context.Context, sql string) ([][]*string, error)
}

// Failure is a record with an unexpected result.
type Failure struct {
	Record
	Got string
}

// Run runs records one after the other and calls report for each that fails. It returns
// an error only when ctx ends.
func Run(ctx context.Context, db DB, records []Record, report func(Failure)) error {
	for i := range records {
		if err := ctx.Err(); err != nil {
			return err
		}
		if got, ok := check(ctx, db, &records[i]); !ok {
			report(Failure{records[i], got})
		}
	}
	return nil
}

func check(ctx context.Context, db DB, r *Record) (got string, ok bool) {
	if !r.Query {
		err := db.Exec(ctx, r.SQL)
		if err != nil {
			return "error: " + err.Error(), r.Fails
		}
		return "no error", !r.Fails
	}
	rows, err := db.Query(ctx, r.SQL)
	if err != nil {
		return "error: " + err.Error(), false
	}
	values := r.values(rows)
	if hashed := len(r.Want) == 1 && strings.Contains(r.Want[0], " values hashing to "); hashed || r.HashOver > 0 && len(values) > r.HashOver {
		values = []string{hash(values)}
	}
	return strings.Join(values, "\n"), slices.Equal(values, r.Want) || strings.Join(values, " ") == strings.Join(r.Want, " ")
}

func hash(values []string) string {
	h := md5.New()
	for _, v := range values {
		h.Write([]byte(v + "\n"))
	}
	return fmt.Sprintf("%d values hashing to %s", len(values), hex.EncodeToString(h.Sum(nil)))
}

// values formats and sorts rows as the record specifies.
func (r *Record) values(rows [][]*string) []string {
	out := make([][]string, len(rows))
	for i, row := range rows {
		for k, v := range row {
			kind := byte('T')
			if k < len(r.Types) {
				kind = r.Types[k]
			}
			out[i] = append(out[i], formatValue(v, kind))
		}
	}
	if r.Sort == "rowsort" {
		slices.SortFunc(out, slices.Compare)
	}
	flat := slices.Concat(out...)
	if r.Sort == "valuesort" {
		slices.Sort(flat)
	}
	return flat
}

// formatValue formats v as an integer (I), with three decimal places (R), or as printable ASCII
// (T).
func formatValue(v *string, kind byte) string {
	switch {
	case v == nil:
		return "NULL"
	case kind == 'I':
		if _, err := strconv.ParseInt(*v, 10, 64); err == nil {
			return *v
		}
		f, err := strconv.ParseFloat(*v, 64)
		switch {
		case err == nil:
			return unsigned(strconv.FormatFloat(math.Trunc(f), 'f', 0, 64))
		case *v == "t":
			return "1"
		}
		return "0"
	case kind == 'R':
		f, err := strconv.ParseFloat(*v, 64)
		if err != nil {
			return *v
		}
		return unsigned(strconv.FormatFloat(f, 'f', 3, 64))
	case *v == "":
		return "(empty)"
	}
	return strings.Map(func(c rune) rune {
		if c < ' ' || c > '~' {
			return '@'
		}
		return c
	}, *v)
}

// unsigned removes the sign of a negative zero.
func unsigned(number string) string {
	if strings.Trim(number, "-0.") == "" {
		return strings.TrimPrefix(number, "-")
	}
	return number
}
