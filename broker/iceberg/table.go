// Package iceberg writes rows as tables of Apache Iceberg (format version 2) into an object store, which Trino,
// Spark, DuckDB and others read from there. It knows rows, types and the documents of a table; it knows nothing
// of statements and of where rows come from.
//
// A table is the prefix of a store:
//
//	data/<n>-<id>-<hash>.parquet rows: added by the nth snapshot, id, and named after their content too
//	metadata/<uuid>.avro         manifests, which list such files, and lists of manifests
//	metadata/v<n>.metadata.json  the table after its nth change
//	metadata/version-hint.text   the latest n, or an earlier one
//
// A file whose rows stay is not written again. One that went never comes back under its name, because programs that
// expire snapshots delete it then.
//
// A change writes everything else first, and then the document of the next number, which only one can do: that is
// the moment from which on others see it. What a crash leaves behind is not named by any document, and is written
// over by the next attempt, as far as it is rows.
package iceberg

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

const (
	dataFolder     = "data/"
	metadataFolder = "metadata/"
	hintFile       = metadataFolder + "version-hint.text"
	// attempts is how often a change is made anew because others changed the table at the same time.
	attempts = 20
	// keptBefore is how many earlier documents the latest one names.
	keptBefore = 100
)

// Table is a table as it was when it was opened, or after its latest change by this one. It is for one
// goroutine.
type Table struct {
	store   objstore.Store
	prefix  string
	version int // of the document; 0: there is no table yet
	hint    int // in hintFile
	meta    *metadata
}

// Open opens the table below a prefix, which is empty or ends in a slash. There need not be one.
func Open(ctx context.Context, store objstore.Store, prefix string) (*Table, error) {
	t := &Table{store: store, prefix: prefix}
	return t, t.load(ctx)
}

func versionFile(n int) string { return fmt.Sprintf("%sv%d.metadata.json", metadataFolder, n) }

// load finds the latest document: from the one that the hint names on.
func (t *Table) load(ctx context.Context) error {
	text, err := t.get(ctx, hintFile)
	switch {
	case isGone(err):
		t.version, err = t.newest(ctx)
	case err == nil:
		if t.hint, err = strconv.Atoi(strings.TrimSpace(string(text))); err != nil {
			return sqlerr.New(sqlerr.DataCorrupted, "%s does not contain a version number", t.store.URI(t.prefix+hintFile))
		}
		t.version = max(t.version, t.hint)
	}
	if err == nil {
		t.version, err = t.after(ctx, t.version)
	}
	if err != nil {
		return err
	}
	if t.version == 0 {
		t.meta = newMetadata(uuid.NewString(), strings.TrimSuffix(t.store.URI(t.prefix), "/"))
		return nil
	}
	data, err := t.get(ctx, versionFile(t.version))
	if err != nil {
		return err
	}
	t.meta, err = parseMetadata(t.store.URI(t.prefix+versionFile(t.version)), data)
	return err
}

// newest returns the number of the latest document of a table without a hint, 0 for none.
func (t *Table) newest(ctx context.Context) (n int, err error) {
	err = t.store.List(ctx, t.prefix+metadataFolder, func(i objstore.Info) error {
		name, ok := strings.CutSuffix(strings.TrimPrefix(i.Key, t.prefix+metadataFolder+"v"), ".metadata.json")
		if v, err := strconv.Atoi(name); ok && err == nil {
			n = max(n, v)
		}
		return nil
	})
	return n, err
}

func (t *Table) get(ctx context.Context, name string) ([]byte, error) {
	return t.fetch(ctx, t.prefix+name)
}

func (t *Table) fetch(ctx context.Context, key string) ([]byte, error) {
	r, err := t.store.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

func (t *Table) put(ctx context.Context, name string, data []byte) error {
	return t.store.Put(ctx, t.prefix+name, bytes.NewReader(data), int64(len(data)))
}

// update changes the document. change is called with a copy of the latest one, anew whenever another change came
// in between, and reports whether there is anything to write.
func (t *Table) update(ctx context.Context, change func(m *metadata) (bool, error)) error {
	for range attempts {
		m := t.meta.clone()
		changed, err := change(m)
		if err != nil {
			return err
		}
		if !changed {
			return t.point(ctx)
		}
		if t.version > 0 {
			m.Before = append(m.Before, metadataEntry{t.store.URI(t.prefix + versionFile(t.version)), m.LastUpdated})
			m.Before = m.Before[max(0, len(m.Before)-keptBefore):]
		}
		m.LastUpdated = max(m.LastUpdated, time.Now().UnixMilli())
		data, err := json.Marshal(m)
		if err != nil {
			return err
		}
		err = t.store.PutIfAbsent(ctx, t.prefix+versionFile(t.version+1), bytes.NewReader(data), int64(len(data)))
		if err == nil {
			t.version++
			t.meta = m
			return t.point(ctx)
		}
		if !errors.Is(err, objstore.ErrExists) {
			return err
		}
		if err := t.load(ctx); err != nil {
			return err
		}
	}
	return sqlerr.New(sqlerr.SerializationFailure, "could not commit to the Iceberg table at %s because of repeated concurrent updates", t.meta.Location).WithHint("Try again later.")
}

// point brings the hint up to date. Others may do so at the same time, and be late: who finds a later document
// behind its own names that.
func (t *Table) point(ctx context.Context) error {
	latest := t.version
	for t.hint != latest {
		if err := t.put(ctx, hintFile, []byte(strconv.Itoa(latest))); err != nil {
			return err
		}
		t.hint = latest
		var err error
		if latest, err = t.after(ctx, latest); err != nil {
			return err
		}
	}
	return nil
}

// after returns the number of the latest document from one on that is there.
func (t *Table) after(ctx context.Context, n int) (int, error) {
	for {
		if _, err := t.store.Head(ctx, t.prefix+versionFile(n+1)); isGone(err) {
			return n, nil
		} else if err != nil {
			return n, err
		}
		n++
	}
}
