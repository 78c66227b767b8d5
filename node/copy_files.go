package node

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// copyFiles implements stmt.Files. COPY accesses S3 with the credentials of the process, and local
// files below dir. An empty dir disables local files.
type copyFiles struct {
	s3  objstore.Options
	dir string
}

var _ stmt.Files = copyFiles{}

// Open implements stmt.Files.
func (c copyFiles) Open(ctx context.Context, address string) (objstore.Store, string, error) {
	if dir, ok := strings.CutPrefix(address, "file://"); ok {
		return c.openDir(ctx, dir)
	}
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return nil, "", sqlerr.New(sqlerr.InvalidParameter, "%q is not an S3 URI such as s3://bucket/prefix/", address)
	}
	opt, err := c.options(u.RawQuery)
	if err != nil {
		return nil, "", sqlerr.New(sqlerr.InvalidParameter, "invalid COPY location: %w", err)
	}
	store, err := objstore.Open(ctx, "s3://"+u.Host, opt)
	if err != nil {
		return nil, "", err
	}
	return copyBucket{store, opt}, prefixOf(u.Path), nil
}

// copyBucket is a bucket with the options that it was opened with.
type copyBucket struct {
	objstore.Store
	opt objstore.Options
}

// copyOptions are the query parameters allowed in an S3 URI. Endpoints are excluded, so that a
// statement cannot send the broker's signed requests to an arbitrary host.
var copyOptions = []string{"roleArn", "externalId", "roleSessionName", "requesterPays", "region"}

func (c copyFiles) options(query string) (objstore.Options, error) {
	opt := c.s3
	values, err := url.ParseQuery(query)
	if err != nil {
		return opt, err
	}
	for name := range values {
		if !slices.Contains(copyOptions, name) {
			return opt, fmt.Errorf("option %s is not supported (supported: %s)", name, strings.Join(copyOptions, ", "))
		}
		if _, err := opt.Set(name, values.Get(name)); err != nil {
			return opt, err
		}
	}
	return opt, nil
}

func (c copyFiles) openDir(ctx context.Context, dirPath string) (objstore.Store, string, error) {
	if c.dir == "" {
		return nil, "", sqlerr.New(sqlerr.InsufficientPrivilege, "this broker has no directory configured for COPY").
			WithHint("Start the broker with --copy-dir, or use an s3://bucket/prefix/ location.")
	}
	dir, err := filepath.Abs(c.dir)
	if err != nil {
		return nil, "", err
	}
	inside, err := filepath.Rel(dir, filepath.FromSlash(dirPath))
	if err != nil || inside == ".." || strings.HasPrefix(inside, ".."+string(filepath.Separator)) {
		return nil, "", sqlerr.New(sqlerr.InsufficientPrivilege, "COPY can access local files only in file://%s on this broker", filepath.ToSlash(dir))
	}
	store, err := objstore.Open(ctx, "file://"+filepath.ToSlash(dir), objstore.Options{})
	return store, prefixOf(filepath.ToSlash(inside)), err
}

// prefixOf returns the common prefix of the object keys below path.
func prefixOf(path string) string {
	path = strings.Trim(path, "/")
	if path == "" || path == "." {
		return ""
	}
	return path + "/"
}

// parquetInput returns the arguments with which package file reads a Parquet object.
func parquetInput(store objstore.Store, object objstore.Info) (file.Input, file.Options) {
	bucket, _ := store.(copyBucket)
	return file.Input{
		Path: strings.TrimPrefix(store.URI(object.Key), "file://"), Format: file.Parquet, Bytes: object.Bytes,
		Version: object.Version, ModifiedMicros: object.Modified.UnixMicro(),
	}, file.Options{S3: bucket.opt}
}

// Parquet implements stmt.Files.
func (c copyFiles) Parquet(ctx context.Context, store objstore.Store, object objstore.Info, s *schema.Schema) (stmt.FileRows, error) {
	in, opt := parquetInput(store, object)
	opt.Decode = decode.Options{PostgresInput: s.PostgresInput, VerbatimJSON: func(*schema.Field) bool { return true }}
	r, err := file.Open(ctx, in, s, opt)
	if err != nil {
		return nil, copyError(err)
	}
	return copyRows{r}, nil
}

// ParquetColumns implements stmt.Files.
func (c copyFiles) ParquetColumns(ctx context.Context, store objstore.Store, object objstore.Info, s *schema.Schema) ([]bool, error) {
	in, opt := parquetInput(store, object)
	p, err := file.OpenParquet(ctx, in, nil, opt)
	if err != nil {
		return nil, copyError(err)
	}
	defer p.Close()
	return p.HasColumns(s), nil
}

// copyRows gives the errors of a file reader a SQLSTATE.
type copyRows struct{ file.Reader }

// Next implements stmt.FileRows.
func (r copyRows) Next(ctx context.Context) (*column.Batch, error) {
	b, err := r.Reader.Next(ctx)
	return b, copyError(err)
}

const badCopyFileFormat = "22P04"

func copyError(err error) error {
	switch {
	case errors.Is(err, file.ErrUnsupported):
		return sqlerr.New(sqlerr.FeatureNotSupported, "%w", err)
	case errors.Is(err, file.ErrCorrupt), errors.Is(err, file.ErrMismatch):
		return sqlerr.New(badCopyFileFormat, "%w", err)
	}
	return err
}
