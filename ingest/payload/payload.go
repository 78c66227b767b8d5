// Package payload removes the layers that producers put around a record's value: gzip and zstd
// compression, the AWS Glue Schema Registry header, and the CloudWatch Logs subscription envelope.
//
// A record stays one record, so offsets and rejections still refer to the stream. All limits apply
// per record, so that the outcome does not depend on batch boundaries.
package payload

import (
	"bytes"
	"cmp"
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

	source  bytes.Reader
	checked io.Reader // if set, reads source and can be interrupted
	gzip    gzip.Reader
	zlib    io.Reader
	zstd    *zstd.Decoder
	scratch bytes.Buffer
}

// NewDecoder returns a decoder that unwraps each record and passes it to inner. It rejects records
// that are larger than maxBytes before or after decompression; 0 means 8 MiB.
func NewDecoder(inner ingest.Decoder, format schema.RecordFormat, maxBytes int) ingest.Decoder {
	return &decoder{inner: inner, format: format, maxBytes: cmp.Or(maxBytes, defaultMaxRecordBytes)}
}

// Decode implements ingest.Decoder.
func (d *decoder) Decode(records []ingest.Record, out *ingest.Decoded) {
	unwrapped, size := make([]ingest.Record, len(records)), 0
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
	if err == nil {
		_, err = d.scratch.ReadFrom(io.LimitReader(r, int64(d.maxBytes)+1))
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
