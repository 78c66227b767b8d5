package bucket

import (
	"encoding/binary"
	"fmt"

	"github.com/alluviumdb/alluvium/ingest"
)

// position is a decoded offset. All components are zero-based.
type position struct {
	entry uint64
	file  uint32
	row   uint64
}

const offsetBytes = 8 + 4 + 8

func (p position) offset() ingest.Offset {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, offsetBytes), p.entry)
	return ingest.Offset(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(b, p.file), p.row))
}

func positionOf(o ingest.Offset) (position, bool) {
	b := []byte(o)
	if len(b) != offsetBytes {
		return position{}, false
	}
	return position{binary.BigEndian.Uint64(b), binary.BigEndian.Uint32(b[8:]), binary.BigEndian.Uint64(b[12:])}, true
}

func (p position) String() string { return fmt.Sprintf("%d:%d:%d", p.entry, p.file, p.row) }

// nextFile returns the start of the next file, given the number of files in p's entry.
func (p position) nextFile(files int) position {
	if int(p.file)+1 >= files {
		return position{entry: p.entry + 1}
	}
	return position{entry: p.entry, file: p.file + 1}
}

// FormatOffset implements ingest.Source: entry:file:row.
func (s *Source) FormatOffset(o ingest.Offset) string {
	if p, ok := positionOf(o); ok {
		return p.String()
	}
	return ""
}

// ParseOffset implements ingest.Source.
func (s *Source) ParseOffset(text string) (ingest.Offset, error) {
	var p position
	if _, err := fmt.Sscanf(text, "%d:%d:%d", &p.entry, &p.file, &p.row); err != nil || p.String() != text {
		return "", fmt.Errorf("s3: invalid file offset %q: expected entry:file:row", text)
	}
	return p.offset(), nil
}
