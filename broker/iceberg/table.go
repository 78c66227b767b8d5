// Package iceberg exports rows to Apache Iceberg tables (format version 2) in an object store, for
// engines such as Trino, Spark and DuckDB. The caller supplies all rows of each snapshot.
//
// A table occupies a prefix of the store:
//
//	data/<n>-<id>-<hash>.parquet  data file: sequence number, snapshot ID and content hash
//	metadata/<uuid>.avro          manifests; manifest lists add the prefix snap-<id>-
//	metadata/v<n>.metadata.json   table metadata after the nth change
//	metadata/version-hint.text    the latest n, possibly stale
//
// A snapshot reuses its parent's unchanged data files. The name of a removed file is never reused,
// because snapshot expiry deletes that file.
//
// A commit writes data files and manifests first, then creates the next metadata version with a
// conditional put, which is the commit point. Files left by a crash are unreferenced, and a retry
// overwrites the data files among them.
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
	dataDir     = "data/"
	metadataDir = "metadata/"
	hintFile    = metadataDir + "version-hint.text"
	// maxAttempts bounds the attempts of an update that conflicts with other writers.
	maxAttempts = 20
	// maxMetadataLog bounds the earlier versions listed in metadata-log.
	maxMetadataLog = 100
)

// Table is a handle with the most recently loaded or written metadata. It is not safe for
// concurrent use.
type Table struct {
	store   objstore.Store
	prefix  string
	version int // metadata version; 0 if the table does not exist
	hint    int // metadata version recorded in the version hint file
	meta    *metadata
}

// Open opens the table at prefix, which is empty or ends in a slash. The table need not exist yet.
func Open(ctx context.Context, store objstore.Store, prefix string) (*Table, error) {
	t := &Table{store: store, prefix: prefix}
	return t, t.load(ctx)
}

func versionFile(n int) string { return fmt.Sprintf("%sv%d.metadata.json", metadataDir, n) }

// load reads the latest metadata, searching forward from the version hint.
func (t *Table) load(ctx context.Context) error {
	text, err := t.get(ctx, hintFile)
	switch {
	case isNotFound(err):
		t.version, err = t.listLatestVersion(ctx)
	case err == nil:
		if t.hint, err = strconv.Atoi(strings.TrimSpace(string(text))); err != nil {
			return sqlerr.New(sqlerr.DataCorrupted, "Iceberg version hint file %s does not contain a version number", t.store.URI(t.prefix+hintFile))
		}
		t.version = max(t.version, t.hint)
	}
	if err == nil {
		t.version, err = t.probeLatestVersion(ctx, t.version)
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

// listLatestVersion finds the latest metadata version by listing, or returns 0.
func (t *Table) listLatestVersion(ctx context.Context) (n int, err error) {
	err = t.store.List(ctx, t.prefix+metadataDir, func(i objstore.Info) error {
		name, ok := strings.CutSuffix(strings.TrimPrefix(i.Key, t.prefix+metadataDir+"v"), ".metadata.json")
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

// update changes the metadata with optimistic concurrency. change modifies a copy and reports
// whether to write it. It runs again after each conflict.
func (t *Table) update(ctx context.Context, change func(m *metadata) (bool, error)) error {
	for range maxAttempts {
		m := t.meta.clone()
		changed, err := change(m)
		if err != nil {
			return err
		}
		if !changed {
			return t.updateHint(ctx)
		}
		if t.version > 0 {
			m.Before = append(m.Before, metadataEntry{t.store.URI(t.prefix + versionFile(t.version)), m.LastUpdated})
			m.Before = m.Before[max(0, len(m.Before)-maxMetadataLog):]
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
			return t.updateHint(ctx)
		}
		if !errors.Is(err, objstore.ErrExists) {
			return err
		}
		if err := t.load(ctx); err != nil {
			return err
		}
	}
	return sqlerr.New(sqlerr.SerializationFailure,
		"could not commit to the Iceberg table at %s because of repeated concurrent updates", t.meta.Location).
		WithHint("Try again later.")
}

// updateHint writes the latest metadata version to version-hint.text. The write may overwrite a
// concurrent writer's newer hint, so updateHint then probes for newer versions and repeats until it
// finds none.
func (t *Table) updateHint(ctx context.Context) error {
	latest := t.version
	for t.hint != latest {
		if err := t.put(ctx, hintFile, []byte(strconv.Itoa(latest))); err != nil {
			return err
		}
		t.hint = latest
		var err error
		if latest, err = t.probeLatestVersion(ctx, latest); err != nil {
			return err
		}
	}
	return nil
}

// probeLatestVersion probes the versions after n and returns the last one that exists.
func (t *Table) probeLatestVersion(ctx context.Context, n int) (int, error) {
	for {
		if _, err := t.store.Head(ctx, t.prefix+versionFile(n+1)); isNotFound(err) {
			return n, nil
		} else if err != nil {
			return n, err
		}
		n++
	}
}

// LatestSnapshot returns the ID of the snapshot whose rows the table shows, or 0. It fails if another program has
// changed the rows.
func (t *Table) LatestSnapshot() (int64, error) { return t.meta.latest() }
