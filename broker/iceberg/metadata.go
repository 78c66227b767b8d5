package iceberg

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// metadata is Iceberg's table metadata file. Every change writes a new version.
type metadata struct {
	FormatVersion       int               `json:"format-version"`
	UUID                string            `json:"table-uuid"`
	Location            string            `json:"location"`
	LastSequence        int64             `json:"last-sequence-number"`
	LastUpdated         int64             `json:"last-updated-ms"`
	LastColumn          int32             `json:"last-column-id"`
	SchemaID            int32             `json:"current-schema-id"`
	Schemas             []tableSchema     `json:"schemas"`
	SpecID              int32             `json:"default-spec-id"`
	Specs               []partitionSpec   `json:"partition-specs"`
	LastPartition       int32             `json:"last-partition-id"`
	SortID              int32             `json:"default-sort-order-id"`
	Sorts               []sortOrder       `json:"sort-orders"`
	Properties          map[string]string `json:"properties"`
	Current             *int64            `json:"current-snapshot-id,omitempty"`
	Refs                map[string]ref    `json:"refs"`
	Snapshots           []snapshot        `json:"snapshots"`
	Log                 []logEntry        `json:"snapshot-log"`
	Before              []metadataEntry   `json:"metadata-log"`
	Statistics          json.RawMessage   `json:"statistics,omitempty"`
	PartitionStatistics json.RawMessage   `json:"partition-statistics,omitempty"`
}

type tableSchema struct {
	Type   string  `json:"type"` // always "struct"
	ID     int32   `json:"schema-id"`
	Fields []field `json:"fields"`
	Keys   []int32 `json:"identifier-field-ids,omitempty"`
}

// field is a column. All exported fields are optional, so that the schema can always evolve.
type field struct {
	ID       int32     `json:"id"`
	Name     string    `json:"name"`
	Required bool      `json:"required"`
	Type     fieldType `json:"type"`
	Doc      string    `json:"doc,omitempty"`
}

// fieldType is a primitive type or, if the field ID Element is set, a list of that type. other
// preserves types that other programs have added.
type fieldType struct {
	Name    string
	Element int32
	other   json.RawMessage
}

// listType is the JSON form of a list type.
type listType struct {
	Type     string `json:"type"` // always "list"
	ID       int32  `json:"element-id"`
	Element  string `json:"element"`
	Required bool   `json:"element-required"`
}

// MarshalJSON implements json.Marshaler.
func (t fieldType) MarshalJSON() ([]byte, error) {
	switch {
	case t.other != nil:
		return t.other, nil
	case t.Element > 0:
		return json.Marshal(listType{"list", t.Element, t.Name, false})
	}
	return json.Marshal(t.Name)
}

// UnmarshalJSON implements json.Unmarshaler.
func (t *fieldType) UnmarshalJSON(b []byte) error {
	var l listType
	if json.Unmarshal(b, &t.Name) == nil {
		return nil
	}
	if json.Unmarshal(b, &l) == nil && l.Type == "list" {
		t.Name, t.Element = l.Element, l.ID
		return nil
	}
	t.other = slices.Clone(b)
	return nil
}

type partitionSpec struct {
	ID     int32            `json:"spec-id"`
	Fields []partitionField `json:"fields"`
}

type partitionField struct {
	Source    int32  `json:"source-id"`
	ID        int32  `json:"field-id"`
	Name      string `json:"name"`
	Transform string `json:"transform"`
}

type sortOrder struct {
	ID     int32       `json:"order-id"`
	Fields []sortField `json:"fields"`
}

type sortField struct {
	Transform string `json:"transform"`
	Source    int32  `json:"source-id"`
	Direction string `json:"direction"`
	Nulls     string `json:"null-order"`
}

type snapshot struct {
	ID       int64             `json:"snapshot-id"`
	Parent   *int64            `json:"parent-snapshot-id,omitempty"`
	Sequence int64             `json:"sequence-number"`
	At       int64             `json:"timestamp-ms"`
	List     string            `json:"manifest-list"`
	Summary  map[string]string `json:"summary"`
	Schema   *int32            `json:"schema-id,omitempty"`
}

// ref is a branch or a tag.
type ref struct {
	Snapshot    int64  `json:"snapshot-id"`
	Type        string `json:"type"`
	MinKept     *int64 `json:"min-snapshots-to-keep,omitempty"`
	SnapshotAge *int64 `json:"max-snapshot-age-ms,omitempty"`
	Age         *int64 `json:"max-ref-age-ms,omitempty"`
}

type logEntry struct {
	Snapshot int64 `json:"snapshot-id"`
	At       int64 `json:"timestamp-ms"`
}

type metadataEntry struct {
	File string `json:"metadata-file"`
	At   int64  `json:"timestamp-ms"`
}

// Alluvium's table properties and snapshot summary keys.
const (
	// propertySource holds Shape.Source, propertyColumns the field ID of each Column.Source, and
	// propertyLatest the ID of Alluvium's latest snapshot.
	propertySource  = "alluvium.source"
	propertyColumns = "alluvium.columns"
	propertyLatest  = "alluvium.snapshot"
)

// duplicateFile is the SQLSTATE for a location that holds conflicting data.
const duplicateFile = "58P02"

// mainBranch points to the current snapshot.
const mainBranch = "main"

func newMetadata(uuid, location string) *metadata {
	return &metadata{
		FormatVersion: 2, UUID: uuid, Location: location, LastPartition: firstPartitionField - 1,
		SchemaID: -1, SpecID: -1, SortID: -1, Sorts: []sortOrder{{Fields: []sortField{}}}, Specs: []partitionSpec{}, Schemas: []tableSchema{},
		Properties: map[string]string{}, Refs: map[string]ref{}, Snapshots: []snapshot{}, Log: []logEntry{}, Before: []metadataEntry{},
	}
}

func parseMetadata(name string, data []byte) (*metadata, error) {
	m := &metadata{}
	if err := json.Unmarshal(data, m); err != nil {
		return nil, sqlerr.New(sqlerr.DataCorrupted, "%s: %w", name, err)
	}
	if m.FormatVersion != 2 {
		return nil, sqlerr.Unsupported(fmt.Sprintf("Iceberg format version %d", m.FormatVersion))
	}
	if m.Current != nil && *m.Current == -1 {
		m.Current = nil
	}
	if m.Properties == nil {
		m.Properties = map[string]string{}
	}
	if m.Refs == nil {
		m.Refs = map[string]ref{}
	}
	return m, nil
}

// clone returns a copy whose maps can be modified and whose slices can be appended to.
func (m *metadata) clone() *metadata {
	out := *m
	out.Properties, out.Refs = maps.Clone(m.Properties), maps.Clone(m.Refs)
	out.Schemas, out.Specs, out.Sorts = slices.Clip(m.Schemas), slices.Clip(m.Specs), slices.Clip(m.Sorts)
	out.Snapshots, out.Log, out.Before = slices.Clip(m.Snapshots), slices.Clip(m.Log), slices.Clip(m.Before)
	return &out
}

func (m *metadata) snapshot(id int64) *snapshot {
	for i := range m.Snapshots {
		if m.Snapshots[i].ID == id {
			return &m.Snapshots[i]
		}
	}
	return nil
}

// latest returns the ID of Alluvium's latest snapshot, or 0. It skips compactions by other
// programs, and fails if another program has changed the rows.
func (m *metadata) latest() (int64, error) {
	if m.Current == nil {
		return 0, nil
	}
	for id := *m.Current; ; {
		switch s := m.snapshot(id); {
		case m.Properties[propertyLatest] == strconv.FormatInt(id, 10): // s is nil if the snapshot has expired
			return id, nil
		case s != nil && s.Summary["operation"] == "replace" && s.Parent != nil:
			id = *s.Parent
		case s == nil:
			return 0, sqlerr.New(sqlerr.ObjectNotInState,
				"snapshot %d of the Iceberg table at %s was written by another program and has expired, so COPY cannot tell whether it changed rows", id, m.Location).
				WithHint("Use a different location, and expire the snapshots of other programs only after the next COPY.")
		default:
			return 0, sqlerr.New(sqlerr.ObjectNotInState,
				"the rows of the Iceberg table at %s were modified by another program (snapshot %d)", m.Location, *m.Current).
				WithHint("COPY would overwrite those changes. Use a different location.")
		}
	}
}

// tag creates or moves tags to existing snapshots, and reports whether anything changed.
func (m *metadata) tag(names map[string]int64) (changed bool) {
	for name, id := range names {
		if old, ok := m.Refs[name]; name == mainBranch || m.snapshot(id) == nil || ok && (old.Snapshot == id || old.Type != "tag") {
			continue
		}
		m.Refs[name] = ref{Snapshot: id, Type: "tag"}
		changed = true
	}
	return changed
}

// add appends a snapshot, and makes it the head of the main branch if current is true.
func (m *metadata) add(s snapshot, current bool) {
	m.LastSequence = s.Sequence
	m.Snapshots = append(m.Snapshots, s)
	if !current {
		return
	}
	m.Current = &s.ID
	m.Refs[mainBranch] = ref{Snapshot: s.ID, Type: "branch"}
	m.Log = append(m.Log, logEntry{s.ID, s.At})
}

func isNotFound(err error) bool { return errors.Is(err, objstore.ErrNotFound) }
