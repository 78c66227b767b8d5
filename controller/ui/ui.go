// Package ui embeds and serves the web console, which is built from the app directory.
package ui

import (
	"bytes"
	"compress/gzip"
	"embed"
	"errors"
	"io/fs"
	"mime"
	"net/http"
	"path"
	"strings"
	"sync"
)

//go:embed all:dist
var dist embed.FS

// Prefix is the URL path of the console.
const Prefix = "/ui/"

// fallback is the page that is served if the binary was built without the web console.
const fallback = `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><title>Alluvium</title></head>
<body><h1>Alluvium controller</h1>
<p>This binary was built without its web pages. To add them, install <a href="https://nodejs.org">Node.js</a> 20 or newer, run
<code>make build</code> in the source directory, and start the controller again.</p>
<p>The HTTP API works without them: <a href="/openapi.json">/openapi.json</a> describes it.</p>
</body></html>
`

// assets is the URL path of static files.
const assets = Prefix + "assets/"

// Handler serves static assets, and index.html for every other path (client-side routing).
func Handler() http.Handler { return handler(dist) }

func handler(files fs.FS) http.Handler {
	root, err := fs.Sub(files, "dist")
	if err != nil {
		root = files
	}
	static := http.StripPrefix(Prefix, http.FileServerFS(filesOnly{root}))
	packed := &gzipCache{root: root}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, assets) {
			serveIndex(w, root)
			return
		}
		// Assets can be cached indefinitely, because their file names contain a content hash.
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
		w.Header().Add("Vary", "Accept-Encoding")
		if !packed.serve(w, r) {
			r.Header.Del("Range") // browsers need none, and thousands of ranges make an expensive response
			static.ServeHTTP(w, r)
		}
	})
}

// gzipCache caches gzipped assets. They are few and immutable, so it never evicts.
type gzipCache struct {
	root  fs.FS
	files sync.Map // file name -> gzipped content ([]byte)
}

// serve responds with a gzipped file. It returns false if the client does not accept gzip or the
// file does not exist.
func (c *gzipCache) serve(w http.ResponseWriter, r *http.Request) bool {
	if accepted := r.Header.Get("Accept-Encoding"); !strings.Contains(accepted, "gzip") || strings.Contains(accepted, "gzip;") {
		return false
	}
	name := strings.TrimPrefix(r.URL.Path, Prefix)
	body, ok := c.files.Load(name)
	if !ok {
		plain, err := fs.ReadFile(c.root, name)
		if err != nil {
			return false
		}
		var buf bytes.Buffer
		z := gzip.NewWriter(&buf)
		z.Write(plain) // writing to a buffer cannot fail
		z.Close()
		body, _ = c.files.LoadOrStore(name, buf.Bytes())
	}
	w.Header().Set("Content-Type", mime.TypeByExtension(path.Ext(name)))
	w.Header().Set("Content-Encoding", "gzip")
	w.Write(body.([]byte)) // an error means that the client is gone
	return true
}

func serveIndex(w http.ResponseWriter, root fs.FS) {
	page, err := fs.ReadFile(root, "index.html")
	if errors.Is(err, fs.ErrNotExist) {
		page = []byte(fallback)
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-cache")
	w.Write(page) // an error means that the client is gone
}

// filesOnly disables directory listings.
type filesOnly struct{ fs.FS }

// Open implements fs.FS.
func (f filesOnly) Open(name string) (fs.File, error) {
	file, err := f.FS.Open(name)
	if err != nil {
		return nil, err
	}
	if info, err := file.Stat(); err != nil || info.IsDir() {
		file.Close()
		return nil, fs.ErrNotExist
	}
	return file, nil
}
