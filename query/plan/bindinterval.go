package plan

import (
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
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

// intervalQualifier holds the fields and the precision of an interval type. The zero value stands
// for any other type, and for a plain interval.
type intervalQualifier struct {
	fields    int32
	precision int32
}

func intervalQualifierOf(tn *pg.TypeName) intervalQualifier {
	parts := nameParts(tn.Names)
	if len(tn.Typmods) == 0 || len(parts) == 0 || parts[len(parts)-1] != "interval" {
		return intervalQualifier{}
	}
	q := intervalQualifier{fields: tn.Typmods[0].GetAConst().GetIval().GetIval(), precision: microsecondDigits}
	if len(tn.Typmods) > 1 {
		q.precision = tn.Typmods[1].GetAConst().GetIval().GetIval()
	}
	return q
}

// lastField returns the least significant field.
func (q intervalQualifier) lastField() string {
	switch {
	case q.fields&intervalSecond != 0:
		return "second"
	case q.fields&intervalMinute != 0:
		return "minute"
	case q.fields&intervalHour != 0:
		return "hour"
	case q.fields&intervalDay != 0:
		return "day"
	case q.fields&intervalMonth != 0:
		return "month"
	}
	return "year"
}

// changesValues reports whether a cast to the type truncates or rounds.
func (q intervalQualifier) changesValues() bool {
	return q.fields != 0 && (q.lastField() != "second" || q.precision < microsecondDigits)
}

// withUnits adds the units that the qualifier implies to the text of a literal. For example,
// '1 2' DAY TO HOUR becomes '1 day 2 hour'.
func (q intervalQualifier) withUnits(text string) string {
	words := strings.Fields(text)
	isNumber := func(i int) bool {
		if i < 0 {
			return false
		}
		_, err := strconv.ParseFloat(words[i], 64)
		return err == nil
	}
	if last := len(words) - 1; isNumber(last) {
		words[last] += " " + q.lastField()
		if q.lastField() == "hour" && isNumber(last-1) {
			words[last-1] += " day"
		}
	}
	for i, w := range words {
		if q.fields == intervalMinute|intervalSecond && strings.Count(w, ":") == 1 {
			unsigned := strings.TrimLeft(w, "+-")
			words[i] = w[:len(w)-len(unsigned)] + "0:" + unsigned
		}
	}
	return strings.Join(words, " ")
}

// qualifiedInterval binds a cast to an interval type with fields or a precision.
func (x *exprBinder) qualifiedInterval(c *pg.TypeCast, q intervalQualifier) (Expr, error) {
	plain := &pg.TypeCast{Arg: c.Arg, TypeName: proto.Clone(c.TypeName).(*pg.TypeName), Location: c.Location}
	plain.TypeName.Typmods = nil
	if s := c.Arg.GetAConst().GetSval(); s != nil {
		plain.Arg = textNode(q.withUnits(s.Sval), c.Arg.GetAConst().Location)
	}
	e, err := x.typeCast(plain)
	if err != nil || !q.changesValues() {
		return e, err
	}
	_, literal := e.(*Const)
	args := []Expr{e, &Const{Value: column.TextValue(q.lastField())}, &Const{Value: column.IntValue(schema.Int32, int64(q.precision))}}
	if e, err = x.call("interval_to_field", args, int(c.Location)); err == nil && literal {
		e = foldOne(x.ctx, e, false)
	}
	return e, err
}
