package crypt

import (
	"bufio"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

const (
	lengthBytes    = 4
	recordOverhead = lengthBytes + nonceBytes + tagBytes
)

// appendableFile is an open file in the Appendable form.
type appendableFile struct {
	vfs.File
	aead cipher.AEAD
	// torn is true if garbage may follow the last record. The next write truncates it.
	torn bool

	mu sync.RWMutex // guards starts: the writer appends while others read
	// starts holds each record's plaintext offset, followed by the file size.
	starts []int64
}

// storedAt returns the on-disk position of record i, whose plaintext offset is off.
func storedAt(i int, off int64) int64 { return headerBytes + off + int64(i)*recordOverhead }

// openAppendable indexes a file's records, ignoring a tail torn by a crash.
func openAppendable(f vfs.File, aead cipher.AEAD, stored int64) (*appendableFile, error) {
	af := &appendableFile{File: f, aead: aead, starts: []int64{0}, torn: true}
	in := bufio.NewReaderSize(io.NewSectionReader(f, headerBytes, stored-headerBytes), int(min(stored, 64<<10)))
	for off := int64(0); ; {
		head, err := in.Peek(lengthBytes)
		n := 0
		if err == nil {
			n = int(binary.LittleEndian.Uint32(head))
		}
		if n > 0 && n <= chunkBytes {
			_, err = in.Discard(n + recordOverhead)
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		if err != nil || n <= 0 || n > chunkBytes {
			break
		}
		off += int64(n)
		af.starts = append(af.starts, off)
	}
	for last := len(af.starts) - 2; last >= 0; last-- {
		if _, err := af.ReadAt(make([]byte, 1), af.starts[last]); !errors.Is(err, segment.ErrCorrupt) {
			return af, err
		}
		af.starts = af.starts[:last+1]
	}
	return af, nil
}

func (af *appendableFile) records() []int64 {
	af.mu.RLock()
	defer af.mu.RUnlock()
	return af.starts
}

// Size implements vfs.File.
func (af *appendableFile) Size() (int64, error) {
	starts := af.records()
	return starts[len(starts)-1], nil
}

// recordOf returns the index of the record that contains a plaintext offset.
func recordOf(starts []int64, off int64) int {
	i, exact := slices.BinarySearch(starts, off)
	if !exact {
		i--
	}
	return i
}

// ReadAt implements vfs.File.
func (af *appendableFile) ReadAt(p []byte, off int64) (int, error) {
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	starts := af.records()
	return readBatches(p, off, starts[len(starts)-1], func(part []byte, off int64) (n int, err error) {
		first := recordOf(starts, off)
		end := min(recordOf(starts, off+int64(len(part))-1)+1, first+batchChunks)
		at := storedAt(first, starts[first])
		raw := s.buffer(storedAt(end, starts[end]) - at)
		if err := readFull(af.File, raw, at); err != nil {
			return 0, err
		}
		for i := first; i < end; i++ {
			length := starts[i+1] - starts[i] + recordOverhead
			plain, err := af.aead.Open(s.plain[:0], nil, raw[lengthBytes:length], s.nonce.of(starts[i]))
			if err != nil {
				return n, corruptf("encrypted data at offset %d failed authentication", starts[i])
			}
			n += copy(part[n:], plain[off+int64(n)-starts[i]:])
			raw = raw[length:]
		}
		return n, nil
	})
}

// Write implements vfs.File.
func (af *appendableFile) Write(p []byte) (n int, err error) {
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	if err := af.truncateTornTail(); err != nil {
		return 0, err
	}
	for batch := range slices.Chunk(p, batchChunks*chunkBytes) {
		// Appending to starts without the lock is safe. Concurrent readers hold the shorter slice,
		// so they never access the appended elements.
		starts := af.records()
		out := s.buffer(batchChunks * (chunkBytes + recordOverhead))[:0]
		for record := range slices.Chunk(batch, chunkBytes) {
			off := starts[len(starts)-1]
			out = af.aead.Seal(binary.LittleEndian.AppendUint32(out, uint32(len(record))), nil, record, s.nonce.of(off))
			starts = append(starts, off+int64(len(record)))
		}
		if _, err := af.File.Write(out); err != nil {
			af.torn = true
			return n, err
		}
		af.set(starts)
		n += len(batch)
	}
	return n, nil
}

func (af *appendableFile) set(starts []int64) {
	af.mu.Lock()
	defer af.mu.Unlock()
	af.starts = starts
}

// truncateTornTail removes any bytes after the last record.
func (af *appendableFile) truncateTornTail() error {
	if !af.torn {
		return nil
	}
	starts := af.records()
	err := af.File.Truncate(storedAt(len(starts)-1, starts[len(starts)-1]))
	af.torn = err != nil
	return err
}

// Truncate implements vfs.File. If it splits a record, a crash may lose that whole record.
func (af *appendableFile) Truncate(size int64) error {
	starts := af.records()
	if size < 0 {
		return errors.New("negative size")
	}
	i := recordOf(starts, size)
	rest := make([]byte, size-starts[i])
	if _, err := af.ReadAt(rest, starts[i]); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	af.set(slices.Clone(starts[:i+1]))
	af.torn = true
	_, err := af.Write(rest)
	return err
}
