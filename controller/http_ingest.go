package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// FileLoad asks for segments that are built from a file.
type FileLoad struct {
	Table *schema.Table
	Load  string // part of the names of segments
	Dir   string // for the segments on their way
	// SegmentFormat is the form of segments that the cluster reads.
	SegmentFormat uint32
	Path          string // a local path or an s3:// address
	// Format is that of the file, "" to tell it by the name. The rest is about CSV:
	// zero values mean that the file tells.
	Format    string
	Delimiter string
	Header    []string
	Null      string
	// Files, if not nil, are loaded in the place of Path.
	Files []BatchFile
	// Name, if not "", says that all rows go into one segment, of that name.
	Name string
	// Emit takes a segment file, which is its to remove.
	Emit func(ctx context.Context, name, path string, crc uint32) error
}

// ingestRoutes load a file by way of the controller, which builds its segments. alluvium
// ingest does the same where there are more cores, and for many files together.
func (c *Controller) ingestRoutes() []route {
	common := [][2]string{{"tableNameWithType", "an OFFLINE table"},
		{"batchConfigMapStr", `JSON such as {"inputFormat":"csv","recordReader.prop.delimiter":"|"}`}}
	return []route{
		{method: "POST", path: "/ingestFromFile", summary: "Load a file, sent as a single form part, into an OFFLINE table", params: common, file: true, out: change{}, handle: c.ingestFromFile},
		{method: "POST", path: "/ingestFromURI", summary: "Load a file from S3 into an OFFLINE table", params: append(common, [2]string{"sourceURIStr", "s3://bucket/key"}), out: change{}, handle: c.ingestFromURI},
	}
}

// fileLoadOf reads table and options of a request.
func (c *Controller) fileLoadOf(r *http.Request) (*pb.Table, *FileLoad, error) {
	if c.cfg.BuildFile == nil {
		return nil, nil, api.Errorf(http.StatusUnprocessableEntity, "this controller cannot build segments: use alluvium ingest")
	}
	q := r.URL.Query()
	tab, err := c.offlineTable(q.Get("tableNameWithType"))
	if err != nil {
		return nil, nil, err
	}
	load := &FileLoad{}
	if load.Table, err = api.DecodeTable(tab); err != nil {
		return nil, nil, err
	}
	options := map[string]string{}
	if text := q.Get("batchConfigMapStr"); text != "" {
		if err := json.Unmarshal([]byte(text), &options); err != nil {
			return nil, nil, invalid("parameter batchConfigMapStr must be a JSON object with string values: %s", jsontext.Explain(err))
		}
	}
	return tab, load, load.options(options)
}

// options takes Pinot's batch config over.
func (l *FileLoad) options(values map[string]string) error {
	known := map[string]func(string){
		"inputFormat":                       func(v string) { l.Format = strings.ToLower(v) },
		"recordReader.prop.delimiter":       func(v string) { l.Delimiter = v },
		"recordReader.prop.nullStringValue": func(v string) { l.Null = v },
		"recordReader.prop.header":          func(v string) { l.Header = []string{v} },
		"recordReader.prop.fileFormat":      func(string) {}, // quotes and escapes are told by the file
		"input.fs.className":                func(string) {}, // the address tells it
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		take, ok := known[key]
		if !ok {
			return api.Errorf(http.StatusUnprocessableEntity, "batchConfigMapStr: %q is not supported (supported keys: %s); S3 credentials come from the controller's environment",
				key, strings.Join(slices.Sorted(maps.Keys(known)), ", "))
		}
		take(values[key])
	}
	if len(l.Header) == 1 { // its columns stand between delimiters, as in the file
		delimiter := l.Delimiter
		if delimiter == "" {
			delimiter = ","
		}
		l.Header = strings.Split(l.Header[0], delimiter)
	}
	return nil
}

func (c *Controller) ingestFromFile(r *http.Request) (any, error) {
	defer io.Copy(io.Discard, r.Body) // so that the answer reaches a sender who is still sending
	tab, load, err := c.fileLoadOf(r)
	if err != nil {
		return nil, err
	}
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); !strings.HasPrefix(kind, "multipart/") {
		return nil, invalid("the file must be sent as a form part, as in curl -F file=@data.json")
	}
	form, err := r.MultipartReader()
	if err != nil {
		return nil, invalid("could not read form: %v", err)
	}
	part, err := form.NextPart()
	if err != nil {
		return nil, invalid("the form has no file part: %v", err)
	}
	f, done, err := c.takeIn(r.Context(), part)
	if err != nil {
		return nil, err
	}
	defer done()
	load.Path = f.path
	if load.Format == "" { // the name that it had tells
		load.Path += "-" + filepath.Base(part.FileName())
		if err := os.Link(f.path, load.Path); err != nil {
			return nil, err
		}
		defer os.Remove(load.Path)
	}
	return c.ingest(r, tab, load, fmt.Sprintf("file-%08x-%d", f.crc, f.size))
}

func (c *Controller) ingestFromURI(r *http.Request) (any, error) {
	tab, load, err := c.fileLoadOf(r)
	if err != nil {
		return nil, err
	}
	if load.Path = r.URL.Query().Get("sourceURIStr"); !strings.HasPrefix(load.Path, "s3://") {
		return nil, invalid("parameter sourceURIStr must be an s3:// URI, not %q: local files cannot be read through the API", load.Path)
	}
	return c.ingest(r, tab, load, "uri-"+newKey())
}

// ingest builds the segments of a file and makes them visible together. The same key is
// the same load, so that a request may be repeated.
func (c *Controller) ingest(r *http.Request, tab *pb.Table, load *FileLoad, key string) (any, error) {
	ctx := r.Context()
	l, err := c.beginLoad(ctx, &pb.BeginLoad{TableId: tab.Id, Key: key, Mode: pb.LoadMode_LOAD_APPEND})
	if err != nil {
		return nil, err
	}
	if l.Status == pb.LoadStatus_LOAD_COMMITTED {
		return changed("The file was already loaded into table: "+typedName(tab)+" by load "+strconv.FormatUint(l.Id, 10), nil), nil
	}
	if l.TableVersion > tab.Version { // The segments would lack a column that ALTER TABLE has just filled.
		const reason = "the table was changed while the file was being received"
		c.abortLoad(ctx, &pb.AbortLoad{Load: l.Id, Reason: reason}) // else it expires
		return nil, conflict("%s: send the file again", reason)
	}
	l, names, unused, err := c.buildLoad(ctx, tab, l, load)
	if err != nil {
		return nil, err
	}
	for i, text := range unused { // who sent the file does not know where it lay here
		if !strings.HasPrefix(load.Path, "s3://") {
			unused[i] = strings.ReplaceAll(text, load.Path, "the file")
		}
	}
	return changed(fmt.Sprintf("Successfully ingested %d rows into table: %s as segments: %s", l.Rows, typedName(tab), firstOf(names, 5)), unused), nil
}

// buildLoad builds the segments of an open load and commits it.
func (c *Controller) buildLoad(ctx context.Context, tab *pb.Table, l *pb.Load, load *FileLoad) (_ *pb.Load, names, unused []string, err error) {
	if names, unused, err = c.stageBuilt(ctx, tab, l, load); err != nil {
		c.abortLoad(context.WithoutCancel(ctx), &pb.AbortLoad{Load: l.Id, Reason: err.Error()}) // else it expires
		return nil, nil, nil, err
	}
	if l, err = c.staged(l); err != nil {
		return nil, nil, nil, err
	}
	l, err = c.commitLoad(ctx, l, uint64(len(names)), defaultCommitWait)
	return l, names, unused, err
}

// stageBuilt builds segments and brings them into an open load.
func (c *Controller) stageBuilt(ctx context.Context, tab *pb.Table, l *pb.Load, load *FileLoad) (names, unused []string, err error) {
	if load.Dir, err = os.MkdirTemp(c.uploadDir(), "build-*"); err != nil {
		return nil, nil, err
	}
	defer os.RemoveAll(load.Dir)
	load.Load, load.SegmentFormat = strconv.FormatUint(l.Id, 10), api.SegmentFormat(c.State().Instances())
	load.Emit = func(ctx context.Context, name, path string, crc uint32) error {
		defer os.Remove(path)
		f, err := c.cfg.TempFS.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		size, err := f.Size()
		if err != nil {
			return err
		}
		_, err = c.stageFile(ctx, tab, l, name, &upload{file: f, path: path, size: size, crc: crc})
		return err
	}
	names, unused, err = c.cfg.BuildFile(ctx, load)
	var ours *api.Error
	switch {
	case errors.As(err, &ours): // no fault of the file: it may help to send it again
		return nil, nil, api.Errorf(ours.Code, "%v", err)
	case err != nil:
		return nil, nil, invalid("%v", err)
	}
	return names, unused, nil
}
