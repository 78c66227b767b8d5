package scatter

import (
	"bytes"
	"errors"
	"io"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/batchcodec"
)

// heldBatches keeps batches in memory while the statement can spare it, up to maxBufferedGroupBytes, and spills the rest.
type heldBatches struct {
	memory  bufferMemory
	batches []bufferedBatch
	bytes   int64
	log     spillLog
	sizes   []int // encoded size of each batch in log
}

// add keeps b, even if it returns an error because b could not be spilled.
func (h *heldBatches) add(b *column.Batch) error {
	if h.bytes += column.MemoryBytes(b.Cols); h.bytes <= maxBufferedGroupBytes && len(h.sizes) == 0 {
		if entry, ok := h.memory.reserve(b, false); ok {
			h.batches = append(h.batches, entry)
			return nil
		}
	}
	raw, err := batchcodec.Encode(b)
	if err != nil {
		h.batches = append(h.batches, bufferedBatch{batch: b})
		return err
	}
	h.log.tail, h.sizes = append(h.log.tail, raw...), append(h.sizes, len(raw))
	return h.log.spillIfFull()
}

// drain passes all batches to emit, and leaves h empty.
func (h *heldBatches) drain(emit func(*column.Batch) error) error {
	defer h.reset()
	if err := h.memory.drain(h.batches, func(b *column.Batch, _ bool) error { return emit(b) }); err != nil {
		return err
	}
	if len(h.sizes) == 0 {
		return nil
	}
	in := h.log.reader()
	for _, size := range h.sizes {
		raw := make([]byte, size)
		if _, err := io.ReadFull(in, raw); err != nil {
			return err
		}
		b, err := batchcodec.Decode(raw)
		if err != nil {
			return err
		}
		if err := emit(b); err != nil {
			return err
		}
	}
	return nil
}

func (h *heldBatches) reset() {
	h.memory.release(h.batches)
	h.batches, h.bytes, h.sizes = nil, 0, nil
	h.log.reset()
}

// maxLogTailBytes is the size at which a spillLog moves its tail to disk.
const maxLogTailBytes = 1 << 20

// spillLog is a sequence of bytes whose tail is in memory and whose head is in a temporary file. To add
// bytes, append them to tail and call spillIfFull.
type spillLog struct {
	spill   *resource.Spill // nil if spilling is disabled
	file    *resource.SpillFile
	spilled int64 // valid bytes in file
	tail    []byte
}

// spillIfFull moves a long tail to the file. After an error the log is still readable, but must not grow.
func (l *spillLog) spillIfFull() (err error) {
	switch {
	case len(l.tail) < maxLogTailBytes:
		return nil
	case l.spill == nil:
		return errors.New("no directory for temporary files is configured")
	case l.file == nil:
		if l.file, err = l.spill.Create("result"); err != nil {
			return err
		}
	}
	if _, err := l.file.Write(l.tail); err != nil {
		return err
	}
	l.spilled, l.tail = l.spilled+int64(len(l.tail)), l.tail[:0]
	return nil
}

func (l *spillLog) reader() io.Reader {
	return io.MultiReader(io.NewSectionReader(l.file, 0, l.spilled), bytes.NewReader(l.tail))
}

// reset empties the log and removes its file.
func (l *spillLog) reset() {
	l.file.Close()
	*l = spillLog{spill: l.spill}
}
