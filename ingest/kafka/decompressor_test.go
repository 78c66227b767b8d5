package kafka

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A fetch of well-compressed batches is decompressed in parts, and no record is lost or repeated.
func TestFetchIsBoundedAfterDecompression(t *testing.T) {
	testutil.Slow(t)
	fx := newFixture(t, 1, nil)
	cl, err := kgo.NewClient(kgo.SeedBrokers(fx.brokers...), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	value := bytes.Repeat([]byte{' '}, 900_000)
	const records = 100
	for range records {
		if err := cl.ProduceSync(fx.ctx, &kgo.Record{Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	r := fx.reader(0)
	for read := int64(0); read < records; {
		batch, err := r.Fetch(fx.ctx)
		if err != nil {
			t.Fatal(err)
		}
		if size := len(batch.Records) * len(value); size > minDecompressedBytes+len(value) {
			t.Fatalf("one fetch holds %d bytes", size)
		}
		read += int64(len(batch.Records))
		expect(t, "next offset", fx.offset(batch.Next), read)
	}
	expect(t, "retries", fx.events.retryCount(), 0)
}

func TestOversizedBatchIsRejected(t *testing.T) {
	compressor, err := kgo.DefaultCompressor(kgo.SnappyCompression())
	if err != nil {
		t.Fatal(err)
	}
	d, err := newFetchDecompressor(100, 1000, resource.NewDecodePool(1000))
	if err != nil {
		t.Fatal(err)
	}
	for name, batch := range map[string]string{"bytes": strings.Repeat("x", 1001), "records": strings.Repeat("\x02x", 100)} {
		if _, err := d.Decompress(compressor.Compress(new(bytes.Buffer), []byte(batch))); !errors.Is(err, kgo.ErrMaxDecompress) {
			t.Errorf("too many %s: %v", name, err)
		}
	}
}

func TestReadersShareTheDecodePool(t *testing.T) {
	compressor, err := kgo.DefaultCompressor(kgo.SnappyCompression())
	if err != nil {
		t.Fatal(err)
	}
	const allowance, limit, poolBytes = 100, 1000, 300
	pool := resource.NewDecodePool(poolBytes)
	open := func() *fetchDecompressor {
		d, err := newFetchDecompressor(allowance, limit, pool)
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	decompress := func(d *fetchDecompressor, size int) error {
		_, err := d.Decompress(compressor.Compress(new(bytes.Buffer), make([]byte, size)))
		return err
	}
	// fill decompresses one response and returns its size.
	fill := func(d *fetchDecompressor) (size int) {
		for d.beginResponse(); decompress(d, allowance) == nil; {
			size += allowance
		}
		return size
	}
	first, second := open(), open()
	expect(t, "a response with the whole pool", fill(first), allowance+poolBytes)
	expect(t, "a response with an exhausted pool", fill(second), allowance)

	first.setBatchInUse(true)
	first.beginResponse()
	expect(t, "a response while the other's batch is in use", fill(second), allowance)
	first.setBatchInUse(false)
	expect(t, "a response after the other's batch", fill(second), allowance+poolBytes)

	// One large batch may exceed the pool's capacity. A second large batch has to wait, and the
	// wait fails when its reader is closed.
	if err := decompress(first, limit); err != nil {
		t.Fatal(err)
	}
	third := open()
	third.close()
	if err := decompress(third, limit); !errors.Is(err, errFetchFull) {
		t.Errorf("a second large batch: %v", err)
	}
	first.close()
	second.close()
	expect(t, "a response after the others were closed", fill(open()), allowance+poolBytes)
}
