package verify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/inspect"
)

// sealedSegment is a segment of the deep store, together with a file that the verifier has built from
// its values. No signature covers the stored metadata, but the cluster's queries rely on it.
type sealedSegment struct {
	record          *pb.Segment
	stored, rebuilt *immutable.Segment
}

// errOtherIndexes reports that a file's indexes cannot be rebuilt for comparison, because the file
// stores only a hash of their options.
var errOtherIndexes = errors.New("its indexes could not be verified, because the file was built with other index options than the table has now")

// compare returns an error if the stored metadata does not describe the rows.
func (s *sealedSegment) compare(ctx context.Context) error {
	if err := s.compareColumns(); err != nil {
		return err
	}
	if err := inspect.CheckStatistics(ctx, s.stored); err != nil {
		return err
	}
	if field := s.differingField(); field != "" {
		return fmt.Errorf("the cluster state and the segment file disagree on the %s", field)
	}
	err := s.compareIndexes()
	if err != nil && !s.sameIndexOptions() {
		return errOtherIndexes
	}
	return err
}

// sameIndexOptions reports whether both files were built with the same index options. The options refer
// to columns by name, so equal hashes prove nothing once a name has passed to another column.
func (s *sealedSegment) sameIndexOptions() bool {
	stored, rebuilt := s.stored.Metadata(), s.rebuilt.Metadata()
	for _, was := range stored.Columns {
		tookName := func(now segment.ColumnMeta) bool { return now.Name == was.Name && now.ID != was.ID }
		if !segment.Hidden(was.ID) && slices.ContainsFunc(rebuilt.Columns, tookName) {
			return false
		}
	}
	return stored.Layout == rebuilt.Layout
}

// compareColumns checks that the stored file has the columns of its schema version.
func (s *sealedSegment) compareColumns() error {
	visible := func(file *immutable.Segment) []segment.ColumnMeta {
		return slices.DeleteFunc(slices.Clone(file.Metadata().Columns), func(c segment.ColumnMeta) bool { return segment.Hidden(c.ID) })
	}
	if !slices.EqualFunc(visible(s.stored), visible(s.rebuilt), func(a, b segment.ColumnMeta) bool { return a.ID == b.ID && a.Type == b.Type }) {
		return errors.New("the columns of the file do not match the table's schema")
	}
	return nil
}

// differingField names a field of the segment's record that does not match the file, or returns "".
func (s *sealedSegment) differingField() string {
	r, m := s.record, *s.stored.Metadata()
	clusterview.CompleteMetadata(&m, r)
	switch {
	case r.Bytes != s.stored.SizeBytes() || r.Crc != crc32c.Sum(s.stored.Raw()):
		return "size or checksum"
	case r.Name != m.Name || r.TableId != m.TableID || r.SchemaVersion != m.SchemaVersion:
		return "name, table or schema version"
	case !m.Streamed || r.Partition != m.Partition || r.FirstSeq != m.FirstSeq || !s.coversRows():
		return "bucket or row numbers"
	case r.Rows != uint64(m.NumDocs):
		return "row count"
	case r.RowSum != m.RowSum || r.RowSum != s.rebuilt.Metadata().RowSum:
		return "row checksum"
	case r.HasTime != m.HasTime || r.HasTime && (r.MinTime != m.MinTime || r.MaxTime != m.MaxTime):
		return "time range"
	case len(r.ColumnStats) > 0 && !s.hasColumnStats():
		return "column statistics"
	}
	return ""
}

// coversRows reports whether the record's range of sequence numbers includes those of all rows.
func (s *sealedSegment) coversRows() bool {
	seqs, first := s.rebuilt.Metadata().Column(segment.SeqColumnID), s.record.FirstSeq
	return seqs == nil || !seqs.HasRange || first <= uint64(seqs.Min.I) && uint64(seqs.Max.I) < first+clusterstate.SeqCount(s.record)
}

// hasColumnStats reports whether the record's statistics, by which brokers prune, are those of the file.
func (s *sealedSegment) hasColumnStats() bool {
	stats, err := segment.DecodeStats(s.record.ColumnStats)
	if err != nil {
		return false
	}
	partitions := map[uint32]*segment.Partitions{}
	for _, c := range stats.Columns {
		if c.Partitions == nil {
			continue
		}
		if partitions[c.ID], err = segment.FindPartitions(s.rebuilt, c.ID, c.Partitions.Partitioning); err != nil || partitions[c.ID] == nil {
			return false
		}
	}
	return bytes.Equal(s.record.ColumnStats, segment.EncodeStats(s.stored.Metadata(), partitions))
}

// compareIndexes checks everything that the stored file derives from its values: indexes, zone maps,
// hidden columns and star-trees. Builds are deterministic, so their bytes must equal the rebuilt ones.
// Columns without derived data may have any encoding.
func (s *sealedSegment) compareIndexes() error {
	stored, rebuilt := s.stored.Directory(), s.rebuilt.Directory()
	for i := range stored.Columns {
		c := &stored.Columns[i]
		if !hasDerivedData(c) {
			continue
		}
		at := slices.IndexFunc(rebuilt.Columns, func(r format.Column) bool { return r.Meta.ID == c.Meta.ID })
		if at < 0 || !s.sameColumn(*c, rebuilt.Columns[at]) {
			return fmt.Errorf("the indexes of column %q do not match the rows", c.Meta.Name)
		}
	}
	if len(stored.StarTrees) > 0 && !slices.EqualFunc(stored.StarTrees, rebuilt.StarTrees, s.sameTree) {
		return errors.New("a star-tree does not match the rows")
	}
	return nil
}

func hasDerivedData(c *format.Column) bool {
	return segment.Hidden(c.Meta.ID) && c.Meta.ID != segment.SeqColumnID || c.Meta.JSON != nil || c.Child != nil ||
		slices.ContainsFunc(c.Buffers, func(b format.Buffer) bool { return b.Role.Optional() })
}

func (s *sealedSegment) sameBuffer(stored, rebuilt format.Buffer) bool {
	return stored.Role == rebuilt.Role && bytes.Equal(stored.Params, rebuilt.Params) &&
		bytes.Equal(s.stored.Raw()[stored.Offset:][:stored.Length], s.rebuilt.Raw()[rebuilt.Offset:][:rebuilt.Length])
}

func (s *sealedSegment) sameColumn(stored, rebuilt format.Column) bool {
	if (stored.Child == nil) != (rebuilt.Child == nil) || stored.ChildRows != rebuilt.ChildRows ||
		stored.Child != nil && !s.sameColumn(*stored.Child, *rebuilt.Child) {
		return false
	}
	// The rebuilt column may have more indexes, which were created later.
	for _, b := range stored.Buffers {
		if other := rebuilt.Buffer(b.Role); other == nil || !s.sameBuffer(b, *other) {
			return false
		}
	}
	return bytes.Equal(encodeEntry(stored), encodeEntry(rebuilt))
}

// encodeEntry encodes a column's directory entry without its buffers, its child and its name, which
// ALTER TABLE may have changed.
func encodeEntry(c format.Column) []byte {
	meta := *c.Meta
	meta.Name, c.Meta, c.Buffers, c.Child = "", &meta, nil, nil
	return format.AppendFooter(nil, &format.Footer{Meta: &segment.Metadata{}, Columns: []format.Column{c}})
}

func (s *sealedSegment) sameTree(stored, rebuilt format.StarTree) bool {
	return reflect.DeepEqual(stored.Meta, rebuilt.Meta) && s.sameBuffer(stored.Nodes, rebuilt.Nodes) &&
		slices.EqualFunc(stored.Dimensions, rebuilt.Dimensions, s.sameColumn) &&
		slices.EqualFunc(slices.Concat(stored.Metrics...), slices.Concat(rebuilt.Metrics...), s.sameColumn)
}
