package file

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// blob is the opened content of an input.
type blob interface {
	Content
	Close() error
}

func openBlob(ctx context.Context, in Input, opt Options) (blob, error) {
	if opt.content != nil {
		return opt.content, nil
	}
	if opt.Stores != nil && (opt.Stores.remote != nil || strings.HasPrefix(in.Path, "s3://")) {
		return opt.Stores.blob(ctx, in)
	}
	if strings.HasPrefix(in.Path, "s3://") {
		base, key, err := splitURI(in.Path)
		if err != nil {
			return nil, err
		}
		store, err := objstore.Open(ctx, base, opt.S3)
		if err != nil {
			return nil, err
		}
		return &s3Object{store: store, key: key}, nil
	}
	f, err := cmp.Or(opt.FS, vfs.OS).Open(in.Path)
	if err != nil {
		return nil, stripPath(err)
	}
	return &vfsFile{f}, nil
}

func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// vfsFile is a blob of the local file system or of Options.FS.
type vfsFile struct{ f vfs.File }

func (f *vfsFile) ReadAt(_ context.Context, p []byte, off int64) error {
	_, err := f.f.ReadAt(p, off)
	return unexpectedEOF(err)
}

func (f *vfsFile) Stream(context.Context) (io.ReadCloser, error) {
	size, err := f.f.Size()
	return io.NopCloser(io.NewSectionReader(f.f, 0, size)), err
}

func (f *vfsFile) Close() error { return f.f.Close() }

// s3Object is a blob in S3.
type s3Object struct {
	store  objstore.Store
	key    string
	shared bool // store belongs to Options.Stores, which closes it
}

func (o *s3Object) ReadAt(ctx context.Context, p []byte, off int64) error {
	err := o.store.GetRange(ctx, o.key, off, p)
	if errors.Is(err, objstore.ErrRange) {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (o *s3Object) Stream(ctx context.Context) (io.ReadCloser, error) { return o.store.Get(ctx, o.key) }

func (o *s3Object) Close() error {
	if o.shared {
		return nil
	}
	return o.store.Close()
}
