package kafka

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A fetch of well-compressed batches is decompressed in parts, and no record is lost or repeated.
func TestFetchIsBoundedAfterDecompression(t *testing.T) {
	testutil.Slow(t)
	b := newBed(t, 1, nil)
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.brokers...), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	value := bytes.Repeat([]byte{' '}, 900_000)
	const records = 100
	for range records {
		if err := cl.ProduceSync(b.ctx, &kgo.Record{Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	r := b.reader(0)
	for read := int64(0); read < records; {
		batch, err := r.Fetch(b.ctx)
		if err != nil {
			t.Fatal(err)
		}
		if size := len(batch.Records) * len(value); size > minDecompressedBytes+len(value) {
			t.Fatalf("one fetch holds %d bytes", size)
		}
		read += int64(len(batch.Records))
		expect(t, "next offset", b.offset(batch.Next), read)
	}
	expect(t, "retries", b.events.retryCount(), 0)
}

func TestOversizedBatchIsRejected(t *testing.T) {
	compressor, err := kgo.DefaultCompressor(kgo.SnappyCompression())
	if err != nil {
		t.Fatal(err)
	}
	d, err := newFetchDecompressor(1000)
	if err != nil {
		t.Fatal(err)
	}
	for name, batch := range map[string]string{"bytes": strings.Repeat("x", 1001), "records": strings.Repeat("\x02x", 100)} {
		if _, err := d.Decompress(compressor.Compress(new(bytes.Buffer), []byte(batch))); !errors.Is(err, kgo.ErrMaxDecompress) {
			t.Errorf("too many %s: %v", name, err)
		}
	}
}
