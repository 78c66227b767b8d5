package clusterstate

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// EncodeSchema returns the stored form of a valid schema. New columns and constraints, whose ID is
// 0, get the next unused IDs in the result. It does not modify s.
func EncodeSchema(s *schema.Schema) *pb.Schema {
	s = s.Clone()
	s.AssignIDs()
	out := &pb.Schema{
		Name: s.Name, ColumnNulls: s.ColumnNulls, PostgresInput: s.PostgresInput, NextColumnId: s.NextColumnID, NextConstraintId: s.NextConstraintID,
	}
	columnIDs := make(map[string]uint32, len(s.Fields))
	for i := range s.Fields {
		c := encodeColumn(&s.Fields[i])
		out.Columns, columnIDs[c.Name] = append(out.Columns, c), c.Id
	}
	add := func(c *pb.Constraint, columns []string) {
		for _, name := range columns {
			c.Columns = append(c.Columns, columnIDs[name])
		}
		out.Constraints = append(out.Constraints, c)
	}
	if s.PrimaryKeyID != 0 {
		add(&pb.Constraint{Kind: pb.Constraint_PRIMARY_KEY, Id: s.PrimaryKeyID, Name: s.PrimaryKeyName}, s.PrimaryKey)
	}
	for _, u := range s.Uniques {
		add(&pb.Constraint{Kind: pb.Constraint_UNIQUE, Id: u.ID, Name: u.Name, Index: u.Index}, u.Columns)
	}
	for _, x := range s.UniqueIndexes {
		add(&pb.Constraint{Kind: pb.Constraint_UNIQUE_INDEX, Id: x.ID, Name: x.Name, Parts: x.Parts, Condition: x.Where}, nil)
	}
	for _, k := range s.Checks {
		add(&pb.Constraint{Kind: pb.Constraint_CHECK, Id: k.ID, Name: k.Name, Condition: k.Expression, NotValid: k.NotValid}, nil)
	}
	for _, f := range s.ForeignKeys {
		add(&pb.Constraint{
			Kind: pb.Constraint_FOREIGN_KEY, Id: f.ID, Name: f.Name, NotValid: f.NotValid, ReferencedTable: f.Table, ReferencedColumns: f.Keys,
			OnDelete: f.OnDelete, OnUpdate: f.OnUpdate, Deferrable: f.Deferrable, InitiallyDeferred: f.InitiallyDeferred,
		}, f.Columns)
	}
	return out
}

// IsUniqueIndex reports whether k is the key of a unique index, as opposed to a constraint.
func IsUniqueIndex(k *pb.Constraint) bool { return k.Index || k.Kind == pb.Constraint_UNIQUE_INDEX }

func encodeColumn(f *schema.Field) *pb.Column {
	t := f.Type
	c := &pb.Column{
		Id: f.ID, Name: f.Name, Role: uint32(f.Role), NotNull: f.NotNull,
		Type: uint32(t.ID), Precision: uint32(t.Precision), Scale: uint32(t.Scale), Length: t.Length, List: t.List,
		Computed: f.Computed, Missing: f.Missing, Identity: f.Identity, MaxLength: int64(f.MaxLength),
		Path: f.Path, Transform: f.Transform, Comment: f.Comment, Automatic: f.Automatic,
	}
	if f.HasDefault {
		c.DefaultValue = proto.String(f.Default)
	}
	if f.HasTimePrecision {
		c.TimePrecision = proto.Uint32(uint32(f.TimePrecision))
	}
	if f.Role == schema.DateTime || f.Format.Kind != schema.FormatTimestamp {
		c.TimeFormat = f.Format.String()
	}
	return c
}

// DecodeSchema is the inverse of EncodeSchema. It leaves the version 0.
func DecodeSchema(in *pb.Schema) (*schema.Schema, error) {
	s := &schema.Schema{
		Name: in.GetName(), ColumnNulls: in.GetColumnNulls(), PostgresInput: in.GetPostgresInput(),
		NextColumnID: in.GetNextColumnId(), NextConstraintID: in.GetNextConstraintId(),
	}
	names := make(map[uint32]string, len(in.GetColumns()))
	for _, c := range in.GetColumns() {
		if _, taken := names[c.Id]; taken || c.Id == 0 || c.Id >= in.NextColumnId {
			return nil, fmt.Errorf("column %q has the invalid ID %d", c.Name, c.Id)
		}
		f, err := decodeColumn(c)
		if err != nil {
			return nil, fmt.Errorf("column %q: %w", c.Name, err)
		}
		s.Fields, names[c.Id] = append(s.Fields, f), c.Name
	}
	for _, c := range in.GetConstraints() {
		var columns []string
		for _, id := range c.Columns {
			name, ok := names[id]
			if !ok {
				return nil, fmt.Errorf("constraint %q uses a column that does not exist", c.Name)
			}
			columns = append(columns, name)
		}
		switch c.Kind {
		case pb.Constraint_PRIMARY_KEY:
			s.PrimaryKeyID, s.PrimaryKeyName, s.PrimaryKey = c.Id, c.Name, columns
		case pb.Constraint_UNIQUE:
			s.Uniques = append(s.Uniques, schema.Unique{ID: c.Id, Name: c.Name, Columns: columns, Index: c.Index})
		case pb.Constraint_UNIQUE_INDEX:
			s.UniqueIndexes = append(s.UniqueIndexes, schema.UniqueIndex{ID: c.Id, Name: c.Name, Parts: slices.Clone(c.Parts), Where: c.Condition})
		case pb.Constraint_CHECK:
			s.Checks = append(s.Checks, schema.Check{ID: c.Id, Name: c.Name, Expression: c.Condition, NotValid: c.NotValid})
		case pb.Constraint_FOREIGN_KEY:
			s.ForeignKeys = append(s.ForeignKeys, schema.ForeignKey{
				ID: c.Id, Name: c.Name, Columns: columns, NotValid: c.NotValid, Table: c.ReferencedTable, Keys: slices.Clone(c.ReferencedColumns),
				OnDelete: c.OnDelete, OnUpdate: c.OnUpdate, Deferrable: c.Deferrable, InitiallyDeferred: c.InitiallyDeferred,
			})
		default:
			return nil, fmt.Errorf("constraint %q has the unknown kind %d", c.Name, c.Kind)
		}
	}
	return s, nil
}

func decodeColumn(c *pb.Column) (f schema.Field, err error) {
	if c.Type >= uint32(schema.TypeCount) || c.Role > uint32(schema.DateTime) {
		return f, fmt.Errorf("unknown type %d or role %d", c.Type, c.Role)
	}
	f = schema.Field{
		ID: c.Id, Name: c.Name, Role: schema.Role(c.Role), NotNull: c.NotNull,
		Type:    schema.Type{ID: schema.TypeID(c.Type), Precision: uint8(c.Precision), Scale: uint8(c.Scale), Length: c.Length, List: c.List},
		Default: c.GetDefaultValue(), HasDefault: c.DefaultValue != nil,
		Computed: c.Computed, Missing: c.Missing, Identity: c.Identity, MaxLength: int(c.MaxLength),
		TimePrecision: uint8(c.GetTimePrecision()), HasTimePrecision: c.TimePrecision != nil,
		Path: c.Path, Transform: c.Transform, Comment: c.Comment, Automatic: c.Automatic,
	}
	if f.Role == schema.DateTime || c.TimeFormat != "" {
		f.Format, err = schema.ParseTimeFormat(c.TimeFormat)
	}
	return f, err
}

// SameSchema reports whether two schemas have the same columns and constraints, with the same IDs.
func SameSchema(a, b *pb.Schema) bool { return proto.Equal(contentOf(a), contentOf(b)) }

// contentOf returns the parts of a schema that give the rows of a table their meaning.
func contentOf(s *pb.Schema) *pb.Schema {
	return &pb.Schema{Columns: s.GetColumns(), Constraints: s.GetConstraints(), ColumnNulls: s.GetColumnNulls(), PostgresInput: s.GetPostgresInput()}
}

// ColumnOf returns the column with the given ID, or nil.
func ColumnOf(s *pb.Schema, id uint32) *pb.Column {
	for _, c := range s.GetColumns() {
		if c.Id == id {
			return c
		}
	}
	return nil
}

// SchemaDocument returns a schema as a Pinot schema document: the one that was submitted, or else a
// translation.
func SchemaDocument(in *pb.Schema) ([]byte, error) {
	if len(in.GetDocument()) > 0 {
		return in.Document, nil
	}
	s, err := DecodeSchema(in)
	if err != nil {
		return nil, err
	}
	return pinotconf.MarshalSchema(s)
}

// MustParseSchema returns the stored form of a Pinot schema document, with the column IDs 1, 2, ….
// It panics if the document is invalid. Tests and benchmarks use it to build cluster states.
func MustParseSchema[T string | ~[]byte](document T) *pb.Schema {
	s, _, err := pinotconf.ParsePinotSchema([]byte(document))
	if err != nil {
		panic(err)
	}
	return EncodeSchema(s)
}
