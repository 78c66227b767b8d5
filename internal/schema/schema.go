package schema

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// Role classifies a field as a dimension, metric or date-time, as in Pinot.
type Role uint8

// The roles of a field. Their numbers are stored in the cluster state.
const (
	Dimension Role = iota
	Metric
	DateTime
)

func (r Role) String() string { return [...]string{"DIMENSION", "METRIC", "DATE_TIME"}[r%3] }

// TimeUnit is the unit of an EPOCH date-time format.
type TimeUnit uint8

// The units of an epoch.
const (
	UnitMillis TimeUnit = iota
	UnitNanos
	UnitMicros
	UnitSeconds
	UnitMinutes
	UnitHours
	UnitDays
)

// TimeFormatKind identifies how a date-time value is represented in input records.
type TimeFormatKind uint8

// The formats of a date-time field.
const (
	FormatTimestamp  TimeFormatKind = iota // timestamp text, or a plausible number of ms since 1970
	FormatEpoch                            // an integer that counts steps of TimeFormat.Size × Unit since 1970
	FormatSimpleDate                       // TimeFormat.Pattern (Java SimpleDateFormat) in TimeFormat.Zone
)

// TimeFormat is the parsed `format` of a date-time field spec. The zero value
// is TIMESTAMP.
type TimeFormat struct {
	Kind    TimeFormatKind
	Unit    TimeUnit
	Size    int64  // FormatEpoch: multiplier of Unit, e.g. 5 for five-minute steps; 0 means 1
	Pattern string // FormatSimpleDate: the Java pattern
	Zone    string // IANA name; empty means UTC
}

// Field is one column of a schema.
type Field struct {
	// ID identifies the column across renames. IDs increase and are never reused. 0 marks a
	// new column, which gets its ID when the schema is stored.
	ID   uint32
	Name string
	Type Type
	Role Role
	// NotNull forbids NULL. A record without a value is rejected, unless Table.FillsDefault
	// applies.
	NotNull bool
	// Default is the value of `defaultNullValue` as text; HasDefault reports whether one was given.
	// Table.FillsDefault says where it is stored instead of NULL.
	Default    string
	HasDefault bool
	// Computed is the DEFAULT or generation expression that SQL writes evaluate per row, or "".
	Computed string `json:",omitempty"`
	// Missing is the column's value in the segments that were written before the column was added,
	// as encoded by column.EncodeMissing, or "" for NULL. It never changes, so it can have a type
	// that the column has since been widened from. PostgreSQL calls it attmissingval.
	Missing string `json:",omitempty"`
	// Identity is "always" or "default" for GENERATED … AS IDENTITY, GeneratedStored for a
	// generated column, or "".
	Identity string `json:",omitempty"`
	// MaxLength limits strings, in characters. 0 means unlimited; Pinot's default of 512 does not
	// apply.
	MaxLength int
	// TimePrecision is p of time(p), timestamp(p) and their variants with a time zone, if
	// HasTimePrecision is set. Values are rounded to p fractional digits when they are written.
	TimePrecision    uint8 `json:",omitempty"`
	HasTimePrecision bool  `json:",omitempty"`
	// Format says how a DateTime field, or any date or timestamp, is written in records.
	Format TimeFormat
	// Path is the JSON path in the record, "" means the field's own name.
	Path string
	// Transform is an expression in Pinot's SQL dialect. It computes the column's value if an input
	// record has no such field.
	Transform string `json:",omitempty"`
	// FromArrival fills the field with the record's timestamp in the stream. A server's clock is
	// never used, because all replicas must store the same value.
	FromArrival bool
	// Automatic marks a column that was added for an unknown field (TableConfig.AutoColumns). Its type
	// is a guess, so a value that does not fit stays among the unknown fields.
	Automatic bool `json:",omitempty"`
	Comment   string
}

// Schema is a versioned list of fields. A Schema is immutable once published.
type Schema struct {
	Name       string
	Version    uint32 // incremented by each schema change
	Fields     []Field
	PrimaryKey []string
	// PrimaryKeyID and PrimaryKeyName identify the primary key constraint, or the key of a temporal
	// table. A key that is declared without a name gets one when it is created.
	PrimaryKeyID   uint32 `json:"-"`
	PrimaryKeyName string `json:",omitempty"`
	// ColumnNulls enables column-based null handling: each field's NotNull, rather than the table
	// config, decides whether NULLs are stored.
	ColumnNulls bool `json:",omitempty"`
	// PostgresInput is set for a schema that was defined in SQL. Ingestion then reads text only by
	// PostgreSQL's rules, and applies defaults as INSERT does. A Pinot schema also accepts Pinot's
	// formats for bytes, timestamps and arrays, and its defaults replace NULL.
	PostgresInput bool `json:",omitempty"`
	// Checks are enforced on SQL writes.
	Checks []Check `json:",omitempty"`
	// Uniques and ForeignKeys are enforced on SQL writes.
	Uniques     []Unique     `json:",omitempty"`
	ForeignKeys []ForeignKey `json:",omitempty"`
	// UniqueIndexes are the partial and expression unique indexes.
	UniqueIndexes []UniqueIndex `json:",omitempty"`
	// ExpressionNames is set in an older version of a schema whose columns were renamed since. It
	// maps the names in the schema's expressions to the current names of the fields.
	ExpressionNames map[string]string `json:",omitempty"`
	// NextColumnID is the id the next added column gets.
	NextColumnID uint32
	// NextConstraintID is the same for constraints of all kinds. Their IDs follow the rules of
	// Field.ID.
	NextConstraintID uint32 `json:"-"`
}

// Check is a CHECK constraint: no row may make the expression false.
type Check struct {
	ID         uint32 `json:"-"`
	Name       string `json:"name"`
	Expression string `json:"expression"`
	// NotValid is true if rows that are older than the constraint may violate it.
	NotValid bool `json:"notValid,omitempty"`
}

// Clone returns a copy whose lists of fields and constraints can be changed without affecting s.
func (s *Schema) Clone() *Schema {
	c := *s
	c.Fields, c.PrimaryKey, c.Checks = slices.Clone(s.Fields), slices.Clone(s.PrimaryKey), slices.Clone(s.Checks)
	c.Uniques, c.UniqueIndexes, c.ForeignKeys = slices.Clone(s.Uniques), slices.Clone(s.UniqueIndexes), slices.Clone(s.ForeignKeys)
	return &c
}

// AssignIDs gives the new columns and constraints, whose ID is 0, the next unused IDs.
func (s *Schema) AssignIDs() {
	s.NextColumnID, s.NextConstraintID = max(s.NextColumnID, 1), max(s.NextConstraintID, 1)
	assign := func(id, next *uint32) {
		if *id == 0 {
			*id = *next
			*next++
		}
	}
	for i := range s.Fields {
		assign(&s.Fields[i].ID, &s.NextColumnID)
	}
	if len(s.PrimaryKey) > 0 || s.PrimaryKeyName != "" {
		assign(&s.PrimaryKeyID, &s.NextConstraintID)
	}
	for i := range s.Uniques {
		assign(&s.Uniques[i].ID, &s.NextConstraintID)
	}
	for i := range s.UniqueIndexes {
		assign(&s.UniqueIndexes[i].ID, &s.NextConstraintID)
	}
	for i := range s.Checks {
		assign(&s.Checks[i].ID, &s.NextConstraintID)
	}
	for i := range s.ForeignKeys {
		assign(&s.ForeignKeys[i].ID, &s.NextConstraintID)
	}
}

// ErrAmbiguousName is returned by Lookup when an unquoted name matches several
// columns that differ only by case.
var ErrAmbiguousName = errors.New("ambiguous column name")

// Index returns the position of the field with exactly that name, or -1.
func (s *Schema) Index(name string) int {
	for i := range s.Fields {
		if s.Fields[i].Name == name {
			return i
		}
	}
	return -1
}

// IndexID returns the position of the field with that column id, or -1.
func (s *Schema) IndexID(id uint32) int {
	for i := range s.Fields {
		if s.Fields[i].ID == id {
			return i
		}
	}
	return -1
}

// Lookup resolves an identifier: exact if quoted; otherwise an exact
// lower-case match, else the only case-insensitive match. It returns -1
// without an error when nothing matches.
func (s *Schema) Lookup(name string, quoted bool) (int, error) {
	if quoted {
		return s.Index(name), nil
	}
	if i := s.Index(strings.ToLower(name)); i >= 0 {
		return i, nil
	}
	found := -1
	for i := range s.Fields {
		if strings.EqualFold(s.Fields[i].Name, name) {
			if found >= 0 {
				return -1, fmt.Errorf("%w: %q", ErrAmbiguousName, name)
			}
			found = i
		}
	}
	return found, nil
}

// Finder returns a function like Lookup, for one goroutine that resolves any number of names. Lookup can take a
// millisecond in a wide table, so the function builds an index after a few calls. It returns -1 for an ambiguous name too.
func (s *Schema) Finder() func(name string, quoted bool) int {
	var exact, folded map[string]int // positions from 1
	lookupsLeft := 4
	return func(name string, quoted bool) int {
		if lookupsLeft--; lookupsLeft >= 0 {
			i, _ := s.Lookup(name, quoted)
			return i
		}
		if exact == nil {
			exact, folded = make(map[string]int, len(s.Fields)), make(map[string]int, len(s.Fields))
			for i := range s.Fields {
				name, key := s.Fields[i].Name, FoldName(s.Fields[i].Name)
				if exact[name] = i + 1; folded[key] == 0 {
					folded[key] = i + 1
				} else {
					folded[key] = -1
				}
			}
		}
		if quoted {
			return exact[name] - 1
		}
		return max(cmp.Or(exact[strings.ToLower(name)], folded[FoldName(name)])-1, -1)
	}
}

// FoldName returns the same string for all names that are equal according to strings.EqualFold, for use as a map key.
func FoldName(name string) string {
	return strings.Map(func(r rune) rune {
		if r <= unicode.MaxASCII {
			return unicode.ToUpper(r)
		}
		for unicode.SimpleFold(r) > r {
			r = unicode.SimpleFold(r)
		}
		return unicode.SimpleFold(r) // the smallest of the equivalent runes
	}, name)
}

// Validate checks names, duplicates (also by case) and the primary key. It reports all errors at
// once.
func (s *Schema) Validate() error {
	var errs []error
	if s.Name == "" {
		errs = append(errs, errors.New("schemaName is missing"))
	}
	if len(s.Fields) == 0 {
		errs = append(errs, errors.New("schema has no fields"))
	}
	seen := map[string]string{}
	for i := range s.Fields {
		f := &s.Fields[i]
		if f.Name == "" {
			errs = append(errs, fmt.Errorf("field %d has no name", i))
			continue
		}
		if ReservedName(f.Name) {
			errs = append(errs, fmt.Errorf("field %q: the name is reserved", f.Name))
		}
		if len(f.Name) > 63*4 {
			errs = append(errs, fmt.Errorf("field %.40q…: name longer than 252 bytes", f.Name))
		}
		low := strings.ToLower(f.Name)
		if other, dup := seen[low]; dup {
			errs = append(errs, fmt.Errorf("fields %q and %q have the same name or differ only by case", other, f.Name))
		}
		seen[low] = f.Name
		if f.Type.Kind() == KindInvalid {
			errs = append(errs, fmt.Errorf("field %q has no data type", f.Name))
		}
	}
	return errors.Join(append(errs, s.checkConstraints()...)...)
}
