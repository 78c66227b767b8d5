package file

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/apache/arrow/go/v17/parquet/compress"
	"github.com/klauspost/compress/gzip"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
)

type seedFile struct {
	name string
	data []byte
}

func seedFiles(t *testing.T) map[Format][]seedFile {
	rows := testRows(12)
	packed, err := os.ReadFile(pinotSamples + "few.tar.gz")
	if err != nil {
		t.Fatal(err)
	}
	z, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	segment, err := io.ReadAll(z)
	if err != nil {
		t.Fatal(err)
	}
	return map[Format][]seedFile{
		CSV:  {{"a.csv", writeCSV(rows)}, {"a.csv.gz", gzipBytes(writeCSV(rows))}},
		JSON: {{"a.json", writeJSON(rows, true)}, {"a.jsonl.zst", zstdBytes(writeJSON(rows, false))}},
		Avro: {{"plain.avro", writeAvro(rows, "null")}, {"snappy.avro", writeAvro(rows, "snappy")}, {"deflate.avro", writeAvro(rows, "deflate")}},
		Parquet: {
			{"dictionary.parquet", writeParquet(rows, true, compress.Codecs.Uncompressed, false)},
			{"zstd.parquet", writeParquet(rows, false, compress.Codecs.Zstd, true)},
			{"nested.parquet", nestedParquet(t)},
		},
		Pinot: {{"a.tar", segment}},
	}
}

// drain reads all rows of a file and discards them.
func drain(ctx context.Context, in Input, s *schema.Schema, opt Options) error {
	r, err := Open(ctx, in, s, opt)
	if err != nil {
		return err
	}
	defer r.Close()
	for err == nil {
		_, err = r.Next(ctx)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// TestHostileFiles reads damaged files of every format in each way: as columns, as records, and to
// infer a schema.
func TestHostileFiles(t *testing.T) {
	seeds, dir := seedFiles(t), t.TempDir()
	opt := Options{TempDir: dir, Rejected: func(*Error) {}, pool: resource.NewDecodePool(1)}
	write := func(format Format, name string, data []byte) Input {
		in := Input{Path: filepath.Join(dir, name), Format: format, Bytes: int64(len(data))}
		if err := os.WriteFile(in.Path, data, 0o644); err != nil {
			t.Fatal(err)
		}
		return in
	}
	hostile.Rounds(t, func(round *hostile.Round) {
		for _, format := range allFormats {
			if len(seeds[format]) == 0 {
				t.Errorf("the format %q has no entry in seedFiles", format)
			}
			for _, seed := range seeds[format] {
				in := write(format, seed.name, seed.data)
				inferred, err := Infer(t.Context(), []Input{in}, InferOptions{Table: "t"})
				if err != nil {
					t.Fatal(err)
				}
				if err := drain(t.Context(), in, inferred.Schema, opt); err != nil {
					t.Fatal(err)
				}
				rng := round.Rand(seed.name)
				for range 60 {
					data := hostile.Mutate(rng, seed.data)
					in := write(format, seed.name, data)
					for _, read := range []func(context.Context) error{
						func(ctx context.Context) error { return drain(ctx, in, inferred.Schema, opt) },
						func(ctx context.Context) error {
							return Records(ctx, in, memoryBlob(data), opt, func(ingest.Record) error { return ctx.Err() })
						},
						func(ctx context.Context) error {
							_, err := Infer(ctx, []Input{in}, InferOptions{Table: "t", File: opt})
							return err
						},
					} {
						round.Check(seed.name, hostile.Bytes(data), 2*minPageBudget, read)
					}
					if !poolIsFree(opt.pool) {
						t.Fatalf("%s: a reader did not release its memory", seed.name)
					}
				}
			}
		}
	})
}

// poolIsFree reports whether no reader holds memory from pool, whose capacity must be one byte. It
// tests that with a request that cannot wait, because its context is already canceled.
func poolIsFree(pool *resource.DecodePool) bool {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	lease := pool.NewLease()
	defer lease.Release()
	return lease.Grow(ctx, 2) == nil
}

// TestReadersWaitForTheDecodePool checks that reading a small file that decompresses to a large
// value takes memory from the shared decode pool, and releases it afterwards.
func TestReadersWaitForTheDecodePool(t *testing.T) {
	testutil.Slow(t)
	rows := testRows(1)
	rows[0].name = ptr(string(bytes.Repeat([]byte("x"), 12<<20)))
	for name, data := range map[string][]byte{
		"a.csv.gz": gzipBytes(writeCSV(rows)), "a.jsonl.zst": zstdBytes(writeJSON(rows, false)),
		"a.avro": writeAvro(rows, "deflate"), "a.parquet": writeParquet(rows, false, compress.Codecs.Zstd, false),
	} {
		opt := Options{pool: resource.NewDecodePool(1)}
		in := Input{Path: writeTemp(t, name, data), Bytes: int64(len(data))}
		in.Format, _ = formatOf(name, opt.Format)
		err := Records(t.Context(), in, memoryBlob(data), opt, func(ingest.Record) error {
			if poolIsFree(opt.pool) {
				t.Errorf("%s: the record is not charged to the pool", name)
			}
			return nil
		})
		if err = errors.Join(err, drain(t.Context(), in, testSchema, opt)); err != nil || !poolIsFree(opt.pool) {
			t.Errorf("%s: error: %v; the pool is free: %t", name, err, poolIsFree(opt.pool))
		}
	}
}

func TestLaterZstdFramesAreCharged(t *testing.T) {
	const (
		skippable   = "\x50\x2a\x4d\x18\x02\x00\x00\x00ab"
		rleAndRaw   = "\x28\xb5\x2f\xfd\x00\x00" + "\x2a\x00\x00x" + "\x11\x00\x00yz"
		largeWindow = "\x28\xb5\x2f\xfd\x00\x70" + "\x01\x00\x00" // an empty frame that declares a 16 MiB window
	)
	csv := writeCSV(testRows(100))
	data := append(zstdBytes(csv), skippable+rleAndRaw+largeWindow...)
	opt := Options{pool: resource.NewDecodePool(1)}
	s, err := openStream(t.Context(), Input{Path: writeTemp(t, "a.csv.zst", data), Bytes: int64(len(data))}, opt)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if got, err := io.ReadAll(s.text); err != nil || string(got) != string(csv)+"xxxxxyz" {
		t.Fatalf("got %v, %v", hostile.Bytes(got), err)
	}
	if poolIsFree(opt.pool) {
		t.Error("the window of the last frame is not charged to the pool")
	}
}

func TestPinotChunksAreCharged(t *testing.T) {
	in, opt := Input{Path: pinotSamples + "every.tar.gz", Format: Pinot}, Options{pool: resource.NewDecodePool(1)}
	inferred, err := Infer(t.Context(), []Input{in}, InferOptions{Table: "t"})
	if err != nil {
		t.Fatal(err)
	}
	r, err := openPinot(t.Context(), in, inferred.Schema, opt)
	if err != nil {
		t.Fatal(err)
	}
	// Use up the allowance that a reader gets without drawing on the decode pool, because the small
	// test file would otherwise fit in it.
	if err := r.(*pinotReader).memory.Reserve(useInput, unleasedBytes-r.(*pinotReader).memory.Bytes()); err != nil {
		t.Fatal(err)
	}
	if !poolIsFree(opt.pool) {
		t.Fatal("the reader has a lease before it reads a chunk")
	}
	if _, err := r.Next(t.Context()); err != nil || poolIsFree(opt.pool) {
		t.Errorf("the chunks are not charged to the pool; error: %v", err)
	}
	if err := r.Close(); err != nil || !poolIsFree(opt.pool) {
		t.Errorf("the reader did not release its memory; error: %v", err)
	}
}
