package iceberg

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Column is a column to export.
type Column struct {
	Name string
	Type schema.Type
	// Source is the column's stable identity, which preserves its field ID across renames.
	Source string
}

// Partition is an Iceberg partition field: Transform applied to Shape.Columns[Column].
type Partition struct {
	Column    int
	Transform string // identity, year, month, day or hour
}

// Shape is the schema, partitioning and sort order of the rows to export.
type Shape struct {
	// Source identifies where the rows come from. A table accepts only one source.
	Source  string
	Columns []Column
	// Partition, if nil, keeps the table's partitioning. A new table is then unpartitioned.
	Partition []Partition
	Sort      []int // indexes of the columns that sort each partition
	// PeriodBounds names the columns that start or end a period of a temporal table. An infinite bound is
	// exported as NULL, which also means unbounded. Infinity in any other column is an error.
	PeriodBounds []string
}

// layout is a Shape resolved to a table's field IDs.
type layout struct {
	Schema     tableSchema
	Spec       partitionSpec
	Sort       int32
	Partitions []Partition
	types      []typeMapping // Iceberg and Parquet type of each column
}

// firstPartitionField is the lowest partition field ID.
const firstPartitionField = 1000

// applyShape evolves the table's schema, partition spec and sort order to match s.
func (m *metadata) applyShape(s *Shape) (*layout, error) {
	if was := m.Properties[propertySource]; len(m.Schemas) > 0 && was != s.Source {
		if was == "" {
			was = "another program"
		}
		return nil, sqlerr.New(duplicateFile,
			"cannot export to the Iceberg table at %s: its existing data came from %s, not from %s",
			m.Location, was, s.Source).
			WithHint("Use a different location.")
	}
	m.Properties[propertySource] = s.Source
	l := &layout{}
	for _, c := range s.Columns {
		l.types = append(l.types, mapType(elementOf(c.Type)))
	}
	if err := m.setSchema(s, l); err != nil {
		return nil, err
	}
	if err := m.setPartition(s, l); err != nil {
		return nil, err
	}
	m.setSort(s, l)
	return l, nil
}

func elementOf(t schema.Type) schema.Type {
	if t.List {
		return t.Elem()
	}
	return t
}

// setSchema assigns field IDs. A column gets a new ID if its type change is not a valid Iceberg
// promotion.
func (m *metadata) setSchema(s *Shape, l *layout) error {
	ids := map[string]int32{}
	if text := m.Properties[propertyColumns]; text != "" {
		if err := json.Unmarshal([]byte(text), &ids); err != nil {
			return sqlerr.New(sqlerr.DataCorrupted, "invalid property %s of the Iceberg table at %s: %w", propertyColumns, m.Location, err)
		}
	}
	newID := func() int32 {
		m.LastColumn++
		return m.LastColumn
	}
	names := map[string]bool{}
	l.Schema = tableSchema{Type: "struct"}
	for i, c := range s.Columns {
		if names[c.Name] {
			return sqlerr.New(sqlerr.DuplicateColumn, "column %q specified more than once", c.Name)
		}
		names[c.Name] = true
		f := field{Name: c.Name, Type: fieldType{Name: l.types[i].name}}
		if old := m.field(ids[c.Source]); old != nil && old.Type.Element > 0 == c.Type.List && old.Type.other == nil && widens(old.Type.Name, f.Type.Name) {
			f.ID, f.Type.Element = old.ID, old.Type.Element
		} else {
			f.ID = newID()
			if c.Type.List {
				f.Type.Element = newID()
			}
		}
		ids[c.Source] = f.ID
		l.Schema.Fields = append(l.Schema.Fields, f)
	}
	text, err := json.Marshal(ids)
	if err != nil {
		return err
	}
	m.Properties[propertyColumns] = string(text)
	same := func(x tableSchema) bool { return reflect.DeepEqual(x.Fields, l.Schema.Fields) }
	if i := slices.IndexFunc(m.Schemas, same); i >= 0 {
		l.Schema = m.Schemas[i]
	} else {
		l.Schema.ID = next(m.Schemas, func(x tableSchema) int32 { return x.ID })
		m.Schemas = append(m.Schemas, l.Schema)
	}
	m.SchemaID = l.Schema.ID
	return nil
}

// next returns the highest ID in list plus one, or 0.
func next[T any](list []T, id func(T) int32) int32 {
	n := int32(0)
	for _, x := range list {
		n = max(n, id(x)+1)
	}
	return n
}

// field returns the latest definition of the column with the given field ID, or nil if no schema
// has it.
func (m *metadata) field(id int32) *field {
	for i := len(m.Schemas) - 1; i >= 0; i-- {
		for k := range m.Schemas[i].Fields {
			if f := &m.Schemas[i].Fields[k]; f.ID == id {
				return f
			}
		}
	}
	return nil
}

func (m *metadata) spec(id int32) *partitionSpec {
	for i := range m.Specs {
		if m.Specs[i].ID == id {
			return &m.Specs[i]
		}
	}
	return nil
}

func (m *metadata) setPartition(s *Shape, l *layout) error {
	l.Partitions = s.Partition
	if old := m.spec(m.SpecID); old != nil && s.Partition == nil {
		for _, f := range old.Fields {
			i := slices.IndexFunc(l.Schema.Fields, func(fld field) bool { return fld.ID == f.Source })
			if i < 0 {
				return sqlerr.New(sqlerr.InvalidParameter,
					"the Iceberg table at %s is partitioned by %s, whose source column no longer exists", m.Location, f.Name).
					WithHint("Specify partition_by.")
			}
			l.Partitions = append(l.Partitions, Partition{i, f.Transform})
		}
	}
	fields := []partitionField{}
	for _, p := range l.Partitions {
		if err := p.check(s.Columns[p.Column]); err != nil {
			return err
		}
		fld := l.Schema.Fields[p.Column]
		f := partitionField{Source: fld.ID, Name: fld.Name, Transform: p.Transform}
		if p.Transform != "identity" {
			f.Name += "_" + p.Transform
			for slices.ContainsFunc(l.Schema.Fields, func(fld field) bool { return fld.Name == f.Name }) {
				f.Name += "_" // readers reject a name that clashes with a column
			}
		}
		if slices.ContainsFunc(fields, func(x partitionField) bool { return x.Name == f.Name }) {
			return sqlerr.New(sqlerr.DuplicateColumn, "partition_by names %s more than once", f.Name)
		}
		if f.ID = m.partitionField(f); f.ID == 0 {
			m.LastPartition++
			f.ID = m.LastPartition
		}
		fields = append(fields, f)
	}
	same := func(x partitionSpec) bool { return slices.Equal(x.Fields, fields) }
	if i := slices.IndexFunc(m.Specs, same); i >= 0 {
		l.Spec = m.Specs[i]
	} else {
		l.Spec = partitionSpec{next(m.Specs, func(x partitionSpec) int32 { return x.ID }), fields}
		m.Specs = append(m.Specs, l.Spec)
	}
	m.SpecID = l.Spec.ID
	return nil
}

// partitionField returns the ID of an identical field in an earlier partition spec, or 0 if there
// is none.
func (m *metadata) partitionField(f partitionField) int32 {
	for _, s := range m.Specs {
		for _, old := range s.Fields {
			if old.Source == f.Source && old.Transform == f.Transform && old.Name == f.Name {
				return old.ID
			}
		}
	}
	return 0
}

// setSort sets the default sort order. Order 0 means unsorted.
func (m *metadata) setSort(s *Shape, l *layout) {
	fields := []sortField{}
	for _, i := range s.Sort {
		fields = append(fields, sortField{"identity", l.Schema.Fields[i].ID, "asc", "nulls-last"})
	}
	i := slices.IndexFunc(m.Sorts, func(x sortOrder) bool { return slices.Equal(x.Fields, fields) })
	if i < 0 {
		i = len(m.Sorts)
		m.Sorts = append(m.Sorts, sortOrder{next(m.Sorts, func(x sortOrder) int32 { return x.ID }), fields})
	}
	l.Sort = m.Sorts[i].ID
	m.SortID = l.Sort
}

// kinds returns the Avro types of a spec's fields.
func (m *metadata) kinds(spec *partitionSpec) []string {
	out := make([]string, len(spec.Fields))
	for i, f := range spec.Fields {
		typ := ""
		if fld := m.field(f.Source); fld != nil {
			typ = fld.Type.Name
		}
		out[i] = partitionKind(f.Transform, typ)
	}
	return out
}

// ParsePartition parses a partition field, which is a column name or a transform such as
// year(column).
func ParsePartition(text string, columns []string) (Partition, error) {
	p, name := Partition{Transform: "identity"}, text
	if word, rest, ok := strings.Cut(text, "("); ok && strings.HasSuffix(rest, ")") && !slices.Contains(columns, text) {
		p.Transform, name = strings.ToLower(strings.TrimSpace(word)), strings.TrimSpace(strings.TrimSuffix(rest, ")"))
		if _, ok := transforms[p.Transform]; !ok {
			return p, sqlerr.Unsupported("partition_by " + text).
				WithHint("Specify a column, or the year, month, day or hour of a column, such as 'month(day)'.")
		}
	}
	if p.Column = slices.Index(columns, name); p.Column < 0 {
		return p, sqlerr.New(sqlerr.UndefinedColumn, "column %q does not exist", name)
	}
	return p, nil
}
