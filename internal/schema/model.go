package schema

import "slices"

// Model says how a table identifies and changes rows. It selects the strategy for SQL writes
// (broker/stmt/dml), routing (broker/scatter) and row visibility (server/visibility). It is derived
// from the config and never stored.
type Model uint8

// The table models.
const (
	// ModelAppend has no enforced primary key. Deleted rows are recorded in delete bitmaps.
	ModelAppend Model = iota
	// ModelKeyed is ModelAppend with a primary key that brokers enforce on write. It has no stream.
	ModelKeyed
	// ModelUpsert stores every row of a stream, and servers select one row per primary key on read.
	// It includes dedup tables, which select the first row instead of the last.
	ModelUpsert
	// ModelTemporal stores events, which servers resolve into versions by valid and system time.
	ModelTemporal
)

// modelTraits are the answers that the methods of Model give.
type modelTraits struct {
	versioned, uniquePrimaryKey, keyIndex, history, truncate, rowLocks bool
}

// traits has an entry for every model. Code outside this package compares a Model with a constant only
// to select the model's strategy or to use its config.
var traits = [...]modelTraits{
	ModelAppend:   {truncate: true, rowLocks: true},
	ModelKeyed:    {uniquePrimaryKey: true, truncate: true, rowLocks: true},
	ModelUpsert:   {versioned: true, uniquePrimaryKey: true, keyIndex: true},
	ModelTemporal: {versioned: true, history: true, truncate: true, rowLocks: true},
}

// Versioned reports whether a row is changed by appending a new version of it, instead of through a
// delete bitmap. A row can then be superseded by a row in another segment, so all segments of a table
// partition must be on the same server, and be read, purged and expired together.
func (m Model) Versioned() bool { return traits[m].versioned }

// UniquePrimaryKey reports whether the primary key identifies a row in the results of queries.
func (m Model) UniquePrimaryKey() bool { return traits[m].uniquePrimaryKey }

// HasKeyIndex reports whether servers keep a primary-key index of each partition (server/pkindex), which
// decides whether a row is visible.
func (m Model) HasKeyIndex() bool { return traits[m].keyIndex }

// KeepsHistory reports whether every write is a numbered commit, as of which the table can be read. No
// statement but ERASE and EXPIRE then removes a stored row.
func (m Model) KeepsHistory() bool { return traits[m].history }

// SupportsTruncate reports whether the TRUNCATE statement can empty the table.
func (m Model) SupportsTruncate() bool { return traits[m].truncate }

// SupportsRowLocks reports whether SELECT … FOR UPDATE can protect rows from concurrent SQL writes.
func (m Model) SupportsRowLocks() bool { return traits[m].rowLocks }

// Source says how rows reach a table's consuming segments, and selects a server's ingestion path
// (server/consume). Files are not a source: a file load adds sealed segments, and tables of every
// source can have them.
type Source uint8

// The table sources.
const (
	// SourceSQL means that the table has no stream and is written with SQL or batch loads. Servers
	// ingest the committed SQL writes from the table's write partitions (see Bucket).
	SourceSQL Source = iota
	// SourceStream has one consumer for each stream partition, and rejects SQL writes.
	SourceStream
	// SourceStreamAndSQL accepts both stream records and SQL writes. Package server/feed commits
	// the records in the same way as SQL writes, which puts both in a single order. Temporal tables,
	// writable upsert tables and upsert tables of change events use it.
	SourceStreamAndSQL
)

// HasStream reports whether the table ingests from a stream, with or without SQL writes.
func (s Source) HasStream() bool { return s != SourceSQL }

// AcceptsSQL reports whether SQL statements can write to the table. All of its new rows then pass through
// commits to its write partitions, even those of a stream. A hybrid table, which consists of two tables,
// accepts no SQL writes regardless of their sources.
func (s Source) AcceptsSQL() bool { return s != SourceStream }

// Model returns the table model, or ModelAppend if c is nil. It is not a cached field because
// configs are also built as literals, and are inspected while they are being parsed.
func (c *TableConfig) Model() Model {
	switch {
	case c == nil:
		return ModelAppend
	case c.Temporal != nil:
		return ModelTemporal
	case c.UniqueKey:
		return ModelKeyed
	case c.Upsert != nil || c.Dedup != nil:
		return ModelUpsert
	}
	return ModelAppend
}

// Source returns the table source, or SourceSQL if c is nil.
func (c *TableConfig) Source() Source {
	switch {
	case c == nil || c.Stream == nil:
		return SourceSQL
	case c.Temporal != nil || c.Stream.Writable || c.AppliesChanges():
		return SourceStreamAndSQL
	}
	return SourceStream
}

// Model returns the model of the table's config, or ModelAppend if t is nil.
func (t *Table) Model() Model {
	if t == nil {
		return ModelAppend
	}
	return t.Config.Model()
}

// Source returns the source of the table's config.
func (t *Table) Source() Source { return t.Config.Source() }

// MergeCanFail reports whether servers merge a column of t with a strategy whose result can overflow.
func (t *Table) MergeCanFail() bool {
	return t.MergesRows() && slices.ContainsFunc(t.MergedBy(), func(s Strategy) bool { return s == Append || s == Union || s == Increment })
}

// MergesRows reports whether servers merge each new row with its key's previous row. That is the
// case for partial upserts and multiple comparison columns.
func (t *Table) MergesRows() bool {
	u := t.Config.Upsert
	return u != nil && (u.Partial || len(u.Comparisons) > 0) && t.Model() == ModelUpsert
}

// InsertOverwrites reports whether a write can change or yield to a stored row that it has not read,
// because the table resolves rows with the same key by itself.
func (t *Table) InsertOverwrites() bool { return t.Model().Versioned() || t.Config.Overwrites() }

// CanRollUp reports whether background tasks may combine rows, which also rounds their times and sums
// their metrics. That would bypass key constraints and the resolution of versions.
func (t *Table) CanRollUp() bool { return !t.Model().Versioned() && !t.HasKeyConstraints() }
