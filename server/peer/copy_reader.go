package peer

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

// RowsFile is the name of a pseudo-file that a server sends when a peer checks (probes) whether it
// has a segment. It holds the row count of a consuming segment. It is omitted for sealed segments.
const RowsFile = "rows"

// ReplicaLag is how far a healthy replica may be behind another.
const ReplicaLag = 500 * time.Millisecond

// ErrFewerRows is returned when a probed replica lacks rows.
var ErrFewerRows = errors.New("the other server's copy of the segment has too few rows")

// RequireRows reads a probe response and returns ErrFewerRows if the replica is consuming and has
// fewer than rows. Serving status does not prove this, because a server may have lost its disk.
func (r *CopyReader) RequireRows(rows uint32) error {
	name, err := r.Next()
	if err != nil {
		return err
	}
	for name != RowsFile {
		if name, err = r.Next(); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
	var there uint32
	if _, err := fmt.Fscan(r, &there); err != nil {
		return err
	}
	if there < rows {
		return fmt.Errorf("%w (%d instead of %d)", ErrFewerRows, there, rows)
	}
	return nil
}

// CopyReader reads the sequence of files in a CopySegment response.
type CopyReader struct {
	recv  func() (*pb.CopySegmentChunk, error)
	data  []byte
	ahead *pb.CopySegmentChunk // first chunk of the next file
}

// Next advances to the next file and returns its name, or io.EOF after the last.
func (r *CopyReader) Next() (string, error) {
	for r.ahead == nil {
		if _, err := io.Copy(io.Discard, r); err != nil {
			return "", err
		}
		if r.ahead == nil {
			return "", io.EOF
		}
	}
	name := r.ahead.File
	r.data, r.ahead = r.ahead.Data, nil
	return name, nil
}

// Read implements io.Reader for the current file.
func (r *CopyReader) Read(p []byte) (int, error) {
	for len(r.data) == 0 {
		if r.ahead != nil {
			return 0, io.EOF
		}
		c, err := r.recv()
		if err != nil {
			return 0, err // io.EOF after the last file
		}
		if c.File != "" {
			r.ahead = c
			return 0, io.EOF
		}
		r.data = c.Data
	}
	n := copy(p, r.data)
	r.data = r.data[n:]
	return n, nil
}
