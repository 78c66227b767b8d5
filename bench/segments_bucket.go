package bench

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sort"
	"strings"
	"sync/atomic"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

const (
	bucketName = "bench"
	// templateKey holds the content of all copies. It is outside the directories that a cluster lists.
	templateKey = "template"
	copyPrefix  = "segments/history/copy_"
)

// copyKey returns the key of a copy of the template. Keys sort in the order of i.
func copyKey(i int) string { return fmt.Sprintf("%s%09d.seg", copyPrefix, i) }

// copyBucket is an in-memory S3 server that counts requests. Besides the objects that are put, it
// holds many copies of a template, which cost no memory.
type copyBucket struct {
	gofakes3.Backend
	server    *httptest.Server
	copies    int
	copyBytes int64
	// lists counts LIST requests, reads GET and HEAD requests, and writes all others.
	lists, reads, writes atomic.Int64
	segmentPuts          atomic.Int64
}

func startCopyBucket(copies int, template, format []byte) (*copyBucket, error) {
	b := &copyBucket{Backend: s3mem.New(), copies: copies, copyBytes: int64(len(template))}
	if err := b.CreateBucket(bucketName); err != nil {
		return nil, err
	}
	for key, content := range map[string][]byte{templateKey: template, "FORMAT": format} {
		if _, err := b.PutObject(bucketName, key, map[string]string{}, strings.NewReader(string(content)), int64(len(content)), nil); err != nil {
			return nil, err
		}
	}
	s3 := gofakes3.New(b).Server()
	b.server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := strings.TrimPrefix(r.URL.Path, "/"+bucketName+"/")
		if strings.HasPrefix(key, copyPrefix) {
			r.URL.Path = "/" + bucketName + "/" + templateKey
		}
		s3.ServeHTTP(w, r)
		switch {
		case r.URL.Query().Has("list-type"):
			b.lists.Add(1)
		case r.Method == http.MethodGet || r.Method == http.MethodHead:
			b.reads.Add(1)
		default:
			b.writes.Add(1)
			if strings.HasPrefix(key, "segments/") {
				b.segmentPuts.Add(1)
			}
		}
	}))
	return b, nil
}

// ListBucket implements gofakes3.Backend. It does not support delimiters.
func (b *copyBucket) ListBucket(name string, prefix *gofakes3.Prefix, page gofakes3.ListBucketPage) (*gofakes3.ObjectList, error) {
	stored, err := b.Backend.ListBucket(name, prefix, gofakes3.ListBucketPage{})
	if err != nil {
		return nil, err
	}
	objects := slices.DeleteFunc(stored.Contents, func(o *gofakes3.Content) bool { return o.Key <= page.Marker })
	first := sort.Search(b.copies, func(i int) bool { return copyKey(i) > page.Marker && copyKey(i) >= prefix.Prefix })
	for i := first; i < b.copies && i <= first+int(page.MaxKeys) && strings.HasPrefix(copyKey(i), prefix.Prefix); i++ {
		objects = append(objects, &gofakes3.Content{Key: copyKey(i), Size: b.copyBytes, ETag: `"copy"`, LastModified: gofakes3.NewContentTime(time.Unix(1e9, 0))})
	}
	slices.SortFunc(objects, func(x, y *gofakes3.Content) int { return strings.Compare(x.Key, y.Key) })
	if n := int(page.MaxKeys); len(objects) > n {
		return &gofakes3.ObjectList{Contents: objects[:n], IsTruncated: true, NextMarker: objects[n-1].Key}, nil
	}
	return &gofakes3.ObjectList{Contents: objects}, nil
}
