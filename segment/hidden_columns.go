package segment

import "github.com/alluviumdb/alluvium/internal/schema"

// hiddenColumns is the first id of the hidden columns, which hold row sequence numbers (`_seq`),
// the truncated times of timestamp indexes, computed star-tree dimensions and jsonb sub-columns.
// Hidden columns are not in the schema and do not contribute to the segment's row checksum (RowSum).
const hiddenColumns = 1 << 31

// maxDerivable limits the ids of columns that can have a timestamp index, because the ids of the
// index's hidden columns are derived from the column id.
const maxDerivable = 1 << 26

// NoGranularity is above all granularities. It keeps the ids of ComputedColumnID apart from those of TruncatedColumnID.
const NoGranularity = 15

// Hidden reports whether columnID identifies a hidden column.
func Hidden(columnID uint32) bool { return columnID >= hiddenColumns }

// TruncatedColumnID returns the id of the hidden column that holds a column's times truncated to
// granularity g. ok is false if columnID is too large to derive such an id.
func TruncatedColumnID(columnID uint32, g schema.Granularity) (id uint32, ok bool) {
	return hiddenColumns | columnID<<4 | uint32(g), columnID < maxDerivable
}

// TruncatedColumnName returns Pinot's name for a timestamp index column, such as "$ts$DAY".
func TruncatedColumnName(column string, g schema.Granularity) string {
	return "$" + column + "$" + g.String()
}

// ComputedColumnID returns the id of the hidden column that holds a segment's computed star-tree
// dimension number n, counted from 0 without gaps. The column's name is StarTreeExpression.Key.
func ComputedColumnID(n int) uint32 {
	return hiddenColumns | uint32(n)<<4 | NoGranularity
}
