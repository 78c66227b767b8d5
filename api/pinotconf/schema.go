package pinotconf

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// ParsePinotSchema parses a Pinot schema and warns about ineffective keys. On failure it returns a
// nil schema and all errors with their paths. Column IDs are left 0.
func ParsePinotSchema(b []byte) (*schema.Schema, []string, error) {
	d := &document{}
	root, err := d.parseObject(b)
	if err != nil {
		return nil, nil, err
	}
	s := readSchema(root)
	warnings, err := d.result()
	if err == nil {
		err = s.Validate()
	}
	if err != nil {
		return nil, warnings, err
	}
	return s, warnings, nil
}

// CheckSchema applies the rules of ParsePinotSchema to a schema that was defined without a document.
// A schema that passes has a document that ParsePinotSchema accepts.
func CheckSchema(s *schema.Schema) error {
	d := &document{}
	for i := range s.Fields {
		f := &s.Fields[i]
		o := d.object("column "+strconv.Quote(f.Name), nil)
		if _, err := parseDataType(schema.DataTypeName(f.Type)); err != nil {
			o.fail("dataType", "%v", err)
		}
		checkFieldSpec(o, f)
	}
	return errors.Join(d.errs.err(), s.Validate())
}

// MatchByName gives the columns and constraints of s, a schema from a document, the IDs that those
// with the same names have in old. Documents have no IDs, because names are all that Pinot knows. old
// is the table's current schema, or an empty one for a new table.
func MatchByName(s, old *schema.Schema) {
	s.NextColumnID, s.NextConstraintID = old.NextColumnID, old.NextConstraintID
	matchByName(s.Fields, old.Fields, func(f *schema.Field) (string, *uint32) { return f.Name, &f.ID })
	matchByName(s.Checks, old.Checks, func(k *schema.Check) (string, *uint32) { return k.Name, &k.ID })
	matchByName(s.Uniques, old.Uniques, func(u *schema.Unique) (string, *uint32) { return u.Name, &u.ID })
	matchByName(s.UniqueIndexes, old.UniqueIndexes, func(x *schema.UniqueIndex) (string, *uint32) { return x.Name, &x.ID })
	matchByName(s.ForeignKeys, old.ForeignKeys, func(f *schema.ForeignKey) (string, *uint32) { return f.Name, &f.ID })
	s.PrimaryKeyID = 0
	if slices.Equal(s.PrimaryKey, old.PrimaryKey) {
		s.PrimaryKeyID, s.PrimaryKeyName = old.PrimaryKeyID, cmp.Or(s.PrimaryKeyName, old.PrimaryKeyName)
	}
}

func matchByName[T any](list, old []T, identity func(*T) (name string, id *uint32)) {
	ids := map[string]uint32{}
	for i := range old {
		name, id := identity(&old[i])
		ids[name] = *id
	}
	for i := range list {
		name, id := identity(&list[i])
		*id = ids[name]
		delete(ids, name) // the constraints of a document need not have distinct names
	}
}

func readSchema(o *object) *schema.Schema {
	s := &schema.Schema{}
	s.Name, _ = o.str("schemaName")
	for _, part := range []struct {
		key  string
		role schema.Role
	}{{"dimensionFieldSpecs", schema.Dimension}, {"metricFieldSpecs", schema.Metric}, {"dateTimeFieldSpecs", schema.DateTime}} {
		for _, f := range o.children(part.key) {
			s.Fields = append(s.Fields, readField(f, part.role))
		}
	}
	s.PrimaryKey = o.names("primaryKeyColumns")
	s.PrimaryKeyName, _ = o.str("primaryKeyName")
	if v, ok := o.take("timeFieldSpec"); ok && !isEmpty(v) {
		o.fail("timeFieldSpec", "is not supported; define the column in dateTimeFieldSpecs")
	}
	o.reject("complexFieldSpecs")
	s.ColumnNulls = o.boolean("enableColumnBasedNullHandling", false)
	s.PostgresInput = o.boolean("postgresInput", false)
	reorderFields(s, o.names(keyOrder))
	for _, c := range o.children(keyChecks) {
		check := schema.Check{NotValid: c.boolean("notValid", false)}
		check.Name, _ = c.str("name")
		if check.Expression, _ = c.str("expression"); check.Expression == "" {
			c.fail("expression", "is missing")
		}
		c.done()
		s.Checks = append(s.Checks, check)
	}
	readConstraints(s, o)
	o.silent("description", "tags")
	o.done()
	return s
}

// keyOrder is an Alluvium extension that records column order if it differs from the field specs.
const keyOrder = "columnOrder"

// keyChecks is an Alluvium extension for CHECK constraints.
const keyChecks = "checkConstraints"

// keyUniques and keyForeign are Alluvium extensions for UNIQUE and FOREIGN KEY constraints.
const keyUniques, keyForeign = "uniqueConstraints", "foreignKeys"

// keyUniqueIndexes is an Alluvium extension for partial and expression unique indexes.
const keyUniqueIndexes = "uniqueIndexes"

func readConstraints(s *schema.Schema, o *object) {
	for _, c := range o.children(keyUniques) {
		u := schema.Unique{Columns: c.names("columns"), Index: c.boolean("index", false)}
		u.Name, _ = c.str("name")
		c.done()
		s.Uniques = append(s.Uniques, u)
	}
	for _, c := range o.children(keyUniqueIndexes) {
		x := schema.UniqueIndex{Parts: c.names("parts")}
		x.Name, _ = c.str("name")
		x.Where, _ = c.str("where")
		if len(x.Parts) == 0 {
			c.fail("parts", "is missing")
		}
		c.done()
		s.UniqueIndexes = append(s.UniqueIndexes, x)
	}
	for _, c := range o.children(keyForeign) {
		f := schema.ForeignKey{Columns: c.names("columns"), Keys: c.names("keys"), NotValid: c.boolean("notValid", false)}
		f.Name, _ = c.str("name")
		f.Table, _ = c.str("table")
		f.OnDelete, _ = c.str("onDelete")
		f.OnUpdate, _ = c.str("onUpdate")
		f.InitiallyDeferred = c.boolean("initiallyDeferred", false)
		f.Deferrable = c.boolean("deferrable", false) || f.InitiallyDeferred
		c.done()
		s.ForeignKeys = append(s.ForeignKeys, f)
	}
}

// reorderFields sorts the fields in the order of names, with unlisted fields last.
func reorderFields(s *schema.Schema, names []string) {
	at := map[string]int{}
	for i, name := range names {
		at[name] = i - len(names)
	}
	slices.SortStableFunc(s.Fields, func(a, b schema.Field) int { return at[a.Name] - at[b.Name] })
}

func readField(o *object, role schema.Role) schema.Field {
	f := schema.Field{Role: role, Path: "", NotNull: o.boolean("notNull", false)}
	f.Name, _ = o.str("name")
	if f.Name == "" {
		o.fail("name", "is missing")
	}
	f.Type = readType(o)
	if !o.boolean("singleValueField", true) {
		f.Type = f.Type.AsList()
	}
	f.MaxLength, _ = o.integer("maxLength", 0)
	readTimePrecision(o, &f)
	f.Path, _ = o.str("path")
	f.Comment, _ = o.str("description")
	f.Computed, _ = o.str("defaultExpression")
	f.Identity, _ = o.str("identity")
	f.Automatic = o.boolean("automatic", false)
	readFormat(o, role, &f)
	readDefault(o, &f)
	f.Missing, _ = o.str("missingValue")
	checkFieldSpec(o, &f)
	f.Transform = o.expression("transformFunction")
	o.ignore("virtualColumnProvider", "maxLengthExceedStrategy", "allowTrailingZeros")
	if kind, ok := o.str("fieldType"); ok && !strings.EqualFold(kind, role.String()) {
		o.fail("fieldType", "%q conflicts with the list that the field is declared in (dimensionFieldSpecs, metricFieldSpecs or dateTimeFieldSpecs)", kind)
	}
	o.silent("tags")
	o.done()
	return f
}

// checkFieldSpec checks the attributes of a field against its type.
func checkFieldSpec(o *object, f *schema.Field) {
	switch {
	case f.Type.List && f.Role != schema.Dimension:
		o.fail("singleValueField", "only dimensions can be multi-value")
	case f.Role == schema.DateTime:
		checkFormatType(o, f)
	}
	if f.HasDefault && checkDefault(f.Type.Elem(), f.Default) != nil {
		o.fail("defaultNullValue", "%q is not a valid value of type %s", f.Default, schema.DataTypeName(f.Type.Elem()))
	}
	if _, err := column.DecodeMissing(f.Missing, f.Type); err != nil {
		o.fail("missingValue", "%v", err)
	}
}

func readType(o *object) schema.Type {
	text, ok := o.str("dataType")
	if !ok {
		if _, given := o.keys["dataType"]; !given {
			o.fail("dataType", "is missing")
		}
		return schema.Type{}
	}
	t, err := parseDataType(text)
	if err != nil {
		o.fail("dataType", "%v", err)
	}
	return t
}

// readFormat reads format and granularity of a date-time field. The
// granularity describes the values and does nothing, so it is only checked.
func readFormat(o *object, role schema.Role, f *schema.Field) {
	text, ok := o.str("format")
	switch {
	case !ok && role == schema.DateTime:
		o.fail("format", "is missing")
	case ok && role != schema.DateTime && !f.Type.Elem().IsTime():
		o.warn("format", "has no effect on a field outside dateTimeFieldSpecs")
	case ok:
		format, err := schema.ParseTimeFormat(text)
		if err != nil {
			o.fail("format", "%v", err)
		}
		f.Format = format
	}
	if g, ok := o.str("granularity"); ok {
		if err := schema.CheckFieldGranularity(g); err != nil {
			o.fail("granularity", "%v", err)
		}
	}
}

func checkFormatType(o *object, f *schema.Field) {
	t := f.Type
	if t.ID == schema.TypeInvalid {
		return
	}
	number := t.IsInteger()
	switch {
	case f.Format.Kind == schema.FormatEpoch && !(number || t.IsTime() || t.IsText()):
		o.fail("format", "%s is not compatible with type %s", f.Format, schema.DataTypeName(t))
	case f.Format.Kind == schema.FormatTimestamp && !(t.IsTime() || t.IsText() || t.ID == schema.TypeInt64):
		o.fail("format", "%s is not compatible with type %s", f.Format, schema.DataTypeName(t))
	case f.Format.Kind == schema.FormatSimpleDate && !(t.IsTime() || t.IsText() || number):
		o.fail("format", "%s is not compatible with type %s", f.Format, schema.DataTypeName(t))
	}
}

// readDefault reads defaultNullValue as text.
func readDefault(o *object, f *schema.Field) {
	v, ok := o.take("defaultNullValue")
	if !ok {
		return
	}
	text, ok := scalarText(v)
	if !ok { // JSON columns may have a document as default
		if f.Type.ID != schema.TypeJSON && f.Type.ID != schema.TypeJSONB {
			o.fail("defaultNullValue", "must be a value of type %s, not %s", schema.DataTypeName(f.Type.Elem()), jsonKind(v))
			return
		}
		raw, err := json.Marshal(v)
		if err != nil {
			o.fail("defaultNullValue", "%v", err)
			return
		}
		text = string(raw)
	}
	f.Default, f.HasDefault = text, true
}

func checkDefault(t schema.Type, text string) (err error) {
	switch t.ID {
	case schema.TypeInt16, schema.TypeInt32, schema.TypeInt64:
		_, err = strconv.ParseInt(text, 10, map[schema.TypeID]int{schema.TypeInt16: 16, schema.TypeInt32: 32, schema.TypeInt64: 64}[t.ID])
	case schema.TypeFloat32:
		_, err = strconv.ParseFloat(text, 32)
	case schema.TypeFloat64, schema.TypeNumeric:
		_, err = strconv.ParseFloat(text, 64)
	case schema.TypeBool:
		_, err = strconv.ParseBool(strings.ToLower(text))
	}
	return err
}

// keyTimePrecision is the key of Field.TimePrecision in a field spec. Pinot has no such key.
const keyTimePrecision = "timePrecision"

func readTimePrecision(o *object, f *schema.Field) {
	switch digits, ok := o.integer(keyTimePrecision, 0); {
	case !ok:
	case !f.Type.SupportsTimePrecision():
		o.fail(keyTimePrecision, "applies only to times and timestamps")
	case digits > schema.MaxTimePrecision:
		o.fail(keyTimePrecision, "must be at most %d", schema.MaxTimePrecision)
	default:
		f.TimePrecision, f.HasTimePrecision = uint8(digits), true
	}
}
