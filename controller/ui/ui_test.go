package ui

import (
	"compress/gzip"
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"
)

func TestHandler(t *testing.T) {
	built := handler(fstest.MapFS{
		"dist/index.html":      {Data: []byte("<title>built</title>")},
		"dist/assets/app-1.js": {Data: []byte("let x")},
	})
	bare := handler(fstest.MapFS{"dist/.keep": {}})
	f := func(name, path string, status int, want string) {
		t.Helper()
		h := built
		if name == "bare" {
			h = bare
		}
		rec := httptest.NewRecorder()
		h.ServeHTTP(rec, httptest.NewRequest("GET", path, nil))
		if rec.Code != status || !strings.Contains(rec.Body.String(), want) {
			t.Errorf("%s %s: %d %s", name, path, rec.Code, rec.Body)
		}
	}
	f("built", "/", 200, "built")
	f("built", "/ui/", 200, "built")
	f("built", "/ui/assets/app-1.js", 200, "let x")
	f("built", "/ui/assets/", 404, "")
	f("built", "/ui/assets/nothing.js", 404, "")
	f("built", "/ui/tables/a.b", 200, "built") // a client-side route
	f("bare", "/", 200, "without its web pages")
	f("bare", "/ui/assets/app-1.js", 404, "")
	Handler() // smoke test with the real embedded files
}

func TestCompressed(t *testing.T) {
	h := handler(fstest.MapFS{"dist/assets/app-1.js": {Data: []byte("let x")}})
	get := func(path string) *httptest.ResponseRecorder {
		rec, r := httptest.NewRecorder(), httptest.NewRequest("GET", path, nil)
		r.Header.Set("Accept-Encoding", "br, gzip")
		h.ServeHTTP(rec, r)
		return rec
	}
	for range 2 { // a cache miss, then a hit
		rec := get("/ui/assets/app-1.js")
		z, err := gzip.NewReader(rec.Body)
		if err != nil {
			t.Fatal(err)
		}
		if text, _ := io.ReadAll(z); string(text) != "let x" || !strings.Contains(rec.Header().Get("Content-Type"), "javascript") {
			t.Errorf("%q as %v", text, rec.Header())
		}
	}
	if rec := get("/ui/assets/"); rec.Code != 404 {
		t.Errorf("a folder: %d", rec.Code)
	}
}
