package node

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/objstore/s3test"
)

func TestOpenFile(t *testing.T) {
	s3, dir := s3test.Start(t, "in"), t.TempDir()
	s3.Put("in", "a b/x", "object")
	if err := os.WriteFile(filepath.Join(dir, "x"), []byte("file"), 0o600); err != nil {
		t.Fatal(err)
	}
	web := httptest.NewServer(http.FileServer(http.Dir(dir)))
	defer web.Close()
	n := &Node{cfg: Config{CopyDir: dir, S3Endpoint: s3.URL}}
	f := func(uri, want string) {
		t.Helper()
		var got []byte
		r, err := n.openFile(t.Context(), uri)
		if err == nil {
			got, _ = io.ReadAll(r)
			r.Close()
		} else {
			got = []byte("error: " + err.Error())
		}
		if !strings.HasPrefix(string(got), want) {
			t.Errorf("%s: %s, want %s", uri, got, want)
		}
	}
	f("s3://in/a%20b/x", "object")
	f("s3://in/none", "error: ")
	f(web.URL+"/x", "file")
	f(web.URL+"/none", "error: the server returned 404")
	f("file:"+dir+"/x", "file")
	f("file://"+dir+"/../x", "error: the controller can read local files only")
	f("hdfs://name/x", `error: URI scheme "hdfs"`)
}
