// Package payload removes the layers that producers put around a record's value: gzip and zstd
// compression, the AWS Glue Schema Registry header, and the CloudWatch Logs subscription envelope.
//
// A record stays one record, so offsets and rejections still refer to the stream. All limits apply
// per record, so that the outcome does not depend on batch boundaries.
package payload

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zlib"
	"github.com/klauspost/compress/zstd"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

const (
	defaultMaxRecordBytes = 8 << 20
	// maxBatchBytes is the unwrapped size above which the caller must split a batch.
	maxBatchBytes = 16 << 20
	// minZstdWindow is the window size that RFC 8878 asks every decoder to support.
	minZstdWindow = 8 << 20
)

// Values of the compression byte in a Glue header.
const (
	glueUncompressed = 0
	glueZlib         = 5
)

var (
	gzipMagic = []byte{0x1f, 0x8b, 0x08}
	zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}
)

type decoder struct {
	inner    ingest.Decoder
	format   schema.RecordFormat
	maxBytes int
	reserve  func(bytes int) bool // may be nil
	window   uint64               // the largest zstd window that has been reserved for the current batch

	source  bytes.Reader
	checked io.Reader // if set, reads source and can be interrupted
	gzip    gzip.Reader
	zlib    io.Reader
	zstd    *zstd.Decoder
	scratch bytes.Buffer
}

// NewDecoder returns a decoder that unwraps each record and passes it to inner. It rejects records
// that are larger than maxBytes before or after decompression; 0 means 8 MiB. reserve, which may be nil,
// is called as a batch takes more memory. If it returns false, the caller must discard the output of Decode.
func NewDecoder(inner ingest.Decoder, format schema.RecordFormat, maxBytes int, reserve func(bytes int) bool) ingest.Decoder {
	return &decoder{inner: inner, format: format, maxBytes: cmp.Or(maxBytes, defaultMaxRecordBytes), reserve: reserve}
}

var errRefused = errors.New("the memory for the record was refused")

// charge fails if the batch may not take n more bytes.
func (d *decoder) charge(n int) error {
	if d.reserve != nil && !d.reserve(n) {
		return errRefused
	}
	return nil
}

// Decode implements ingest.Decoder.
func (d *decoder) Decode(records []ingest.Record, out *ingest.Decoded) {
	unwrapped, size := make([]ingest.Record, len(records)), 0
	d.window = 0
	for i, r := range records {
		if r.Value != nil && r.RejectReason == "" {
			var err error
			if r.Value, err = d.unwrap(&r); err != nil {
				r.RejectReason = err.Error()
			}
		}
		if size += len(r.Value); size > maxBatchBytes && len(records) > 1 {
			out.TooLarge = true
			return
		}
		unwrapped[i] = r
	}
	d.inner.Decode(unwrapped, out)
}

// unwrap returns the record's value without its Glue header and compression.
func (d *decoder) unwrap(r *ingest.Record) (value []byte, err error) {
	value = r.Value
	if len(value) > d.maxBytes {
		return nil, fmt.Errorf("record of %d bytes exceeds the limit of %d bytes", len(value), d.maxBytes)
	}
	codec := d.format.Compression
	switch {
	case d.format.Glue && r.Schema != nil:
		if value[1] == glueZlib {
			codec = "zlib"
		} else if value[1] != glueUncompressed {
			return nil, fmt.Errorf("unknown compression %d in the Glue Schema Registry header", value[1])
		}
		value = value[ingest.GlueFrameBytes:]
	case codec == "auto":
		codec = Detect(value)
	}
	if codec != "" {
		return d.decompress(codec, value)
	}
	return value, nil
}

// Detect returns "gzip" or "zstd" if value starts with that format's magic number, and otherwise "".
func Detect(value []byte) string {
	switch {
	case bytes.HasPrefix(value, gzipMagic):
		return "gzip"
	case bytes.HasPrefix(value, zstdMagic):
		return "zstd"
	}
	return ""
}

func (d *decoder) decompress(codec string, value []byte) ([]byte, error) {
	d.source.Reset(value)
	d.scratch.Reset()
	r, err := d.openSource(codec)
	if err == nil && codec == "zstd" {
		err = d.chargeWindow(value)
	}
	if err == nil {
		err = d.readToScratch(r)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("could not decompress the %s record: %w", codec, err)
	case d.scratch.Len() > d.maxBytes:
		d.scratch = bytes.Buffer{}
		return nil, fmt.Errorf("the decompressed record exceeds the limit of %d bytes", d.maxBytes)
	}
	return append([]byte{}, d.scratch.Bytes()...), nil // never nil, which would be a tombstone
}

// chargeWindow charges the window that a zstd frame declares, which its reader allocates even for a short record.
func (d *decoder) chargeWindow(frame []byte) error {
	var h zstd.Header
	if h.Decode(frame) != nil {
		return nil //nolint:nilerr // the reader reports a malformed header
	}
	before := d.window
	d.window = max(before, min(h.WindowSize, uint64(max(d.maxBytes, minZstdWindow))))
	return d.charge(int(d.window - before))
}

// readToScratch reads r to its end, or until d.scratch exceeds the limit of a record.
func (d *decoder) readToScratch(r io.Reader) error {
	for {
		step := int64(min(64<<10, d.maxBytes+1-d.scratch.Len()))
		n, err := d.scratch.ReadFrom(io.LimitReader(r, step))
		if err = cmp.Or(err, d.charge(int(n))); err != nil || n < step || d.scratch.Len() > d.maxBytes {
			return err
		}
	}
}

// openSource returns a reused decompressor that reads d.source.
func (d *decoder) openSource(codec string) (_ io.Reader, err error) {
	input := cmp.Or[io.Reader](d.checked, &d.source)
	switch codec {
	case "gzip":
		return &d.gzip, d.gzip.Reset(input)
	case "zlib":
		if r, ok := d.zlib.(zlib.Resetter); ok {
			return d.zlib, r.Reset(input, nil)
		}
		d.zlib, err = zlib.NewReader(input)
		return d.zlib, err
	}
	if d.zstd != nil {
		return d.zstd, d.zstd.Reset(input)
	}
	// With a concurrency of 1, the decoder starts no goroutine and needs no Close.
	d.zstd, err = zstd.NewReader(input, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(uint64(max(d.maxBytes, minZstdWindow))))
	return d.zstd, err
}
