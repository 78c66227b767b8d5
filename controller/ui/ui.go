// Package ui embeds the controller's web pages, which are built from the app
// beside it. It knows nothing of the API that the pages call.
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

// Prefix is the path under which the files of the pages lie.
const Prefix = "/ui/"

// fallback is shown when the binary was built without the pages.
const fallback = `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><title>Alluvium</title></head>
<body><h1>Alluvium controller</h1>
<p>This binary was built without its web pages. To add them, install <a href="https://nodejs.org">Node.js</a> 20 or newer, run
<code>make build</code> in the source directory, and start the controller again.</p>
<p>The HTTP API works without them: <a href="/openapi.json">/openapi.json</a> describes it.</p>
</body></html>
`

// assets is where the files lie that index.html asks for.
const assets = Prefix + "assets/"

// Handler serves the pages. Below Prefix each path but those of files is the address
// of a page, which index.html shows.
func Handler() http.Handler { return handler(dist) }

func handler(files fs.FS) http.Handler {
	root, err := fs.Sub(files, "dist")
	if err != nil {
		root = files
	}
	static := http.StripPrefix(Prefix, http.FileServerFS(filesOnly{root}))
	packed := &compressed{root: root}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, assets) {
			serveIndex(w, root)
			return
		}
		// The names hold a hash of the content.
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
		w.Header().Add("Vary", "Accept-Encoding")
		if !packed.serve(w, r) {
			static.ServeHTTP(w, r)
		}
	})
}

// compressed keeps files in gzip from their first request on: there are few, and they never change.
type compressed struct {
	root  fs.FS
	files sync.Map // of []byte, by name
}

// serve answers with a compressed file; false means that the client takes none, or there is no such file.
func (c *compressed) serve(w http.ResponseWriter, r *http.Request) bool {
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
		z.Write(plain) // memory takes it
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

// filesOnly hides folders, which would be listed.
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
