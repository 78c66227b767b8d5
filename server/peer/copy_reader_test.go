package peer

import (
	"bytes"
	"errors"
	"io"
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/server/instance/instancetest"
)

func readerOf(chunks ...*pb.CopySegmentChunk) *CopyReader {
	return &CopyReader{recv: func() (c *pb.CopySegmentChunk, err error) {
		if len(chunks) == 0 {
			return nil, io.EOF
		}
		c, chunks = chunks[0], chunks[1:]
		return c, nil
	}}
}

func TestFilesRoundTrip(t *testing.T) {
	env := instancetest.NewEnv(t, "a")
	files := [][]byte{nil, bytes.Repeat([]byte("abc"), chunkBytes), []byte("x")}
	var chunks []*pb.CopySegmentChunk
	send := func(c *pb.CopySegmentChunk) error { chunks = append(chunks, c); return nil }
	for i, data := range files {
		if err := errors.Join(vfs.WriteFile(env.FS, "file", data), NewPool(env, nil).SendFile("file", strconv.Itoa(i), send)); err != nil {
			t.Fatal(err)
		}
	}
	r := readerOf(chunks...)
	for i, want := range files {
		if name, err := r.Next(); err != nil || name != strconv.Itoa(i) {
			t.Fatalf("file %d: got the name %q, %v", i, name, err)
		}
		if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, want) {
			t.Errorf("file %d: got %d bytes, %v; want %d", i, len(got), err, len(want))
		}
	}
	if _, err := r.Next(); !errors.Is(err, io.EOF) {
		t.Errorf("after the last file: %v", err)
	}
}

func TestRequireRows(t *testing.T) {
	columns, rows := &pb.CopySegmentChunk{File: "columns"}, &pb.CopySegmentChunk{File: RowsFile, Data: []byte("50")}
	f := func(r *CopyReader, need uint32, want error) {
		t.Helper()
		if err := r.RequireRows(need); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	f(readerOf(columns, rows), 50, nil)
	f(readerOf(columns, rows), 51, ErrFewerRows)
	f(readerOf(columns), 51, nil) // a sealed replica sends no row count, and always has enough rows
	f(readerOf(), 0, io.EOF)
}
