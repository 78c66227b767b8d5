package raft

import (
	"sync"

	"github.com/hashicorp/raft-wal/types"
)

// logFiles opens the files of the write-ahead log as logFile values.
type logFiles struct{ types.SegmentFiler }

// Create implements types.SegmentFiler.
func (fs logFiles) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	return fs.open(fs.SegmentFiler.Create, info)
}

// RecoverTail implements types.SegmentFiler.
func (fs logFiles) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	return fs.open(fs.SegmentFiler.RecoverTail, info)
}

func (fs logFiles) open(openWriter func(types.SegmentInfo) (types.SegmentWriter, error), info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := openWriter(info)
	if err != nil {
		return nil, err
	}
	return &logFile{files: fs, info: info, file: w}, nil
}

// logFile is a file of the write-ahead log that drops its writer once it is full. The library would read through
// that writer until the file is deleted. Its buffer is as large as the largest batch, so a log of large commands
// would take more memory than disk space.
type logFile struct {
	files logFiles
	info  types.SegmentInfo

	mu   sync.RWMutex // write-locked to replace file
	file types.SegmentWriter
}

// Append implements types.SegmentWriter.
func (f *logFile) Append(entries []types.LogEntry) error {
	w := f.file // only Append replaces it, and the library serializes appends
	if err := w.Append(entries); err != nil {
		return err
	}
	sealed, indexStart, err := w.Sealed()
	if err != nil || !sealed {
		return err
	}
	info := f.info
	info.MaxIndex, info.IndexStart = w.LastIndex(), indexStart
	if reader, err := f.files.Open(info); err == nil { // otherwise the writer keeps serving reads
		f.mu.Lock()
		defer f.mu.Unlock()
		f.file = sealedFile{reader, info}
		_ = w.Close() // the entries are durable, so the append must not fail
	}
	return nil
}

// GetLog implements types.SegmentReader.
func (f *logFile) GetLog(index uint64) (*types.PooledBuffer, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.file.GetLog(index)
}

func (f *logFile) current() types.SegmentWriter {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.file
}

// Sealed implements types.SegmentWriter.
func (f *logFile) Sealed() (bool, uint64, error) { return f.current().Sealed() }

// ForceSeal implements types.SegmentWriter.
func (f *logFile) ForceSeal() (uint64, error) { return f.current().ForceSeal() }

// LastIndex implements types.SegmentWriter.
func (f *logFile) LastIndex() uint64 { return f.current().LastIndex() }

// Close implements io.Closer.
func (f *logFile) Close() error { return f.current().Close() }

// sealedFile behaves like the writer of a full file.
type sealedFile struct {
	types.SegmentReader
	info types.SegmentInfo
}

// Append implements types.SegmentWriter.
func (sealedFile) Append([]types.LogEntry) error { return types.ErrSealed }

// Sealed implements types.SegmentWriter.
func (f sealedFile) Sealed() (bool, uint64, error) { return true, f.info.IndexStart, nil }

// ForceSeal implements types.SegmentWriter.
func (f sealedFile) ForceSeal() (uint64, error) { return f.info.IndexStart, nil }

// LastIndex implements types.SegmentWriter.
func (f sealedFile) LastIndex() uint64 { return f.info.MaxIndex }
