package schema

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// CheckChange rejects config changes that are not allowed on a live table. Indexes, stream
// connection settings, retention and replication may change.
func CheckChange(old, next *TableConfig) error {
	var errs []error
	refuse := func(changed bool, format string, args ...any) {
		if changed {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	refuse(old.TimeColumn != next.TimeColumn,
		"segmentsConfig.timeColumnName cannot change from %q to %q: sealed segments depend on it", old.TimeColumn, next.TimeColumn)
	refuse(!slices.Equal(old.ArrivalColumns, next.ArrivalColumns),
		"ingestionConfig: the record timestamp columns cannot change: replayed records would produce different rows")
	refuse(old.MaxRecordSize != next.MaxRecordSize,
		"%s cannot change: replayed records would produce different rows", keyMaxRecord)
	refuse(!reflect.DeepEqual(old.Upsert, next.Upsert) || !reflect.DeepEqual(old.Dedup, next.Dedup),
		"upsertConfig and dedupConfig cannot change, because they determine which existing rows are visible; create a new table")
	for _, a := range old.Ingestion.Aggregations {
		now, stays := next.Ingestion.Combines()[a.Column]
		refuse(stays && now != a.Combine, "ingestionConfig.aggregationConfigs: the aggregation of %q cannot change from %s: existing rows are already aggregated", a.Column, a.Combine)
	}
	if old.Stream != nil && next.Stream != nil {
		refuse(old.Stream.Kind != next.Stream.Kind, "streamType cannot change from %s to %s: create a new table", old.Stream.Kind, next.Stream.Kind)
		refuse(old.Stream.Kind == "s3" && old.Stream.Topic != next.Stream.Topic,
			"stream.s3.topic.name cannot change from %s to %s: offsets refer to files in the current location; create a new table", old.Stream.Topic, next.Stream.Topic)
		refuse(old.Stream.Writable != next.Stream.Writable, "%s cannot change after the table is created; create a new table", keyWritable)
		refuse(old.Stream.Decoder != next.Stream.Decoder || old.Stream.Format != next.Stream.Format, "the decoder cannot change: replayed records would produce different rows")
		refuse(old.Stream.Metadata && !next.Stream.Metadata, "metadata.populate cannot be disabled: replayed records would produce different rows")
		refuse(!keepsTopics(old.Stream, next.Stream), "streamConfigMaps: streams can be added only at the end, because their positions determine partition numbers")
	}
	if err := checkTemporal(old.Temporal, next.Temporal); err != nil {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// keepsTopics reports whether a multi-stream table keeps its existing topics in order. Partition
// numbers depend on that order.
func keepsTopics(old, next *StreamConfig) bool {
	was, is := old.All(), next.All()
	return len(was)+len(is) == 2 ||
		len(is) >= len(was) && slices.EqualFunc(was, is[:len(was)], func(a, b *StreamConfig) bool { return a.Topic == b.Topic })
}

// ResumeLast resumes a stopped partition at the first available record after the last consumed one.
const ResumeLast = "lastConsumed"

// ParseResume parses the position at which to resume a stopped partition. An empty string means
// ResumeLast.
func ParseResume(text string) (string, error) {
	switch low := strings.ToLower(text); low {
	case "", strings.ToLower(ResumeLast):
		return ResumeLast, nil
	case "smallest", "earliest":
		return "smallest", nil
	case "largest", "latest":
		return "largest", nil
	default:
		if strings.HasPrefix(low, "offset:") && len(low) > len("offset:") || isTimestamp(text) {
			return text, nil
		}
	}
	return "", fmt.Errorf("%q must be lastConsumed, smallest, largest, a timestamp such as 2024-05-01T00:00:00Z, or offset:<position>", text)
}

// RenameColumn renames field i, including in keys and stored expressions. The field is still read from
// its old key in input records.
func RenameColumn(s *Schema, i int, name string, rename ExpressionRenamer) error {
	r := &renamer{old: s.Fields[i].Name, now: name, rename: rename}
	s.Checks, s.UniqueIndexes = slices.Clone(s.Checks), slices.Clone(s.UniqueIndexes)
	for k := range s.Checks {
		s.Checks[k].Expression = r.expression(s.Checks[k].Expression, ColumnExpression)
	}
	for k := range s.UniqueIndexes {
		x := &s.UniqueIndexes[k]
		x.Parts, x.Where = slices.Clone(x.Parts), r.expression(x.Where, ColumnExpression)
		for j, part := range x.Parts {
			x.Parts[j] = r.expression(part, ColumnExpression)
		}
	}
	for k := range s.Fields {
		f := &s.Fields[k]
		f.Transform = r.expression(f.Transform, RecordExpression)
		if f.Identity == GeneratedStored {
			f.Computed = r.expression(f.Computed, ColumnExpression)
		}
	}
	s.renameFields(map[string]string{r.old: name})
	return r.err
}

// UseCurrentNames gives the fields of an older schema version the names that they have today.
// names maps old names to current ones. Expressions keep their text: see ExpressionNames.
func (s *Schema) UseCurrentNames(names map[string]string) {
	if len(names) > 0 {
		s.renameFields(names)
		s.ExpressionNames = names
	}
}

// renameFields applies all renames at once, so that two columns can swap their names.
func (s *Schema) renameFields(names map[string]string) {
	s.renameKeys(names)
	for i := range s.Fields {
		f := &s.Fields[i]
		if name, ok := names[f.Name]; ok {
			f.Path, f.Name = cmp.Or(f.Path, keyPath(f.Name)), name
		}
	}
}

// keyPath returns the JSON path of a top-level key.
func keyPath(key string) string {
	switch {
	case !strings.ContainsAny(key, ".[]$*"):
		return key
	case strings.Contains(key, "'"):
		return `$["` + key + `"]`
	}
	return "$['" + key + "']"
}

// CheckField rejects column changes that are not allowed on a live table. Sealed rows keep their
// original type and format and are cast at query time.
func CheckField(old, next *Field) error {
	was, is := *old, *next
	refuse := func(what string, from, to any) error {
		return fmt.Errorf("cannot change %s of column %q from %v to %v: stored values would be misinterpreted", what, old.Name, from, to)
	}
	switch {
	case was.Type != is.Type && !Widens(was.Type, is.Type):
		return fmt.Errorf("cannot change column %q from %s to %s: the values cannot be converted without loss",
			old.Name, dataTypeName(was.Type), dataTypeName(is.Type))
	case is.TimeDigits() < was.TimeDigits():
		return refuse("the precision", was.TimeDigits(), is.TimeDigits())
	case was.Role != is.Role && (was.Role == DateTime || is.Role == DateTime):
		return refuse("the role", was.Role, is.Role)
	case was.Format != is.Format:
		return refuse("the format", was.Format, is.Format)
	case !was.NotNull && is.NotNull:
		return fmt.Errorf("column %q cannot become notNull: existing rows may contain NULL", old.Name)
	}
	return nil
}

// widenings maps each type to the types that it converts to without loss.
var widenings = map[TypeID][]TypeID{
	TypeInt16:   {TypeInt32, TypeInt64, TypeFloat32, TypeFloat64, TypeNumeric},
	TypeInt32:   {TypeInt64, TypeFloat64, TypeNumeric},
	TypeInt64:   {TypeNumeric},
	TypeFloat32: {TypeFloat64},
	TypeVarchar: {TypeText},
	TypeSymbol:  {TypeText, TypeVarchar},
	TypeText:    {TypeVarchar},
}

// Widens reports whether every value of from is representable in to.
func Widens(from, to Type) bool {
	if from.List != to.List {
		return false
	}
	if from.ID == to.ID && (from.ID == TypeChar || from.ID == TypeBit) { // Values have a fixed length.
		return from == to
	}
	if from.ID == to.ID {
		wider := to.Length == 0 || from.Length != 0 && from.Length <= to.Length
		return wider && (to.Precision == 0 || from.Precision != 0 && from.Scale == to.Scale && from.Precision <= to.Precision)
	}
	return slices.Contains(widenings[from.ID], to.ID) && to.Precision == 0 && to.Length == 0
}
