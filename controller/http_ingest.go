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

// FileLoad is a request to build segments from files.
type FileLoad struct {
	Table *schema.Table
	Load  string // included in segment names
	Dir   string // temporary directory for the output
	// SegmentFormat is the format version that all instances can read.
	SegmentFormat uint32
	Path          string // a local path or an s3:// address
	// Format is the input format; "" infers it from the file name. The CSV options below are
	// detected if unset.
	Format    string
	Delimiter string
	Header    []string
	Null      string
	// Files,, if not nil, is used instead of Path.
	Files []BatchFile
	// Name,, if set, puts all rows into one segment with this name.
	Name string
	// Emit receives each segment file and removes it.
	Emit func(ctx context.Context, name, path string, crc uint32) error
}

// ingestRoutes returns the routes that build segments on the controller. Large loads should use
// alluvium ingest.
func (h *loadapiService) ingestRoutes() []route {
	common := [][2]string{{"tableNameWithType", "an OFFLINE table"},
		{"batchConfigMapStr", `JSON such as {"inputFormat":"csv","recordReader.prop.delimiter":"|"}`}}
	return []route{
		{method: "POST", path: "/ingestFromFile", summary: "Load a file, sent as a single form part, into an OFFLINE table", params: common, file: true, out: change{}, handle: h.ingestFromFile},
		{method: "POST", path: "/ingestFromURI", summary: "Load a file from S3 into an OFFLINE table", params: append(common, [2]string{"sourceURIStr", "s3://bucket/key"}), out: change{}, handle: h.ingestFromURI},
	}
}

// fileLoadOf reads table and options of a request.
func (h *loadapiService) fileLoadOf(r *http.Request) (*pb.Table, *FileLoad, error) {
	if h.Loads.BuildFile == nil {
		return nil, nil, api.Errorf(http.StatusUnprocessableEntity, "this controller cannot build segments: use alluvium ingest")
	}
	q := r.URL.Query()
	tab, err := offlineTable(h.Cluster.State(), q.Get("tableNameWithType"))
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

// options applies Pinot's batch config map.
func (l *FileLoad) options(values map[string]string) error {
	known := map[string]func(string){
		"inputFormat":                       func(v string) { l.Format = strings.ToLower(v) },
		"recordReader.prop.delimiter":       func(v string) { l.Delimiter = v },
		"recordReader.prop.nullStringValue": func(v string) { l.Null = v },
		"recordReader.prop.header":          func(v string) { l.Header = []string{v} },
		"recordReader.prop.fileFormat":      func(string) {}, // quoting is detected
		"input.fs.className":                func(string) {}, // implied by the URI
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		take, ok := known[key]
		if !ok {
			return api.Errorf(http.StatusUnprocessableEntity, "batchConfigMapStr: %q is not supported (supported keys: %s); S3 credentials come from the controller's environment",
				key, strings.Join(slices.Sorted(maps.Keys(known)), ", "))
		}
		take(values[key])
	}
	if len(l.Header) == 1 { // the header uses the file's delimiter
		delimiter := l.Delimiter
		if delimiter == "" {
			delimiter = ","
		}
		l.Header = strings.Split(l.Header[0], delimiter)
	}
	return nil
}

func (h *loadapiService) ingestFromFile(r *http.Request) (any, error) {
	defer io.Copy(io.Discard, r.Body) // drain the body so that the client receives the response
	tab, load, err := h.fileLoadOf(r)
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
	f, done, err := h.Loads.takeIn(r.Context(), part)
	if err != nil {
		return nil, err
	}
	defer done()
	load.Path = f.path
	if load.Format == "" { // infer it from the original file name
		load.Path += "-" + filepath.Base(part.FileName())
		if err := os.Link(f.path, load.Path); err != nil {
			return nil, err
		}
		defer os.Remove(load.Path)
	}
	return h.ingest(r, tab, load, fmt.Sprintf("file-%08x-%d", f.crc, f.size))
}

func (h *loadapiService) ingestFromURI(r *http.Request) (any, error) {
	tab, load, err := h.fileLoadOf(r)
	if err != nil {
		return nil, err
	}
	if load.Path = r.URL.Query().Get("sourceURIStr"); !strings.HasPrefix(load.Path, "s3://") {
		return nil, invalid("parameter sourceURIStr must be an s3:// URI, not %q: local files cannot be read through the API", load.Path)
	}
	return h.ingest(r, tab, load, "uri-"+newKey())
}

// ingest builds a file's segments and commits them atomically. key makes retries idempotent.
func (h *loadapiService) ingest(r *http.Request, tab *pb.Table, load *FileLoad, key string) (any, error) {
	ctx := r.Context()
	l, err := h.Loads.beginLoad(ctx, &pb.BeginLoad{TableId: tab.Id, Key: key, Mode: pb.LoadMode_LOAD_APPEND})
	if err != nil {
		return nil, err
	}
	if l.Status == pb.LoadStatus_LOAD_COMMITTED {
		return changed("The file was already loaded into table: "+typedName(tab)+" by load "+strconv.FormatUint(l.Id, 10), nil), nil
	}
	if l.TableVersion > tab.Version { // The segments would lack a column that ALTER TABLE has just filled.
		const reason = "the table was changed while the file was being received"
		h.Loads.abortLoad(ctx, &pb.AbortLoad{Load: l.Id, Reason: reason}) // on failure, the load expires
		return nil, conflict("%s: send the file again", reason)
	}
	l, names, unused, err := h.Loads.buildLoad(ctx, tab, l, load)
	if err != nil {
		return nil, err
	}
	for i, text := range unused { // hide the temporary path
		if !strings.HasPrefix(load.Path, "s3://") {
			unused[i] = strings.ReplaceAll(text, load.Path, "the file")
		}
	}
	return changed(fmt.Sprintf("Successfully ingested %d rows into table: %s as segments: %s", l.Rows, typedName(tab), firstOf(names, 5)), unused), nil
}

// buildLoad builds the segments of an open load and commits it.
func (mgr *loadsService) buildLoad(ctx context.Context, tab *pb.Table, l *pb.Load, load *FileLoad) (_ *pb.Load, names, unused []string, err error) {
	if names, unused, err = mgr.stageBuilt(ctx, tab, l, load); err != nil {
		mgr.abortLoad(context.WithoutCancel(ctx), &pb.AbortLoad{Load: l.Id, Reason: err.Error()}) // on failure, the load expires
		return nil, nil, nil, err
	}
	if l, err = mgr.staged(l); err != nil {
		return nil, nil, nil, err
	}
	l, err = mgr.commitLoad(ctx, l, uint64(len(names)), defaultCommitWait)
	return l, names, unused, err
}

// stageBuilt builds segments and stages them in an open load.
func (mgr *loadsService) stageBuilt(ctx context.Context, tab *pb.Table, l *pb.Load, load *FileLoad) (names, unused []string, err error) {
	if load.Dir, err = os.MkdirTemp(mgr.UploadDir, "build-*"); err != nil {
		return nil, nil, err
	}
	defer os.RemoveAll(load.Dir)
	load.Load, load.SegmentFormat = strconv.FormatUint(l.Id, 10), api.SegmentFormat(mgr.Cluster.State().Instances())
	load.Emit = func(ctx context.Context, name, path string, crc uint32) error {
		defer os.Remove(path)
		f, err := mgr.TempFS.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		size, err := f.Size()
		if err != nil {
			return err
		}
		_, err = mgr.stageFile(ctx, tab, l, name, &upload{file: f, path: path, size: size, crc: crc})
		return err
	}
	names, unused, err = mgr.BuildFile(ctx, load)
	var ours *api.Error
	switch {
	case errors.As(err, &ours): // not caused by the file, so keep the status code
		return nil, nil, api.Errorf(ours.Code, "%v", err)
	case err != nil:
		return nil, nil, invalid("%v", err)
	}
	return names, unused, nil
}
