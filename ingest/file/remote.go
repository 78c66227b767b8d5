package file

import (
	"context"
	"errors"
	"io"

	"github.com/alluviumdb/alluvium/internal/objstore"
)

// RangeOpener opens length bytes of a file from offset, or the whole file if length is negative. It
// must be safe for concurrent use.
type RangeOpener func(ctx context.Context, path string, offset, length int64) (io.ReadCloser, error)

// NewRemoteStores returns a Stores that reads both S3 objects and local files through open, for
// inputs that only another process can access. An Alluvium process serves them with CopyRange.
func NewRemoteStores(open RangeOpener) *Stores {
	s := NewStores(objstore.Options{})
	s.remote = open
	return s
}

// copyRangeBytes limits the buffer of CopyRange, and thus the size of one S3 request.
const copyRangeBytes = 16 << 20

// CopyRange writes to w the bytes that a RangeOpener requests. If the range exceeds the file, it
// writes fewer bytes and returns nil.
func CopyRange(ctx context.Context, w io.Writer, path string, offset, length int64, opt Options) error {
	b, err := openBlob(ctx, Input{Path: path}, opt)
	if err != nil {
		return err
	}
	defer b.Close()
	if length < 0 {
		r, err := b.Stream(ctx)
		if err != nil {
			return err
		}
		defer r.Close()
		_, err = io.Copy(w, r)
		return err
	}
	buf := make([]byte, min(length, copyRangeBytes))
	for done := int64(0); done < length && err == nil; done += copyRangeBytes {
		part := buf[:min(length-done, copyRangeBytes)]
		if err = b.ReadAt(ctx, part, offset+done); err == nil {
			_, err = w.Write(part)
		}
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

// remoteBlob is a blob read through a RangeOpener.
type remoteBlob struct {
	path string
	open RangeOpener
}

func (b remoteBlob) ReadAt(ctx context.Context, p []byte, off int64) error {
	r, err := b.open(ctx, b.path, off, int64(len(p)))
	if err != nil {
		return err
	}
	defer r.Close()
	_, err = io.ReadFull(r, p)
	return unexpectedEOF(err)
}

func (b remoteBlob) Stream(ctx context.Context) (io.ReadCloser, error) {
	return b.open(ctx, b.path, 0, -1)
}
