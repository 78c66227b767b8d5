package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/alluviumdb/alluvium/internal/objstore"
)

// openFile opens the segment file that a client uploads by URI. A local file must be inside
// CopyDir.
func (n *Node) openFile(ctx context.Context, uri string) (io.ReadCloser, error) {
	u, err := url.Parse(uri)
	if err != nil {
		return nil, err
	}
	switch u.Scheme {
	case "s3", "s3a":
		return n.openObject(ctx, u)
	case "http", "https":
		return download(ctx, uri)
	case "file":
		path, err := resolveInDir(n.cfg.CopyDir, u.Path)
		if err != nil {
			return nil, err
		}
		return os.Open(path)
	}
	return nil, fmt.Errorf("URI scheme %q is not supported; use s3, http, https or file", u.Scheme)
}

func (n *Node) openObject(ctx context.Context, u *url.URL) (io.ReadCloser, error) {
	store, err := objstore.Open(ctx, "s3://"+u.Host, n.s3Options())
	if err != nil {
		return nil, err
	}
	body, err := store.Get(ctx, strings.TrimPrefix(u.Path, "/"))
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return &object{body, store}, nil
}

// object is an object reader that also closes its store.
type object struct {
	io.ReadCloser
	store objstore.Store
}

// Close implements io.Closer.
func (o *object) Close() error { return errors.Join(o.ReadCloser.Close(), o.store.Close()) }

func download(ctx context.Context, uri string) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, uri, nil)
	if err != nil {
		return nil, err
	}
	req.Close = true
	req.Header.Set("Accept-Encoding", "identity") // prevents transparent decompression of archives
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	if res.StatusCode != http.StatusOK {
		res.Body.Close()
		return nil, errors.New("the server returned " + res.Status)
	}
	return res.Body, nil
}
