package pinotconf

import (
	"encoding/json"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// fieldSpec is a field as Pinot writes it.
type fieldSpec struct {
	Name        string `json:"name"`
	DataType    string `json:"dataType"`
	SingleValue *bool  `json:"singleValueField,omitempty"`
	NotNull     bool   `json:"notNull,omitempty"`
	Default     any    `json:"defaultNullValue,omitempty"`
	Computed    string `json:"defaultExpression,omitempty"`
	Missing     string `json:"missingValue,omitempty"`
	Identity    string `json:"identity,omitempty"`
	MaxLength   int    `json:"maxLength,omitempty"`
	Precision   *uint8 `json:"timePrecision,omitempty"`
	Format      string `json:"format,omitempty"`
	Granularity string `json:"granularity,omitempty"`
	Path        string `json:"path,omitempty"`
	Transform   string `json:"transformFunction,omitempty"`
	Comment     string `json:"description,omitempty"`
	Automatic   bool   `json:"automatic,omitempty"`
}

type schemaDocument struct {
	Name       string         `json:"schemaName"`
	Dimensions []fieldSpec    `json:"dimensionFieldSpecs"`
	Metrics    []fieldSpec    `json:"metricFieldSpecs"`
	DateTimes  []fieldSpec    `json:"dateTimeFieldSpecs"`
	PrimaryKey []string       `json:"primaryKeyColumns,omitempty"`
	KeyName    string         `json:"primaryKeyName,omitempty"`
	Nulls      bool           `json:"enableColumnBasedNullHandling,omitempty"`
	Postgres   bool           `json:"postgresInput,omitempty"`
	Order      []string       `json:"columnOrder,omitempty"`
	Checks     []schema.Check `json:"checkConstraints,omitempty"`

	Uniques     []schema.Unique     `json:"uniqueConstraints,omitempty"`
	ForeignKeys []schema.ForeignKey `json:"foreignKeys,omitempty"`

	UniqueIndexes []schema.UniqueIndex `json:"uniqueIndexes,omitempty"`
}

// MarshalSchema writes the schema as a Pinot schema document that ParsePinotSchema
// reads back. Types that Pinot does not have keep their name.
func MarshalSchema(s *schema.Schema) ([]byte, error) {
	return marshalSchema(s, schema.DataTypeName, fieldOrder(s))
}

// fieldOrder returns the column names in order, or nil if the fields are already sorted by role.
func fieldOrder(s *schema.Schema) []string {
	if slices.IsSortedFunc(s.Fields, func(a, b schema.Field) int { return int(a.Role) - int(b.Role) }) {
		return nil
	}
	var out []string
	for i := range s.Fields {
		out = append(out, s.Fields[i].Name)
	}
	return out
}

// MarshalClientSchema is MarshalSchema with each type replaced by the Pinot type that query results report.
func MarshalClientSchema(s *schema.Schema) ([]byte, error) {
	plain := *s
	plain.PostgresInput = false // Pinot's clients do not know the key
	return marshalSchema(&plain, func(t schema.Type) string { return schema.Type{ID: t.Elem().ID}.PinotName() }, nil)
}

func marshalSchema(s *schema.Schema, typeName func(schema.Type) string, order []string) ([]byte, error) {
	doc := schemaDocument{
		Name:          s.Name,
		Order:         order,
		Checks:        s.Checks,
		PrimaryKey:    s.PrimaryKey,
		Nulls:         s.ColumnNulls,
		Postgres:      s.PostgresInput,
		Uniques:       s.Uniques,
		ForeignKeys:   s.ForeignKeys,
		UniqueIndexes: s.UniqueIndexes,
		Dimensions:    []fieldSpec{},
		Metrics:       []fieldSpec{},
		DateTimes:     []fieldSpec{},
	}
	if s.PrimaryKeyName != schema.DefaultPrimaryKeyName(s.Name) {
		doc.KeyName = s.PrimaryKeyName
	}
	for i := range s.Fields {
		f := &s.Fields[i]
		spec := specOf(f, typeName)
		switch f.Role {
		case schema.Metric:
			doc.Metrics = append(doc.Metrics, spec)
		case schema.DateTime:
			doc.DateTimes = append(doc.DateTimes, spec)
		default:
			doc.Dimensions = append(doc.Dimensions, spec)
		}
	}
	return json.MarshalIndent(doc, "", "  ")
}

func specOf(f *schema.Field, typeName func(schema.Type) string) fieldSpec {
	spec := fieldSpec{
		Name: f.Name, DataType: typeName(f.Type), NotNull: f.NotNull, Missing: f.Missing, Automatic: f.Automatic,
		Computed: f.Computed, Identity: f.Identity, MaxLength: f.MaxLength, Path: f.Path, Transform: f.Transform, Comment: f.Comment,
	}
	if f.Type.List {
		single := false
		spec.SingleValue = &single
	}
	if f.HasTimePrecision {
		spec.Precision = &f.TimePrecision
	}
	if f.Role == schema.DateTime {
		spec.Format, spec.Granularity = f.Format.String(), granularity(f.Format)
	} else if f.Format.Kind != schema.FormatTimestamp {
		spec.Format = f.Format.String()
	}
	if f.HasDefault {
		spec.Default = defaultValue(f)
	}
	return spec
}

func granularity(f schema.TimeFormat) string {
	if f.Kind != schema.FormatEpoch {
		return "1:MILLISECONDS"
	}
	return strconv.FormatInt(max(f.Size, 1), 10) + ":" + schema.UnitName(f.Unit)
}

// defaultValue returns a field's default for the schema document. A numeric default is written as a
// JSON number if JSON can represent it.
func defaultValue(f *schema.Field) any {
	if n := json.Number(f.Default); f.Type.Elem().IsNumeric() && json.Valid([]byte(f.Default)) {
		return n
	}
	return f.Default
}
