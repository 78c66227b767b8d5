package file

import (
	"bytes"
	"cmp"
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
	"github.com/alluviumdb/alluvium/internal/interruptible"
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

var errNotRecord = fmt.Errorf("%w: the top-level type of the file's Avro schema is not a record", ErrMismatch)

func (r *avroReader) readAs(s *schema.Schema, opt Options) (Reader, error) {
	if err := r.checkColumns(s, opt); err != nil {
		return nil, r.wrapError(err)
	}
	return newRecordReader(r.in, s, opt, r.stream, r.eachRecord)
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
			object := block.Raw(r.root)
			if block.Err != nil {
				return r.wrapError(corrupt(block.Err))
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
	return located(Error{Path: r.in.Path, Row: r.row}, err)
}

// parse consumes what read reads. It calls read again with more of the file until read succeeds.
func (r *avroReader) parse(read func(*decode.AvroReader)) error {
	for in := new(decode.AvroReader); ; {
		in.Reset(r.buf[r.at:])
		if read(in); in.Err == nil {
			r.at = len(r.buf) - in.Remaining()
			return nil
		}
		if e, ok := errors.AsType[*decode.LengthError](in.Err); ok && (e.Length < 0 || e.Length > maxRecordBytes) {
			return corruptf("invalid length of %d bytes", e.Length)
		}
		if !r.fill() {
			return cmp.Or(r.err, corruptf("unexpected end of file: %v", in.Err))
		}
	}
}

func (r *avroReader) header() error {
	const magic = "Obj\x01"
	if !bytes.HasPrefix(r.buf, []byte(magic)) {
		return cmp.Or(r.err, corruptf("not an Avro object container file"))
	}
	r.at = len(magic)
	err := r.parse(func(in *decode.AvroReader) {
		in.Blocks(func() {
			switch key, value := in.Sized(), in.Sized(); string(key) {
			case "avro.schema":
				r.schema = string(value)
			case "avro.codec":
				r.codec = string(value)
			}
		})
		copy(r.sync[:], in.Take(int64(len(r.sync))))
	})
	if err != nil {
		return err
	}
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

// nextBlock returns the number of objects in the next block, and their bytes, which are valid until the next call.
func (r *avroReader) nextBlock() (count int64, data []byte, err error) {
	var sync []byte
	err = r.parse(func(in *decode.AvroReader) { count, data, sync = in.Long(), in.Sized(), in.Take(int64(len(r.sync))) })
	if err != nil {
		return 0, nil, err
	}
	size := len(data)
	if count < 0 || size == 0 && count > 1<<20 {
		return 0, nil, corruptf("invalid block header: object count %d, size %d bytes", count, size)
	}
	if !bytes.Equal(sync, r.sync[:]) {
		return 0, nil, corruptf("a block is not followed by the sync marker")
	}
	data, err = r.unpack(data)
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

func (r *avroReader) decompressWithin(b []byte, limit int) (out []byte, err error) {
	switch r.codec {
	case "deflate":
		out, err = io.ReadAll(io.LimitReader(flate.NewReader(interruptible.NewReader(bytes.NewReader(b), r.memory.ctx.Err)), int64(limit)+1))
	case "zstandard":
		z, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(uint64(limit))) // fails only for invalid options
		defer z.Close()
		out, err = z.DecodeAll(b, nil)
	case "snappy":
		out, err = unpackSnappy(b, limit)
	default:
		return b, nil
	}
	if len(out) > limit || errors.Is(err, zstd.ErrDecoderSizeExceeded) || errors.Is(err, zstd.ErrWindowSizeExceeded) {
		return nil, tooLarge("a block", limit)
	}
	return out, corrupt(err)
}

// unpackSnappy reads a block that ends in a checksum of its content.
func unpackSnappy(b []byte, limit int) ([]byte, error) {
	if len(b) < 4 {
		return nil, corruptf("invalid snappy block size of %d bytes", len(b))
	}
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if n, _ := snappy.DecodedLen(body); n > limit { // Decode reports an invalid length
		return nil, tooLarge("a block", limit)
	}
	out, err := snappy.Decode(nil, body)
	if err == nil && crc32.ChecksumIEEE(out) != sum {
		return nil, corruptf("snappy block checksum mismatch")
	}
	return out, err
}
