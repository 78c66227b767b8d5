package file

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/flate"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/avroschema"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// avroReader splits an Avro object container file (version 1) into its objects.
type avroReader struct {
	*stream
	schema string // the writer schema
	root   *avroschema.Type
	codec  string
	sync   [16]byte
	row    int64 // number of the current object, from 1

	blockBytes int // the memory reserved for a decompressed block
}

// newAvroReader opens a file and reads its header. The caller must close the reader.
func newAvroReader(ctx context.Context, in Input, opt Options) (*avroReader, error) {
	s, err := openStream(ctx, in, opt)
	if err != nil {
		return nil, err
	}
	r := &avroReader{stream: s}
	if err := r.header(); err != nil {
		r.close()
		return nil, r.wrapError(err)
	}
	return r, nil
}

var errNotRecord = fmt.Errorf("%w: the top-level type of the file's Avro schema is not a record", ErrMismatch)

func openAvro(ctx context.Context, in Input, s *schema.Schema, opt Options) (Reader, error) {
	r, err := newAvroReader(ctx, in, opt)
	if err != nil {
		return nil, err
	}
	if err := r.checkColumns(s, opt); err != nil {
		r.close()
		return nil, r.wrapError(err)
	}
	return newRecordReader(in, s, opt, r.stream, r.eachRecord)
}

// checkColumns fails if the file's schema shows that no row can fit s, as the CSV and Parquet readers do.
// The decoder would reject the rows one by one, and the load would continue.
func (r *avroReader) checkColumns(s *schema.Schema, opt Options) error {
	if NeedsRecords(s) {
		return nil
	}
	if r.root.Kind != avroschema.Record {
		return errNotRecord
	}
	var names []string
	for _, f := range r.root.Fields {
		names = append(names, f.Name)
	}
	var found []bool
	matches, _ := matchNames(s, &opt.Decode, names) // as in streams, the last of two fields with one name wins
	for _, m := range matches {
		found = append(found, m.Column != nil)
	}
	_, err := r.in.absentValues(s, opt.Decode, found, r.hasBlock())
	return err
}

// eachRecord emits each object as a record with a writer schema, so that it is decoded as in an Avro stream.
func (r *avroReader) eachRecord(each EachRecord) error {
	info, writer := &ingest.FileInfo{Partitions: r.in.Partitions}, &ingest.WriterSchema{Format: "AVRO", Text: r.schema}
	record := make([]byte, ingest.FrameBytes)
	var block decode.AvroReader
	for r.hasBlock() {
		count, data, err := r.nextBlock()
		if err != nil {
			return r.wrapError(err)
		}
		for block.Reset(data); count > 0; count-- {
			r.row++
			object, err := block.Raw(r.root)
			if err != nil {
				return r.wrapError(corrupt(err))
			}
			record = append(record[:ingest.FrameBytes], object...)
			if err := each(ingest.Record{Value: record, Schema: writer, File: info}); err != nil {
				return err
			}
		}
		if n := block.Remaining(); n > 0 {
			return r.wrapError(corruptf("%d unexpected bytes at the end of a block", n))
		}
	}
	return r.err
}

// hasBlock reports whether the file has more bytes.
func (r *avroReader) hasBlock() bool {
	if r.at == len(r.buf) {
		r.fill()
	}
	return r.at < len(r.buf)
}

// wrapError adds the file name and row to an error that lacks them.
func (r *avroReader) wrapError(err error) error {
	if _, named := errors.AsType[*Error](err); named {
		return err
	}
	return &Error{Path: r.in.Path, Row: r.row, Err: err}
}

// take returns the next n bytes of the file.
func (r *avroReader) take(n int) ([]byte, error) {
	if n < 0 || n > r.in.recordLimit() {
		return nil, corruptf("invalid block size of %d bytes", n)
	}
	for len(r.buf)-r.at < n {
		if !r.fill() {
			if r.err != nil {
				return nil, r.err
			}
			return nil, corruptf("unexpected end of file")
		}
	}
	b := r.buf[r.at : r.at+n]
	r.at += n
	return b, nil
}

// long reads a zigzag varint of the container format.
func (r *avroReader) long() (int64, error) {
	if len(r.buf)-r.at < binary.MaxVarintLen64 {
		r.fill()
	}
	v, rest, err := zigzag(r.buf[r.at:])
	if err != nil {
		return 0, cmp.Or(r.err, err)
	}
	r.at = len(r.buf) - len(rest)
	return v, nil
}

// sized reads a length, and returns that many bytes plus the given number of trailing bytes.
func (r *avroReader) sized(trailing int) ([]byte, error) {
	size, err := r.long()
	if err != nil {
		return nil, err
	}
	if size < 0 || size > maxRecordBytes {
		return nil, corruptf("invalid size of %d bytes", size)
	}
	return r.take(int(size) + trailing)
}

func (r *avroReader) header() error {
	magic, err := r.take(4)
	if err != nil {
		return err
	}
	if string(magic) != "Obj\x01" {
		return corruptf("not an Avro object container file")
	}
	meta, err := r.metadata()
	if err != nil {
		return err
	}
	mark, err := r.take(16)
	if err != nil {
		return err
	}
	copy(r.sync[:], mark)
	r.schema, r.codec = string(meta["avro.schema"]), string(meta["avro.codec"])
	switch r.codec {
	case "", "null", "deflate", "snappy", "zstandard":
	default:
		return fmt.Errorf("%w: codec %q", ErrUnsupported, r.codec)
	}
	if r.root, err = avroschema.Parse(r.schema); err != nil {
		return corrupt(err)
	}
	return nil
}

func (r *avroReader) metadata() (map[string][]byte, error) {
	meta := map[string][]byte{}
	for {
		n, err := r.long()
		if err != nil || n == 0 {
			return meta, err
		}
		if n < 0 {
			// A negative count is followed by the block's size in bytes, which is not needed.
			n = -n
			if _, err := r.long(); err != nil {
				return nil, err
			}
		}
		for ; n > 0; n-- {
			var pair [2][]byte
			for i := range pair {
				b, err := r.sized(0)
				if err != nil {
					return nil, err
				}
				pair[i] = bytes.Clone(b)
			}
			if key := string(pair[0]); key == "avro.codec" || key == "avro.schema" {
				meta[key] = pair[1]
			}
		}
	}
}

// nextBlock returns the number of objects in the next block, and their bytes, which are valid until the next call.
func (r *avroReader) nextBlock() (count int64, data []byte, err error) {
	if count, err = r.long(); err != nil {
		return 0, nil, err
	}
	if data, err = r.sized(len(r.sync)); err != nil {
		return 0, nil, err
	}
	size := len(data) - len(r.sync)
	if count < 0 || size == 0 && count > 1<<20 {
		return 0, nil, corruptf("invalid block header: object count %d, size %d bytes", count, size)
	}
	if !bytes.Equal(data[size:], r.sync[:]) {
		return 0, nil, corruptf("a block is not followed by the sync marker")
	}
	data, err = r.unpack(data[:size])
	return count, data, err
}

// unpack decompresses a block. Avro does not store the decompressed size, so unpack reserves memory
// for an estimate and quadruples the estimate until the block fits. Later blocks start from the
// larger estimate.
func (r *avroReader) unpack(b []byte) ([]byte, error) {
	for r.blockBytes = max(r.blockBytes, windowBytes, len(b)); ; r.blockBytes *= 4 {
		limit := min(r.blockBytes, r.in.recordLimit())
		if err := r.memory.Reserve(usePage, limit); err != nil {
			return nil, err
		}
		if out, err := r.decompressWithin(b, limit); !errors.Is(err, ErrTooLarge) || limit == r.in.recordLimit() {
			return out, err
		}
	}
}

func (r *avroReader) decompressWithin(b []byte, limit int) ([]byte, error) {
	switch r.codec {
	case "deflate":
		out, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(b)), int64(limit)+1))
		if err != nil {
			return nil, corrupt(err)
		}
		if len(out) > limit {
			return nil, tooLarge("a block", limit)
		}
		return out, nil
	case "zstandard":
		z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(uint64(limit)))
		if err != nil {
			return nil, err
		}
		defer z.Close()
		out, err := z.DecodeAll(b, nil)
		if errors.Is(err, zstd.ErrDecoderSizeExceeded) || errors.Is(err, zstd.ErrWindowSizeExceeded) {
			return nil, tooLarge("a block", limit)
		} else if err != nil {
			return nil, corrupt(err)
		}
		return out, nil
	case "snappy":
		return unpackSnappy(b, limit)
	}
	return b, nil
}

// unpackSnappy reads a block that ends in a checksum of its content.
func unpackSnappy(b []byte, limit int) ([]byte, error) {
	if len(b) < 4 {
		return nil, corruptf("invalid snappy block size of %d bytes", len(b))
	}
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if n, err := snappy.DecodedLen(body); err != nil {
		return nil, corruptf("invalid snappy block")
	} else if n > limit {
		return nil, tooLarge("a block", limit)
	}
	out, err := snappy.Decode(nil, body)
	if err != nil {
		return nil, corrupt(err)
	}
	if crc32.ChecksumIEEE(out) != sum {
		return nil, corruptf("snappy block checksum mismatch")
	}
	return out, nil
}
