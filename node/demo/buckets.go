package demo

import (
	"encoding/xml"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

// Buckets serves the subdirectories of a directory as read-only S3 buckets. It supports only
// listing and fetching objects, without authentication.
type Buckets struct {
	URL    string
	root   *os.Root
	server http.Server
}

// ServeBuckets serves dir on a free loopback port.
func ServeBuckets(dir string) (*Buckets, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		root.Close()
		return nil, err
	}
	b := &Buckets{URL: "http://" + l.Addr().String(), root: root}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{bucket}", b.list)
	mux.HandleFunc("GET /{bucket}/{key...}", b.get)
	b.server.Handler, b.server.ReadHeaderTimeout = mux, time.Minute
	go b.server.Serve(l)
	return b, nil
}

// Close stops the server.
func (b *Buckets) Close() {
	b.server.Close()
	b.root.Close()
}

func entityTag(file fs.FileInfo) string { return fmt.Sprintf(`"%x"`, file.ModTime().UnixNano()) }

func (b *Buckets) list(w http.ResponseWriter, r *http.Request) {
	type object struct {
		Key, ETag    string
		Size         int64
		LastModified time.Time
	}
	var out struct {
		XMLName  xml.Name `xml:"ListBucketResult"`
		Contents []object
	}
	bucket := r.PathValue("bucket")
	err := fs.WalkDir(b.root.FS(), bucket, func(path string, d fs.DirEntry, err error) error {
		key := strings.TrimPrefix(path, bucket+"/")
		if err != nil || d.IsDir() || !strings.HasPrefix(key, r.FormValue("prefix")) {
			return err
		}
		if file, err := d.Info(); err == nil { // an error means that the file was deleted concurrently
			out.Contents = append(out.Contents, object{key, entityTag(file), file.Size(), file.ModTime().UTC()})
		}
		return nil
	})
	if err != nil {
		http.Error(w, "<Error><Code>NoSuchBucket</Code></Error>", http.StatusNotFound)
		return
	}
	_ = xml.NewEncoder(w).Encode(out) // fails only if the client has disconnected
}

func (b *Buckets) get(w http.ResponseWriter, r *http.Request) {
	f, err := b.root.Open(r.PathValue("bucket") + "/" + r.PathValue("key"))
	var file fs.FileInfo
	if err == nil {
		defer f.Close()
		file, err = f.Stat()
	}
	if err != nil || file.IsDir() {
		http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
		return
	}
	w.Header().Set("ETag", entityTag(file))
	http.ServeContent(w, r, "", file.ModTime(), f)
}
