package stmt_test

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// localBucket maps s3://b/ to a directory. It cannot read Parquet.
type localBucket struct {
	stmt.Files
	dir string
}

func (b localBucket) Open(ctx context.Context, address string) (objstore.Store, string, error) {
	store, err := objstore.Open(ctx, "file://"+b.dir, objstore.Options{})
	return store, strings.TrimPrefix(address, "s3://b/"), err
}

func TestFilesRoundTrip(t *testing.T) {
	testengine.RunScriptWith(t, session.Config{Files: localBucket{dir: t.TempDir()}}, `
		create temp table t as select * from events with no data
		copy events to 's3://b/csv/' (format csv, header) => COPY 3
		copy events to 's3://b/text/' (format text) => COPY 3
		copy t from 's3://b/csv/' (format csv, header) => COPY 3
		copy t from 's3://b/text/' (format text) => COPY 3
		select count(*) from t join events e on t::text = e::text => 6
		copy events to 's3://b/csv/' (format csv) => 58P02
		copy t from 's3://b/missing/' (format csv) => 58P01

		copy (select id, id % 2 odd from events) to 's3://b/parts/' (format csv, partition_by (odd)) => COPY 3
		truncate t
		copy t (id) from 's3://b/parts/odd=0/' (format csv) => COPY 1
		select id from t => 2

		create user u
		set role u
		copy (select 1) to 's3://b/other/' (format csv) => 42501
	`)
}

func TestColumnarExports(t *testing.T) {
	dir := t.TempDir()
	testengine.RunScriptWith(t, session.Config{Files: localBucket{dir: dir}}, `
		copy (select id, id % 2 odd from events) to 's3://b/parquet/' (format parquet, partition_by (odd)) => COPY 3
		copy (select id, product from events) to 's3://b/iceberg/' (format iceberg) => COPY 3
		copy (select 0::numeric(5,20) a, 0.001::numeric(2,4) b, 0::numeric(2,12) c, 100::numeric(2,-2) d, 0::numeric(20,30) e) to 's3://b/scales/' (format iceberg) => COPY 1
		copy (select 1 / (id - 3) x from events) to 's3://b/failed/' (format parquet) => 22012
		copy events to 's3://b/failed/' (format parquet, partition_by (missing)) => 42703
	`)
	for pattern, want := range map[string]int{
		"parquet/odd=[01]/*.parquet":       2,
		"parquet/_SUCCESS":                 1,
		"iceberg/data/*.parquet":           1,
		"iceberg/metadata/*.metadata.json": 1,
		"failed/*":                         0,
	} {
		if got, err := filepath.Glob(filepath.Join(dir, pattern)); err != nil || len(got) != want {
			t.Errorf("%s: got %v (%v), want %d files", pattern, got, err, want)
		}
	}
}

func TestCopyWhereNeedsPrivileges(t *testing.T) {
	testengine.RunScriptWith(t, session.Config{}, `
		create table inbox (n int)
		create function hidden(n int) returns bool language sql as 'select n > 0'
		create function shared(n int) returns bool language sql as 'select n > 0'
		revoke execute on function hidden from public
		create user bob
		grant insert on inbox to bob
		set role bob
		copy inbox from stdin where shared(n) << 0;1; => COPY 1
		copy inbox from stdin where hidden(n) << 0;1; => 42501
	`)
}

// lostReplies stores the objects whose keys end in suffix, but reports a failure.
type lostReplies struct {
	localBucket
	suffix string
}

func (b lostReplies) Open(ctx context.Context, address string) (objstore.Store, string, error) {
	store, prefix, err := b.localBucket.Open(ctx, address)
	return lossyStore{store, b.suffix}, prefix, err
}

type lossyStore struct {
	objstore.Store
	suffix string
}

func (s lossyStore) PutIfAbsent(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...objstore.PutOption) error {
	if err := s.Store.PutIfAbsent(ctx, key, r, size, opts...); err != nil || !strings.HasSuffix(key, s.suffix) {
		return err
	}
	return errors.New("connection reset")
}

// A failed COPY leaves either nothing or a complete export.
func TestCopyToFilesWithLostReply(t *testing.T) {
	for suffix, want := range map[string]int{".csv": 0, "_SUCCESS": 2} {
		dir := t.TempDir()
		testengine.RunScriptWith(t, session.Config{Files: lostReplies{localBucket{dir: dir}, suffix}}, `copy events to 's3://b/out/' (format csv) => 58030`)
		if got, err := filepath.Glob(filepath.Join(dir, "out/*")); err != nil || len(got) != want {
			t.Errorf("after a lost reply for %s: got %v (%v), want %d files", suffix, got, err, want)
		}
	}
}

func TestOpenPartitionsAreCharged(t *testing.T) {
	testengine.RunScriptWith(t, session.Config{Files: localBucket{dir: t.TempDir()}, Memory: resource.NewPool(32 << 20)}, `
		copy (select n, n m from generate_series(1, 50000) n) to 's3://b/parquet/' (format parquet, partition_by (n)) => 53200
		copy (select n, n m from generate_series(1, 50000) n) to 's3://b/iceberg/' (format iceberg, partition_by (n)) => 53200
	`)
}

// costlyParquet needs 1 GiB from the scope in which a file is opened, as a conversion to jsonb could.
type costlyParquet struct {
	localBucket
	memory *resource.Account
}

func (p costlyParquet) Parquet(ctx context.Context, _ objstore.Store, _ objstore.Info, _ *schema.Schema) (stmt.FileRows, error) {
	return costlyParquet{memory: resource.OpenScoped(ctx, 0)}, nil
}

func (p costlyParquet) Next(context.Context) (*column.Batch, error) {
	defer p.memory.Close()
	if p.memory.Reserve(1<<30) != nil {
		return nil, errors.New("invalid value")
	}
	return nil, io.EOF
}

func (costlyParquet) Close() error { return nil }

func TestCopyFromParquetIsCharged(t *testing.T) {
	files := costlyParquet{localBucket: localBucket{dir: t.TempDir()}}
	testengine.RunScriptWith(t, session.Config{Files: files, Memory: resource.NewPool(256 << 20)}, `
		create temp table t (j jsonb)
		copy (select '{}' j) to 's3://b/j/' (format parquet) => COPY 1
		copy t from 's3://b/j/' (format parquet) => 53200
	`)
}
