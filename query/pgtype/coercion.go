package pgtype

import "github.com/alluviumdb/alluvium/internal/schema"

// Category groups types as PostgreSQL's typcategory does.
type Category byte

// The type categories.
const (
	catNone        Category = 0
	catBool        Category = 'B'
	catNumeric     Category = 'N'
	CategoryString Category = 'S'
	catDateTime    Category = 'D'
	catInterval    Category = 'T'
	catUser        Category = 'U'
	catArray       Category = 'A'
	catPseudo      Category = 'P'
	catUnknown     Category = 'X'
	catInternal    Category = 'Z'
	catNetwork     Category = 'I'
	catBits        Category = 'V'
)

// CategoryOf returns the category of t.
func CategoryOf(t schema.Type) Category {
	if t.Kind() == schema.KindList {
		return catArray
	}
	switch t.ID {
	case schema.TypeUnknown:
		return catUnknown
	case schema.TypeBool:
		return catBool
	case schema.TypeInt16, schema.TypeInt32, schema.TypeInt64, schema.TypeFloat32, schema.TypeFloat64,
		schema.TypeNumeric, schema.TypeMoney:
		return catNumeric
	case schema.TypeText, schema.TypeVarchar, schema.TypeChar, schema.TypeSymbol, schema.TypeName:
		return CategoryString
	case schema.TypeInternalChar, schema.TypePGNodeTree:
		return catInternal
	case schema.TypeInet, schema.TypeCIDR:
		return catNetwork
	case schema.TypeBit, schema.TypeVarbit:
		return catBits
	case schema.TypeDate, schema.TypeTime, schema.TypeTimeTZ, schema.TypeTimestamp, schema.TypeTimestampTZ:
		return catDateTime
	case schema.TypeInterval:
		return catInterval
	case schema.TypeVoid, schema.TypeRecord, schema.TypeCString:
		return catPseudo
	case schema.TypeInvalid:
		return catNone
	}
	if t.IsOID() {
		return catNumeric
	}
	return catUser
}

// Preferred reports whether a type is the preferred one of its category.
func Preferred(t schema.Type) bool {
	if t.List {
		return false
	}
	switch t.ID {
	case schema.TypeBool, schema.TypeFloat64, schema.TypeOID, schema.TypeText,
		schema.TypeTimestampTZ, schema.TypeInterval, schema.TypeInet, schema.TypeVarbit:
		return true
	}
	return false
}

// Unmodified removes type modifiers and maps SYMBOL to text. Overload resolution compares types in this
// form.
func Unmodified(t schema.Type) schema.Type {
	if t.ID == schema.TypeInvalid {
		return t
	}
	p := schema.Type{ID: t.ID, List: t.List, More: t.More}
	if p.ID == schema.TypeSymbol {
		p.ID = schema.TypeText
	}
	return p
}

// castContext is the context in which a cast is allowed, like pg_cast.castcontext.
type castContext uint8

const (
	castNone     castContext = iota
	castExplicit             // only with an explicit CAST
	castAssign               // with CAST, or on assignment to a column
	castImplicit             // in any expression, without CAST
)

// NumericRank orders the numeric types by PostgreSQL's implicit casts. It returns 0 for other types.
func NumericRank(t schema.Type) int {
	switch t.ID {
	case schema.TypeInt16:
		return 1
	case schema.TypeInt32:
		return 2
	case schema.TypeInt64:
		return 3
	case schema.TypeNumeric:
		return 4
	case schema.TypeFloat32:
		return 5
	case schema.TypeFloat64:
		return 6
	}
	return 0
}

// IsOIDLike reports whether id is oid or a reg type such as regclass.
func IsOIDLike(id schema.TypeID) bool { return schema.Type{ID: id}.IsOID() }

// IsStringType reports whether id belongs to the string category.
func IsStringType(id schema.TypeID) bool {
	switch id {
	case schema.TypeText, schema.TypeVarchar, schema.TypeChar, schema.TypeSymbol, schema.TypeName:
		return true
	}
	return false
}

// contextOf returns the context of the cast between two types, ignoring modifiers.
func contextOf(from, to schema.Type) castContext {
	if a, ok := to.Array(); ok {
		if to = a; from.List {
			// Ignore the number of dimensions here. It is checked when the value is cast.
			from.More = a.More
		}
	}
	from, _ = from.Array()
	from, to = Unmodified(from), Unmodified(to)
	switch {
	case from == to || from.ID == schema.TypeUnknown:
		return castImplicit
	case from.Kind() == schema.KindList && to.Kind() == schema.KindList:
		return contextOfLists(from, to)
	case from.List || to.List:
		return listTextContext(from, to)
	case NumericRank(from) > 0 && NumericRank(to) > 0:
		if NumericRank(from) < NumericRank(to) {
			return castImplicit
		}
		return castAssign
	}
	return scalarContext(from, to)
}

func contextOfLists(from, to schema.Type) castContext {
	if from.ID == schema.TypeInt2Vector || from.ID == schema.TypeOIDVector {
		if Unmodified(from.Elem()) == Unmodified(to.Elem()) && to.List {
			return castImplicit
		}
	}
	return contextOf(from.Elem(), to.Elem())
}

func listTextContext(from, to schema.Type) castContext {
	switch {
	case IsStringType(to.ID) && !to.List:
		return castAssign
	case IsStringType(from.ID) && !from.List:
		return castExplicit
	}
	return castNone
}

func scalarContext(from, to schema.Type) castContext {
	f, t := from.ID, to.ID
	switch {
	case IsOIDLike(t) && IsOIDLike(f):
		if t == schema.TypeOID || f == schema.TypeOID {
			return castImplicit
		}
		return rareCasts[[2]schema.TypeID{f, t}]
	case IsOIDLike(t) && (f == schema.TypeInt16 || f == schema.TypeInt32 || f == schema.TypeInt64):
		return castImplicit
	case IsOIDLike(f) && (t == schema.TypeInt32 || t == schema.TypeInt64):
		return castAssign
	case IsStringType(f) && IsStringType(t):
		if f == schema.TypeName && t != schema.TypeText {
			return castAssign
		}
		return castImplicit
	case f == schema.TypeInternalChar && IsStringType(t):
		if t == schema.TypeText {
			return castImplicit
		}
		return castAssign
	case t == schema.TypeRegclass && (f == schema.TypeText || f == schema.TypeVarchar):
		return castImplicit
	}
	if c := dateContext(f, t); c != castNone {
		return c
	}
	if c := rareCasts[[2]schema.TypeID{f, t}]; c != castNone {
		return c
	}
	return otherContext(f, t)
}

// rareCasts lists the casts between less common types.
var rareCasts = map[[2]schema.TypeID]castContext{
	{schema.TypeRegproc, schema.TypeRegprocedure}: castImplicit, {schema.TypeRegprocedure, schema.TypeRegproc}: castImplicit,
	{schema.TypeRegoper, schema.TypeRegoperator}: castImplicit, {schema.TypeRegoperator, schema.TypeRegoper}: castImplicit,
	{schema.TypeMoney, schema.TypeNumeric}: castAssign, {schema.TypeNumeric, schema.TypeMoney}: castAssign,
	{schema.TypeInt32, schema.TypeMoney}: castAssign, {schema.TypeInt64, schema.TypeMoney}: castAssign,
	{schema.TypeInt32, schema.TypeBit}: castExplicit, {schema.TypeInt64, schema.TypeBit}: castExplicit,
	{schema.TypeBit, schema.TypeInt32}: castExplicit, {schema.TypeBit, schema.TypeInt64}: castExplicit,
	{schema.TypeBit, schema.TypeVarbit}: castImplicit, {schema.TypeVarbit, schema.TypeBit}: castImplicit,
	{schema.TypeCIDR, schema.TypeInet}: castImplicit, {schema.TypeInet, schema.TypeCIDR}: castAssign,
	{schema.TypeMacaddr, schema.TypeMacaddr8}: castImplicit, {schema.TypeMacaddr8, schema.TypeMacaddr}: castImplicit,
	{schema.TypeTimestampTZ, schema.TypeTimeTZ}: castAssign, {schema.TypeTimeTZ, schema.TypeTime}: castAssign,
	{schema.TypeTime, schema.TypeTimeTZ}:     castImplicit,
	{schema.TypePGNodeTree, schema.TypeText}: castImplicit, {schema.TypeXID8, schema.TypeXID}: castExplicit,
}

func dateContext(f, t schema.TypeID) castContext {
	switch f {
	case schema.TypeDate:
		if t == schema.TypeTimestamp || t == schema.TypeTimestampTZ {
			return castImplicit
		}
	case schema.TypeTimestamp:
		switch t {
		case schema.TypeTimestampTZ:
			return castImplicit
		case schema.TypeDate, schema.TypeTime:
			return castAssign
		}
	case schema.TypeTimestampTZ:
		switch t {
		case schema.TypeTimestamp, schema.TypeDate, schema.TypeTime:
			return castAssign
		}
	case schema.TypeTime:
		if t == schema.TypeInterval {
			return castImplicit
		}
	case schema.TypeInterval:
		if t == schema.TypeTime {
			return castAssign
		}
	}
	return castNone
}

// otherContext returns the context of a cast between type categories. A cast to a string type is an
// assignment cast, and a cast from a string type must be explicit. The remaining cases are special
// casts from PostgreSQL.
func otherContext(f, t schema.TypeID) castContext {
	switch {
	case t == schema.TypeVoid || f == schema.TypeVoid || t == schema.TypeRecord || t == schema.TypeUnknown:
		return castNone
	case IsStringType(t):
		return castAssign
	case t == schema.TypeInternalChar && (IsStringType(f) || f == schema.TypeInt32):
		return castAssign
	case IsStringType(f):
		return castExplicit
	case f == schema.TypeJSON && t == schema.TypeJSONB:
		// In PostgreSQL, json to jsonb is only an assignment cast. Here it is implicit, because a
		// column declared as jsonb may have the internal type json and must still work with jsonb
		// operators.
		return castImplicit
	case f == schema.TypeJSONB && t == schema.TypeJSON:
		return castAssign
	case f == schema.TypeBool && t == schema.TypeInt32, f == schema.TypeInt32 && t == schema.TypeBool:
		return castExplicit
	case f == schema.TypeInternalChar && t == schema.TypeInt32:
		return castExplicit
	case f == schema.TypeJSONB && (t == schema.TypeBool || t >= schema.TypeInt16 && t <= schema.TypeNumeric):
		return castExplicit
	}
	return castNone
}

// CanCast reports whether an implicit cast exists or, if explicit is true, any cast.
func CanCast(from, to schema.Type, explicit bool) bool {
	c := contextOf(from, to)
	return c == castImplicit || explicit && c != castNone
}

// CanAssign reports whether a value of type from may be stored in a column of
// type to without CAST.
func CanAssign(from, to schema.Type) bool { return contextOf(from, to) >= castAssign }

// SameStorage reports whether a value of type from can be used as to without
// any conversion.
func SameStorage(from, to schema.Type) bool {
	if from == to {
		return true
	}
	if from.Kind() != to.Kind() {
		return false
	}
	f, t := Unmodified(from), Unmodified(to)
	switch {
	case f.List || t.List:
		return f.List && t.List && SameStorage(from.Elem(), to.Elem())
	case f.Kind() == schema.KindList:
		return f == t
	case f.ID == schema.TypeNumeric:
		return t.ID == schema.TypeNumeric && (from.Kind() == schema.KindDecimal || from.Scale == to.Scale)
	case f.ID == schema.TypeInt16 && t.ID == schema.TypeInt32:
		return true
	case IsOIDLike(f.ID) && t.ID == schema.TypeOID:
		return true
	case f.ID == schema.TypeChar:
		return t.ID == schema.TypeChar
	case IsStringType(f.ID) || f.ID == schema.TypeInternalChar || f.ID == schema.TypePGNodeTree:
		return t.ID == schema.TypeText || t.ID == schema.TypeVarchar && to.Length == 0
	}
	return f == t || f.ID == schema.TypeCIDR && t.ID == schema.TypeInet || f.IsBits() && t.IsBits() && to.Length == 0
}

// CommonType resolves the result type of CASE, COALESCE, IN, VALUES or UNION by PostgreSQL's rules.
// The first type wins, unless it is not a preferred type and has a one-way implicit cast to a later
// type. If all types are unknown, the result is text. It returns false if there is no common type.
func CommonType(types []schema.Type) (schema.Type, bool) {
	if t, same := allSame(types); same && t.ID != schema.TypeUnknown {
		return t, true
	}
	var best schema.Type
	for _, t := range types {
		if t.ID == schema.TypeUnknown {
			continue
		}
		t = Unmodified(t)
		switch {
		case best.ID == schema.TypeInvalid:
			best = t
		case best == t:
		case CategoryOf(best) != CategoryOf(t):
			return schema.Type{}, false
		case !Preferred(best) && CanCast(best, t, false) && !CanCast(t, best, false):
			best = t
		}
	}
	if best.ID == schema.TypeInvalid {
		return schema.Text, true
	}
	for _, t := range types {
		if !CanCast(t, best, false) {
			return schema.Type{}, false
		}
	}
	return best, true
}

func allSame(types []schema.Type) (schema.Type, bool) {
	for _, t := range types {
		if t != types[0] {
			return schema.Type{}, false
		}
	}
	if len(types) == 0 {
		return schema.Unknown, true
	}
	return types[0], true
}

// MixedNumericPairs lists the operand types of cross-type numeric operators: left, right, and the
// type to which both are cast. It is read-only.
var MixedNumericPairs = [][3]schema.Type{
	{schema.Int16, schema.Int32, schema.Int32}, {schema.Int32, schema.Int16, schema.Int32},
	{schema.Int16, schema.Int64, schema.Int64}, {schema.Int64, schema.Int16, schema.Int64},
	{schema.Int32, schema.Int64, schema.Int64}, {schema.Int64, schema.Int32, schema.Int64},
	{schema.Float32, schema.Float64, schema.Float64}, {schema.Float64, schema.Float32, schema.Float64},
}

// IsTimestamp reports whether t is timestamp or timestamptz.
func IsTimestamp(t schema.Type) bool { return t == schema.Timestamp || t == schema.TimestampTZ }
