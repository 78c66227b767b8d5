package typecheck

import (
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/query/plan/sqltree"
)

// The bits by which the grammar encodes the fields of INTERVAL DAY TO SECOND and similar types.
const (
	intervalMonth  = 1 << 1
	intervalDay    = 1 << 3
	intervalHour   = 1 << 10
	intervalMinute = 1 << 11
	intervalSecond = 1 << 12
)

// microsecondDigits is the precision of an interval type that declares none.
const microsecondDigits = 6

// IntervalQualifier holds the fields and the precision of an interval type. The zero value stands
// for any other type, and for a plain interval.
type IntervalQualifier struct {
	Fields    int32
	Precision int32
}

// IntervalQualifierOf returns the fields and precision of an interval type name.
func IntervalQualifierOf(tn *pg.TypeName) IntervalQualifier {
	parts := sqltree.NameParts(tn.Names)
	if len(tn.Typmods) == 0 || len(parts) == 0 || parts[len(parts)-1] != "interval" {
		return IntervalQualifier{}
	}
	q := IntervalQualifier{Fields: tn.Typmods[0].GetAConst().GetIval().GetIval(), Precision: microsecondDigits}
	if len(tn.Typmods) > 1 {
		q.Precision = tn.Typmods[1].GetAConst().GetIval().GetIval()
	}
	return q
}

// LastField returns the least significant field.
func (q IntervalQualifier) LastField() string {
	switch {
	case q.Fields&intervalSecond != 0:
		return "second"
	case q.Fields&intervalMinute != 0:
		return "minute"
	case q.Fields&intervalHour != 0:
		return "hour"
	case q.Fields&intervalDay != 0:
		return "day"
	case q.Fields&intervalMonth != 0:
		return "month"
	}
	return "year"
}

// ChangesValues reports whether a cast to the type truncates or rounds.
func (q IntervalQualifier) ChangesValues() bool {
	return q.Fields != 0 && (q.LastField() != "second" || q.Precision < microsecondDigits)
}

// WithUnits adds the units that the qualifier implies to the text of a literal. For example,
// '1 2' DAY TO HOUR becomes '1 day 2 hour'.
func (q IntervalQualifier) WithUnits(text string) string {
	const maxWords = 1000 // more than a valid literal has
	var words []string
	for w := range strings.FieldsSeq(text) {
		if words = append(words, w); len(words) > maxWords {
			return text
		}
	}
	isNumber := func(i int) bool {
		if i < 0 {
			return false
		}
		_, err := strconv.ParseFloat(words[i], 64)
		return err == nil
	}
	if last := len(words) - 1; isNumber(last) {
		words[last] += " " + q.LastField()
		if q.LastField() == "hour" && isNumber(last-1) {
			words[last-1] += " day"
		}
	}
	for i, w := range words {
		if q.Fields == intervalMinute|intervalSecond && strings.Count(w, ":") == 1 {
			unsigned := strings.TrimLeft(w, "+-")
			words[i] = w[:len(w)-len(unsigned)] + "0:" + unsigned
		}
	}
	return strings.Join(words, " ")
}
