package plan

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// IsInequality reports whether op is <, <=, > or >=.
func IsInequality(op string) bool { return op == ">=" || op == ">" || op == "<=" || op == "<" }

// IsComparison reports whether op is =, <> or an inequality.
func IsComparison(op string) bool {
	switch op {
	case "=", "<>", "<", "<=", ">", ">=":
		return true
	}
	return false
}

// LikePrefix returns the literal bytes before the first wildcard of a pattern.
func LikePrefix(pattern []byte) []byte {
	var out []byte
	for i := 0; i < len(pattern); i++ {
		switch pattern[i] {
		case '%', '_':
			return out
		case '\\':
			if i++; i == len(pattern) {
				return out
			}
		}
		out = append(out, pattern[i])
	}
	return out
}

// SameOrder reports whether values of two types are stored and ordered alike,
// so that they can be compared without a cast. Types whose operators do not
// follow the stored order (character(n), json) are not comparable at all.
func SameOrder(a, b schema.Type) bool {
	ca, cb := OrderClass(a), OrderClass(b)
	return ca != 0 && ca == cb && a.Kind() == b.Kind() && (a.Kind() != schema.KindInt64 || a.Scale == b.Scale)
}

// OrderClass returns an ID that is the same for all types with the same sort order, such as text
// and varchar. It returns 0 if t cannot be compared by its stored values.
func OrderClass(t schema.Type) schema.TypeID {
	if t.List {
		return 0
	}
	switch t.ID {
	case schema.TypeInt16, schema.TypeInt32:
		return schema.TypeInt32
	case schema.TypeText, schema.TypeVarchar, schema.TypeSymbol, schema.TypeName:
		return schema.TypeText
	case schema.TypeBool, schema.TypeInt64, schema.TypeFloat32, schema.TypeFloat64, schema.TypeNumeric,
		schema.TypeDate, schema.TypeTime, schema.TypeTimestamp, schema.TypeTimestampTZ, schema.TypeInterval,
		schema.TypeBytea, schema.TypeUUID, schema.TypeInternalChar, schema.TypeMoney, schema.TypeMacaddr, schema.TypeMacaddr8:
		return t.ID
	}
	if t.IsOID() {
		return schema.TypeOID
	}
	return 0
}

// NegatedOperators maps comparison and pattern operators to their negations. It is read-only.
var NegatedOperators = map[string]string{
	"=": "<>", "<>": "=", "<": ">=", ">=": "<", ">": "<=", "<=": ">",
	"~~": "!~~", "!~~": "~~", "~~*": "!~~*", "!~~*": "~~*", "~": "!~", "!~": "~", "~*": "!~*", "!~*": "~*",
}

// CommutedOperators maps each comparison to the operator for swapped operands. It is read-only.
var CommutedOperators = map[string]string{"=": "=", "<>": "<>", "<": ">", "<=": ">=", ">": "<", ">=": "<="}

// Hashable reports whether l = r can be a hash join key, that is, whether equality can be decided
// from the stored values without a cast.
func Hashable(l, r schema.Type) bool { return SameOrder(l, r) }

// IsText reports whether t is a string type without modifiers. Such types need no cast between
// them.
func IsText(t schema.Type) bool {
	return t == schema.Text || t == schema.Symbol || t == schema.Varchar
}

// CommutedBounds maps =, <, <=, > and >= to the operator for swapped operands.
var CommutedBounds = map[string]string{"<": ">", "<=": ">=", ">": "<", ">=": "<=", "=": "="}

// DistinctFrom returns l IS DISTINCT FROM r, or its negation if distinct is false. equal is l = r.
func DistinctFrom(l, r, equal Expr, distinct bool) Expr {
	differ := func(b bool) Expr { return &Const{Value: column.BoolValue(b == distinct)} }
	same := equal
	if distinct {
		same = &Not{Arg: equal}
	}
	return &Case{Typ: schema.Bool, Else: same, Whens: []When{
		{
			Cond: &IsNull{Arg: l},
			Then: &Case{
				Typ:   schema.Bool,
				Whens: []When{{Cond: &IsNull{Arg: r}, Then: differ(false)}},
				Else:  differ(true),
			},
		},
		{Cond: &IsNull{Arg: r}, Then: differ(true)},
	}}
}
