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
type blob struct {
	Content
	owned io.Closer // nil if the content belongs to the caller or to Options.Stores
}

func (b blob) Close() error {
	if b.owned == nil {
		return nil
	}
	return b.owned.Close()
}

func openBlob(ctx context.Context, in Input, opt Options) (blob, error) {
	if opt.content != nil {
		return blob{Content: opt.content}, nil
	}
	if opt.Stores != nil && (opt.Stores.remote != nil || strings.HasPrefix(in.Path, "s3://")) {
		c, err := opt.Stores.content(ctx, in)
		return blob{Content: c}, err
	}
	if strings.HasPrefix(in.Path, "s3://") {
		own := NewStores(opt.S3)
		c, err := own.openDirect(ctx, in)
		return blob{c, own}, err
	}
	f, err := cmp.Or(opt.FS, vfs.OS).Open(in.Path)
	return blob{&vfsFile{f}, f}, stripPath(err)
}

func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// vfsFile is a file of the local file system or of Options.FS.
type vfsFile struct{ f vfs.File }

func (f *vfsFile) ReadAt(_ context.Context, p []byte, off int64) error {
	_, err := f.f.ReadAt(p, off)
	return unexpectedEOF(err)
}

func (f *vfsFile) Stream(context.Context) (io.ReadCloser, error) {
	size, err := f.f.Size()
	return io.NopCloser(io.NewSectionReader(f.f, 0, size)), err
}

// s3Object is a file in S3.
type s3Object struct {
	store objstore.Store
	key   string
}

func (o *s3Object) ReadAt(ctx context.Context, p []byte, off int64) error {
	err := o.store.GetRange(ctx, o.key, off, p)
	if errors.Is(err, objstore.ErrRange) {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (o *s3Object) Stream(ctx context.Context) (io.ReadCloser, error) { return o.store.Get(ctx, o.key) }
