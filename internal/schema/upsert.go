package schema

import "slices"

// UpsertConfig makes each row supersede the previous row with its primary key. All rows of a key
// must be in one stream partition.
type UpsertConfig struct {
	// Partial merges each row with the previous one, using Strategies by column and Default for the
	// rest.
	Partial    bool                `json:",omitempty"`
	Strategies map[string]Strategy `json:",omitempty"`
	Default    Strategy            `json:",omitempty"`
	// Compare is the comparison column. A late row with a lower value is ignored. "" means arrival
	// order.
	Compare string `json:",omitempty"`
	// Comparisons lists several comparison columns, and is used instead of Compare when each stream
	// producer orders its updates by a different column. A new row is compared with the stored row
	// only on the comparison columns that it sets. The other comparison columns keep their stored
	// values.
	Comparisons []string `json:",omitempty"`
	// Deleted is a BOOLEAN column that marks tombstones.
	Deleted string `json:",omitempty"`
	// TTL bounds the size of the primary-key index. A key is evicted once its value in the
	// comparison column is more than TTL below the largest value seen. DeletedTTL is the same for
	// deleted keys. 0 disables eviction.
	TTL        float64 `json:",omitempty"`
	DeletedTTL float64 `json:",omitempty"`
}

// ComparedBy reports whether column is a comparison column.
func (u *UpsertConfig) ComparedBy(column string) bool {
	return column == u.Compare || slices.Contains(u.Comparisons, column)
}

// DedupConfig drops rows whose primary key was already seen.
type DedupConfig struct {
	// Time is the column against which TTL is measured, like UpsertConfig.Compare.
	Time string  `json:",omitempty"`
	TTL  float64 `json:",omitempty"`
}

// Overwrites reports whether the table has both an enforced primary key and an upsert or dedup
// config. An INSERT of an existing key then updates the row (upsert) or is skipped (dedup) instead
// of failing.
func (c *TableConfig) Overwrites() bool { return (c.Upsert != nil || c.Dedup != nil) && c.UniqueKey }

// PartialUpsert reports whether a new row is merged with the stored row of its key, by servers or by
// brokers.
func (c *TableConfig) PartialUpsert() bool { return c.Upsert != nil && c.Upsert.Partial }

// TombstoneColumn returns the name of the column that marks a row as the deletion of its key, or "".
func (c *TableConfig) TombstoneColumn() string {
	if c.Upsert == nil {
		return ""
	}
	return c.Upsert.Deleted
}

// ReadsChanges reports whether the records of the table's stream are change events of a database.
func (c *TableConfig) ReadsChanges() bool { return c.Stream != nil && c.Stream.Decoder == "debezium" }

// AppliesChanges reports whether change events replace and delete the table's rows, instead of being
// stored one after the other. Package server/feed then puts them in source order and restores the values
// that they omit.
func (c *TableConfig) AppliesChanges() bool {
	return c.ReadsChanges() && (c.Upsert != nil || c.Temporal != nil)
}

// AppliesTruncate reports whether a TRUNCATE event in the table's CDC stream empties the table. The
// event is stored as a tombstone with a NULL primary key. That requires a NOT NULL key column, so
// that no ordinary row can be mistaken for it.
func (t *Table) AppliesTruncate() bool {
	return t.Config.ReadsChanges() && t.Config.TombstoneColumn() != "" && len(t.Config.Upsert.Comparisons) == 0 &&
		slices.ContainsFunc(t.Schema.Fields, func(f Field) bool { return f.NotNull && slices.Contains(t.Schema.PrimaryKey, f.Name) })
}

// MergedBy returns each column's partial upsert strategy, or "" if the column is not merged.
func (t *Table) MergedBy() []Strategy {
	out := make([]Strategy, len(t.Schema.Fields))
	for i := range out {
		out[i] = t.mergeStrategy(t.Schema.Fields[i].Name)
	}
	return out
}

func (t *Table) mergeStrategy(column string) Strategy {
	u := t.Config.Upsert
	switch {
	case slices.Contains(u.Comparisons, column):
		return Overwrite
	case !u.Partial || column == u.Compare || column == u.Deleted || slices.Contains(t.Schema.PrimaryKey, column):
		return ""
	}
	if s, own := u.Strategies[column]; own {
		return s
	}
	return u.Default
}

// OmittedAsNull reports whether a write that omits field i gives it NULL instead of its default, so that
// a partial upsert keeps the stored value. The key, comparison and tombstone columns are not merged, so
// they get their defaults.
func (t *Table) OmittedAsNull(i int) bool {
	return t.Config.PartialUpsert() && !t.Schema.Fields[i].NotNull && t.mergeStrategy(t.Schema.Fields[i].Name) != ""
}

// Strategy defines how a partial upsert merges the old and new value.
type Strategy string

// Pinot's merge strategies. Except with ForceOverwrite, merging with NULL yields the other value.
const (
	Overwrite      Strategy = "OVERWRITE"
	ForceOverwrite Strategy = "FORCE_OVERWRITE" // NULL overwrites too
	Ignore         Strategy = "IGNORE"          // keeps the old value
	Increment      Strategy = "INCREMENT"       // adds the new value to the old one
	Append         Strategy = "APPEND"          // concatenates the old and new lists
	Union          Strategy = "UNION"           // Append without duplicates
	Max            Strategy = "MAX"
	Min            Strategy = "MIN"
)
