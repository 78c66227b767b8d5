package pinotconf

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// CheckChange rejects config changes that are not allowed on a live table. Indexes, stream
// connection settings, retention and replication may change, and a table may gain a time column.
func CheckChange(old, next *schema.TableConfig) error {
	var errs []error
	refuse := func(changed bool, format string, args ...any) {
		if changed {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	refuse(old.TimeColumn != next.TimeColumn && old.TimeColumn != "",
		"segmentsConfig.timeColumnName cannot change from %q to %q: sealed segments depend on it", old.TimeColumn, next.TimeColumn)
	refuse(!slices.Equal(old.ArrivalColumns, next.ArrivalColumns),
		"ingestionConfig: the record timestamp columns cannot change: replayed records would produce different rows")
	if added := max(next.Buckets, 1) - max(old.Buckets, 1); old.Model().Versioned() {
		refuse(added != 0 || !slices.Equal(old.BucketKey, next.BucketKey),
			"buckets cannot change in this way, because the rows must be rewritten: use a separate ALTER TABLE … SET (buckets = …, bucket_key = …)")
	} else {
		refuse(added < 0, "buckets cannot decrease in a table that assigns rows to buckets at random")
	}
	refuse(old.MaxRecordSize != next.MaxRecordSize,
		"%s cannot change: replayed records would produce different rows", keyMaxRecord)
	changesVersions := !reflect.DeepEqual(old.Upsert, next.Upsert) || !reflect.DeepEqual(old.Dedup, next.Dedup)
	gainsTimeColumn := old.TimeColumn == "" && next.TimeColumn != ""
	refuse(changesVersions && gainsTimeColumn,
		"segmentsConfig.timeColumnName cannot be added, because the table would start to compare the rows of a key by it; "+
			"a retention period works without a time column")
	refuse(changesVersions && !gainsTimeColumn,
		"upsertConfig and dedupConfig cannot change, because they determine which existing rows are visible; create a new table")
	metric := old.Ingestion.CombinesDifferently(&next.Ingestion)
	refuse(metric != "", "ingestionConfig.aggregationConfigs: the aggregation of %q cannot change: existing rows are already aggregated", metric)
	if old.Stream != nil && next.Stream != nil {
		refuse(old.Stream.Kind != next.Stream.Kind, "streamType cannot change from %s to %s: create a new table", old.Stream.Kind, next.Stream.Kind)
		refuse(old.Stream.Kind == "s3" && old.Stream.Topic != next.Stream.Topic,
			"stream.s3.topic.name cannot change from %s to %s: offsets refer to files in the current location; create a new table",
			old.Stream.Topic, next.Stream.Topic)
		refuse(old.Stream.Kind == "s3" && !keepsRecordNumbers(old.Stream, next.Stream),
			"stream.s3.format cannot change, and stream.s3.columns cannot be added or removed: offsets count the records of a file; create a new table")
		refuse(old.Stream.Writable != next.Stream.Writable, "%s cannot change after the table is created; create a new table", keyWritable)
		refuse(old.Stream.Decoder != next.Stream.Decoder || old.Stream.Format != next.Stream.Format,
			"the decoder cannot change: replayed records would produce different rows")
		refuse(old.Stream.Metadata && !next.Stream.Metadata, "metadata.populate cannot be disabled: replayed records would produce different rows")
		refuse(!keepsPartitions(old.Stream, next.Stream),
			"partition.ids cannot exclude partitions that it has included, because the table would keep reading them; create a new table")
		refuse(!keepsTopics(old.Stream, next.Stream),
			"streamConfigMaps: streams can be added only at the end, because their positions determine partition numbers")
	}
	if err := checkTemporal(old.Temporal, next.Temporal); err != nil {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// keepsRecordNumbers reports whether two S3 streams divide a file into the same records. With the property columns,
// the first line of a CSV file is a record, not a header.
func keepsRecordNumbers(old, next *schema.StreamConfig) bool {
	layout := func(s *schema.StreamConfig) (format string, namesColumns bool) {
		for key, value := range s.Properties {
			switch schema.S3PropertyName(key) {
			case "format":
				format = strings.ToLower(value)
			case "columns":
				namesColumns = true
			}
		}
		return format, namesColumns
	}
	oldFormat, oldNames := layout(old)
	nextFormat, nextNames := layout(next)
	return oldFormat == nextFormat && oldNames == nextNames
}

// keepsPartitions reports whether each stream of next selects at least the partitions that it did in old.
func keepsPartitions(old, next *schema.StreamConfig) bool {
	was, is := old.All(), next.All()
	for i := range min(len(was), len(is)) {
		before, errBefore := schema.ParsePartitionSet(was[i].PartitionSubset())
		after, errAfter := schema.ParsePartitionSet(is[i].PartitionSubset())
		if errBefore == nil && errAfter == nil && !after.Covers(before) { // the source reports an invalid list
			return false
		}
	}
	return true
}

// keepsTopics reports whether a multi-stream table keeps its existing topics in order. Partition
// numbers depend on that order.
func keepsTopics(old, next *schema.StreamConfig) bool {
	was, is := old.All(), next.All()
	return len(was)+len(is) == 2 ||
		len(is) >= len(was) && slices.EqualFunc(was, is[:len(was)], func(a, b *schema.StreamConfig) bool { return a.Topic == b.Topic })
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
func RenameColumn(s *schema.Schema, i int, name string, rename schema.ExpressionRenamer) error {
	r := &renamer{old: s.Fields[i].Name, now: name, rename: rename}
	s.Checks, s.UniqueIndexes = slices.Clone(s.Checks), slices.Clone(s.UniqueIndexes)
	for k := range s.Checks {
		s.Checks[k].Expression = r.expression(s.Checks[k].Expression, schema.ColumnExpression)
	}
	for k := range s.UniqueIndexes {
		x := &s.UniqueIndexes[k]
		x.Parts, x.Where = slices.Clone(x.Parts), r.expression(x.Where, schema.ColumnExpression)
		for j, part := range x.Parts {
			x.Parts[j] = r.expression(part, schema.ColumnExpression)
		}
	}
	for k := range s.Fields {
		f := &s.Fields[k]
		f.Transform = r.expression(f.Transform, schema.RecordExpression)
		if f.Identity == schema.GeneratedStored {
			f.Computed = r.expression(f.Computed, schema.ColumnExpression)
		}
	}
	s.RenameFields(map[string]string{r.old: name})
	return r.err
}

// CheckField rejects column changes that are not allowed on a live table. Sealed rows keep their
// original type and format and are cast at query time.
func CheckField(old, next *schema.Field) error {
	was, is := *old, *next
	refuse := func(what string, from, to any) error {
		return fmt.Errorf("cannot change %s of column %q from %v to %v: stored values would be misinterpreted", what, old.Name, from, to)
	}
	switch {
	case was.Type != is.Type && !schema.Widens(was.Type, is.Type):
		return fmt.Errorf("cannot change column %q from %s to %s: the values cannot be converted without loss",
			old.Name, schema.DataTypeName(was.Type), schema.DataTypeName(is.Type))
	case is.TimeDigits() < was.TimeDigits():
		return refuse("the precision", was.TimeDigits(), is.TimeDigits())
	case was.Role != is.Role && (was.Role == schema.DateTime || is.Role == schema.DateTime):
		return refuse("the role", was.Role, is.Role)
	case was.Format != is.Format && !is.Type.Elem().IsTime(): // the format of a timestamp applies only to its input
		return refuse("the format", was.Format, is.Format)
	case was.Missing != is.Missing:
		return refuse("the missingValue", strconv.Quote(was.Missing), strconv.Quote(is.Missing))
	case !was.NotNull && is.NotNull:
		return fmt.Errorf("column %q cannot become notNull: existing rows may contain NULL", old.Name)
	}
	return nil
}
