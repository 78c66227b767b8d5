// Package recordio implements the file format of cluster state snapshots and journals: a magic
// number, length-prefixed records, and a trailer with their count and CRC-32C.
package recordio

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/crc32c"
)

// magic starts every file. Its last byte is the version of the file format.
const magic = "ALSTATE\x01"

// maxRecordBytes is the limit of Protocol Buffers. A lower one would make a snapshot with a large record unreadable.
const maxRecordBytes = 1<<31 - 1

// ErrSnapshot is returned for a corrupt or invalid snapshot.
var ErrSnapshot = errors.New("damaged cluster state snapshot")

// ErrFormat is returned for a file that does not start with the magic number.
var ErrFormat = errors.New("unknown format: the file was written by an incompatible build of Alluvium, or does not hold a cluster state")

// Writer writes records and keeps the first error.
type Writer struct {
	w       *bufio.Writer
	buf     []byte
	written int64
	records uint64
	crc     uint32
	err     error
}

// NewWriter starts a file. The caller must call Finish.
func NewWriter(w io.Writer) *Writer {
	out := bufio.NewWriterSize(w, 1<<16)
	n, err := out.WriteString(magic)
	return &Writer{w: out, written: int64(n), err: err}
}

// Err returns the first error of Put.
func (w *Writer) Err() error { return w.err }

// Put appends a record.
func (w *Writer) Put(r *pb.SnapshotRecord) {
	if w.err != nil {
		return
	}
	body, err := proto.MarshalOptions{Deterministic: true}.Marshal(r)
	if err != nil {
		w.err = err
		return
	}
	w.buf = binary.AppendUvarint(w.buf[:0], uint64(len(body)))
	w.buf = append(w.buf, body...)
	w.crc = crc32c.Update(w.crc, w.buf)
	w.records++
	n, err := w.w.Write(w.buf)
	w.written += int64(n)
	w.err = err
}

// Finish writes the trailer, flushes, and returns the size of the file in bytes.
func (w *Writer) Finish() (int64, error) {
	w.Put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Trailer{Trailer: &pb.SnapshotTrailer{Records: w.records, Crc: w.crc}}})
	if w.err == nil {
		w.err = w.w.Flush()
	}
	return w.written, w.err
}

// Reader reads what a Writer wrote. Its errors are ErrFormat or wrap ErrSnapshot.
type Reader struct {
	r       *bufio.Reader
	buf     bytes.Buffer
	records uint64
	crc     uint32
	prevCRC uint32 // value of crc before the most recent record
}

// NewReader returns a buffered reader.
func NewReader(r io.Reader) *Reader {
	return &Reader{r: bufio.NewReaderSize(r, 1<<16)}
}

// Next returns the next record. The last record is the trailer; check it with Matches.
func (r *Reader) Next() (*pb.SnapshotRecord, error) {
	if err := r.frame(); err != nil {
		return nil, err
	}
	return r.record()
}

// frame reads the next record into buf. At EOF, buf still holds the last record.
func (r *Reader) frame() error {
	if r.records == 0 {
		if err := r.readMagic(); err != nil {
			return err
		}
	}
	size, err := binary.ReadUvarint(r.r)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	if size > maxRecordBytes {
		return fmt.Errorf("%w: invalid record size of %d bytes", ErrSnapshot, size)
	}
	// Grow the buffer incrementally, so that a corrupt length cannot cause a huge allocation.
	r.buf.Reset()
	if _, err := io.CopyN(&r.buf, r.r, int64(size)); err != nil {
		return fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	r.prevCRC = r.crc
	r.crc = crc32c.Update(r.crc, binary.AppendUvarint(nil, size))
	r.crc = crc32c.Update(r.crc, r.buf.Bytes())
	r.records++
	return nil
}

func (r *Reader) readMagic() error {
	var head [len(magic)]byte
	if _, err := io.ReadFull(r.r, head[:]); err != nil {
		return fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	if string(head[:]) != magic {
		return ErrFormat
	}
	return nil
}

func (r *Reader) record() (*pb.SnapshotRecord, error) {
	rec := &pb.SnapshotRecord{}
	if err := proto.Unmarshal(r.buf.Bytes(), rec); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	return rec, nil
}

// Matches reports whether the trailer that was just read agrees with the records before it.
func (r *Reader) Matches(end *pb.SnapshotTrailer) bool {
	return end != nil && end.Crc == r.prevCRC && end.Records == r.records-1
}

// VerifyRest checks the rest of the file, decoding only the trailer.
func (r *Reader) VerifyRest() error {
	for {
		if err := r.frame(); errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			break
		} else if err != nil {
			return err
		}
	}
	last, err := r.record()
	if err != nil || !r.Matches(last.GetTrailer()) {
		return fmt.Errorf("%w: checksum or record count mismatch", ErrSnapshot)
	}
	return nil
}
