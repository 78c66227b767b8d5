package iceberg

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/avro"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Snapshot describes an Iceberg snapshot to write.
type Snapshot struct {
	// ID must increase with the version of the source data. 0 picks the next free ID, and skips the
	// snapshot if the rows are unchanged.
	ID int64
	// Mark tells apart different source data with the same ID. An export of a temporal table uses
	// the commit number as ID and the commit hash as Mark. Two snapshots are the same only if both
	// match.
	Mark string
	At   time.Time // timestamp of the exported version of the data
	// Summary holds additional snapshot summary entries.
	Summary map[string]string
	// Tags maps tag names to the IDs of this or other snapshots.
	Tags map[string]int64
}

// Summary keys for a snapshot's Mark and partition spec ID.
const (
	propertyMark = "alluvium.mark"
	propertySpec = "alluvium.partition-spec"
)

// Has reports whether the Iceberg table already has snapshot s. If so, it returns the snapshot's
// row count, and creates or moves the tags in s.Tags.
func (w *Writer) Has(ctx context.Context, s *Snapshot) (rows int64, ok bool, err error) {
	t := w.table
	old, err := t.meta.has(s)
	if old == nil || err != nil {
		return 0, false, err
	}
	if w.shape.Partition != nil && old.Summary[propertySpec] != strconv.Itoa(int(w.layout.Spec.ID)) {
		return 0, false, sqlerr.New(sqlerr.ObjectNotInState, "snapshot %d already exists at %s with different partitioning", s.ID, t.meta.Location).
			WithHint("Omit partition_by, or use a different location. Later snapshots can use different partitioning.")
	}
	// Compare only the names. Field IDs and types also depend on the snapshots that have been added since.
	if slices.ContainsFunc(t.meta.Schemas, func(x tableSchema) bool {
		return old.Schema != nil && x.ID == *old.Schema &&
			!slices.EqualFunc(x.Fields, w.layout.Schema.Fields, func(a, b field) bool { return a.Name == b.Name })
	}) {
		return 0, false, sqlerr.New(sqlerr.ObjectNotInState, "snapshot %d already exists at %s with different columns", s.ID, t.meta.Location).
			WithHint("Use the same column list, or a different location. Later snapshots can have different columns.")
	}
	rows, err = strconv.ParseInt(old.Summary["total-records"], 10, 64)
	if err != nil {
		return 0, false, sqlerr.New(sqlerr.DataCorrupted, "could not read the row count of snapshot %d at %s: %w", s.ID, t.meta.Location, err)
	}
	return rows, true, t.update(ctx, func(m *metadata) (bool, error) { return m.tag(s.Tags), nil })
}

func (m *metadata) has(s *Snapshot) (*snapshot, error) {
	old := m.snapshot(s.ID)
	if s.ID == 0 || old == nil {
		return nil, nil
	}
	if old.Summary[propertyMark] != s.Mark {
		return nil, sqlerr.New(duplicateFile, "the Iceberg table at %s already has a different snapshot with ID %d", m.Location, s.ID).
			WithHint("That snapshot comes from a different commit history. Use a different location.")
	}
	return old, nil
}

// Commit writes a snapshot that consists of exactly the added rows. If a concurrent writer has
// committed the same snapshot, it only applies the tags.
func (w *Writer) Commit(ctx context.Context, s *Snapshot) error {
	if err := w.endAll(ctx); err != nil {
		return err
	}
	var written []string // manifest lists of all attempts
	return w.table.update(ctx, func(m *metadata) (bool, error) {
		for i := range m.Snapshots {
			if slices.Contains(written, m.Snapshots[i].List) { // an earlier attempt succeeded, but its response was lost
				return false, nil
			}
		}
		if old, err := m.has(s); old != nil || err != nil {
			return old != nil && m.tag(s.Tags), err
		}
		before := m.defaults()
		if l, err := m.applyShape(w.shape); err != nil {
			return false, err
		} else if !reflect.DeepEqual(l, w.layout) {
			return false, sqlerr.New(sqlerr.SerializationFailure, "the columns of the Iceberg table at %s were concurrently modified", m.Location)
		}
		list, changed, err := w.snapshot(ctx, m, s, before)
		if changed {
			written = append(written, list)
			m.tag(s.Tags)
		}
		return changed || before != m.defaults(), err
	})
}

// tableDefaults identifies a table's current schema, partition spec and sort order.
type tableDefaults struct {
	schema, spec, sort int32
	columns            string // encoded mapping from source columns to Iceberg field IDs; see propertyColumns
}

func (m *metadata) defaults() tableDefaults {
	return tableDefaults{m.SchemaID, m.SpecID, m.SortID, m.Properties[propertyColumns]}
}

// snapshot writes the manifests for s and adds s to m. Exporting a snapshot that is older than the
// current one must not change the table's default schema, partition spec and sort order, so in that
// case they are restored from the argument before.
func (w *Writer) snapshot(ctx context.Context, m *metadata, s *Snapshot, before tableDefaults) (list string, changed bool, err error) {
	parent, current, err := m.chooseParent(s.ID)
	if err != nil {
		return "", false, err
	}
	x := snapshot{ID: s.ID, Sequence: m.LastSequence + 1, At: s.At.UnixMilli(), Schema: &w.layout.Schema.ID}
	if parent != nil {
		x.Parent, x.At = &parent.ID, max(x.At, parent.At)
	}
	files, err := w.table.files(ctx, m, parent)
	if err != nil {
		return "", false, err
	}
	if x.ID == 0 {
		for x.ID = x.Sequence; m.snapshot(x.ID) != nil; x.ID++ {
		}
	}
	all, c, err := w.compare(files, x.ID)
	if err != nil {
		return "", false, err
	}
	if s.ID == 0 && c.added == 0 && !c.overwrites() {
		return "", false, nil
	}
	x.Summary = c.summary(s)
	x.Summary[propertySource], x.Summary[propertySpec] = w.shape.Source, strconv.Itoa(int(w.layout.Spec.ID))
	if x.List, err = w.table.manifests(ctx, m, &w.layout.Schema, &x, all); err != nil {
		return "", false, err
	}
	m.add(x, current)
	if current {
		m.Properties[propertyLatest] = strconv.FormatInt(x.ID, 10)
	} else {
		m.SchemaID, m.SpecID, m.SortID, m.Properties[propertyColumns] = before.schema, before.spec, before.sort, before.columns
		// The snapshot is on no branch, so a tag protects it from expiry.
		m.tag(map[string]int64{"commit-" + strconv.FormatInt(x.ID, 10): x.ID})
	}
	return x.List, true, nil
}

// chooseParent returns the parent for snapshot id, or nil, and whether the snapshot becomes current.
func (m *metadata) chooseParent(id int64) (parent *snapshot, current bool, err error) {
	latest, err := m.latest()
	if err != nil {
		return nil, false, err
	}
	if id != 0 && id <= latest {
		return m.before(id), false, nil
	}
	if m.Current != nil {
		parent = m.snapshot(*m.Current)
	}
	return parent, true, nil
}

// before returns the newest snapshot written by Alluvium whose ID is lower than the given ID, or
// nil.
func (m *metadata) before(id int64) (found *snapshot) {
	for i := range m.Snapshots {
		if s := &m.Snapshots[i]; s.ID < id && s.Summary[propertySource] != "" && (found == nil || s.ID > found.ID) {
			found = s
		}
	}
	return found
}

// counts holds the totals for a snapshot summary.
type counts struct {
	added, removed, total                int64 // numbers of data files
	addedRows, removedRows, totalRows    int64
	addedBytes, removedBytes, totalBytes int64
	parentUnknown                        bool // the parent's files are all removed, but not counted
}

// overwrites reports whether the snapshot may lack rows of its parent.
func (c *counts) overwrites() bool { return c.removed > 0 || c.parentUnknown }

// compare builds the manifest entries of snapshot id by comparing the writer's data files with old,
// the files of the parent snapshot. It fails if the writer reuses a file that a concurrent commit
// has since removed. Adding that file again would be unsafe, because Iceberg's snapshot expiry
// deletes removed files.
func (w *Writer) compare(old map[string]*entry, id int64) (all []*entry, c counts, err error) {
	kept := map[string]bool{}
	c.parentUnknown = old == nil
	for _, f := range w.files {
		c.total, c.totalRows, c.totalBytes = c.total+1, c.totalRows+f.rows, c.totalBytes+f.bytes
		kept[f.path] = true
		if e := old[f.path]; e != nil {
			all = append(all, &entry{fileExisting, e.snapshot, e.sequence, f})
			continue
		}
		if w.old[stemOf(f.path)] == f.path {
			return nil, c, sqlerr.New(sqlerr.SerializationFailure, "the Iceberg table at %s was concurrently modified", w.table.meta.Location).
				WithHint("Retry the statement.")
		}
		c.added, c.addedRows, c.addedBytes = c.added+1, c.addedRows+f.rows, c.addedBytes+f.bytes
		all = append(all, &entry{fileAdded, id, 0, f})
	}
	for _, e := range old {
		if kept[e.file.path] {
			continue
		}
		c.removed, c.removedRows, c.removedBytes = c.removed+1, c.removedRows+e.file.rows, c.removedBytes+e.file.bytes
		all = append(all, &entry{fileRemoved, id, e.sequence, e.file})
	}
	slices.SortStableFunc(all, func(a, b *entry) int {
		return cmp.Or(cmp.Compare(a.file.spec, b.file.spec), cmp.Compare(a.status/fileRemoved, b.status/fileRemoved))
	})
	return all, c, nil
}

func (c *counts) summary(s *Snapshot) map[string]string {
	out := map[string]string{"operation": "overwrite", "engine-name": "alluvium", propertyMark: s.Mark}
	if !c.overwrites() {
		out["operation"] = "append"
	}
	for name, n := range map[string]int64{
		"added-data-files": c.added, "deleted-data-files": c.removed, "total-data-files": c.total,
		"added-records": c.addedRows, "deleted-records": c.removedRows, "total-records": c.totalRows,
		"added-files-size": c.addedBytes, "removed-files-size": c.removedBytes, "total-files-size": c.totalBytes,
		"total-delete-files": 0, "total-position-deletes": 0, "total-equality-deletes": 0,
	} {
		out[name] = strconv.FormatInt(n, 10)
	}
	for name, text := range s.Summary {
		out[name] = text
	}
	return out
}

// manifests writes one manifest per partition spec and the manifest list, whose URI it returns.
func (t *Table) manifests(ctx context.Context, m *metadata, columns *tableSchema, s *snapshot, all []*entry) (list string, err error) {
	var records []manifest
	for len(all) > 0 {
		spec := m.spec(all[0].file.spec)
		n := slices.IndexFunc(all, func(e *entry) bool { return e.file.spec != spec.ID })
		if n < 0 {
			n = len(all)
		}
		least := s.Sequence
		for _, e := range all[:n] {
			if e.status != fileAdded {
				least = min(least, e.sequence)
			}
		}
		data, x, err := manifestFile(columns, spec, m.kinds(spec), all[:n])
		if err != nil {
			return "", err
		}
		name := metadataDir + uuid.NewString() + ".avro"
		if err := t.put(ctx, name, data); err != nil {
			return "", err
		}
		x.Path, x.Sequence, x.MinSequence, x.Snapshot = t.store.URI(t.prefix+name), s.Sequence, least, s.ID
		records, all = append(records, x), all[n:]
	}
	meta := []headerEntry{{"snapshot-id", strconv.FormatInt(s.ID, 10)}, {"sequence-number", strconv.FormatInt(s.Sequence, 10)}, {"format-version", "2"}}
	if s.Parent != nil {
		meta = append(meta, headerEntry{"parent-snapshot-id", strconv.FormatInt(*s.Parent, 10)})
	}
	data, err := avroFile(listSchema, listCodec(), meta, records)
	if err != nil {
		return "", err
	}
	name := metadataDir + "snap-" + strconv.FormatInt(s.ID, 10) + "-" + uuid.NewString() + ".avro"
	return t.store.URI(t.prefix + name), t.put(ctx, name, data)
}

// files returns a snapshot's live data files by path. The result is nil if another program wrote
// or deleted the manifests.
func (t *Table) files(ctx context.Context, m *metadata, s *snapshot) (map[string]*entry, error) {
	out := map[string]*entry{}
	if s == nil {
		return out, nil
	}
	var list []manifest
	err := readRecords(ctx, t, s.List, listSchema, listCodec(), func(x *manifest) { list = append(list, *x) })
	for _, x := range list {
		if err != nil {
			break
		}
		spec := m.spec(x.Spec)
		if spec == nil {
			return nil, sqlerr.New(sqlerr.DataCorrupted, "%s references partition spec %d, which does not exist", s.List, x.Spec)
		}
		kinds := m.kinds(spec)
		err = readRecords(ctx, t, x.Path, schemaOf(spec, kinds), entryCodec(kinds), func(r *entryRecord) {
			if r.Status != fileRemoved {
				out[r.File.Path] = r.entry(&x)
			}
		})
	}
	if errors.Is(err, errForeign) || isNotFound(err) {
		return nil, nil
	}
	return out, err
}

func readRecords[T any](ctx context.Context, t *Table, uri, schema string, codec *avro.Schema, f func(*T)) error {
	key, err := t.store.Key(uri)
	if err != nil {
		// The URI is not in the form that this store produces, so another program wrote it.
		return errForeign
	}
	data, err := t.fetch(ctx, key)
	if err != nil {
		return err
	}
	return readAvro(data, schema, codec, f)
}
