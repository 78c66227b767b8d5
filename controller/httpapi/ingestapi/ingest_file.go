package ingestapi

import (
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
)

// ingestRoutes returns the routes that load files through the controller. Large loads should use
// alluvium ingest.
func (h *Handlers) ingestRoutes() []httpapi.Route {
	common := [][2]string{{"tableNameWithType", "an OFFLINE table"},
		{"batchConfigMapStr", `JSON such as {"inputFormat":"csv","recordReader.prop.delimiter":"|"}`}}
	return []httpapi.Route{
		{
			Method:      "POST",
			Path:        "/ingestFromFile",
			Summary:     "Load a file, sent as a single form part, into an OFFLINE table",
			Params:      common,
			File:        true,
			Out:         rest.Change{},
			CrossOrigin: true,
			Handle:      h.ingestFromFile,
		},
		{
			Method:  "POST",
			Path:    "/ingestFromURI",
			Summary: "Load a file from S3 into an OFFLINE table",
			Params:  append(common, [2]string{"sourceURIStr", "s3://bucket/key"}),
			Out:     rest.Change{},
			Handle:  h.ingestFromURI,
		},
	}
}

// fileLoadOf parses the target table and the load options from a request.
func (h *Handlers) fileLoadOf(r *http.Request) (*pb.Table, *loads.FileLoad, error) {
	if h.Loads.BuildFile == nil {
		return nil, nil, api.Errorf(http.StatusUnprocessableEntity,
			"file ingestion is not configured on this controller: load the file with the alluvium ingest command")
	}
	q := r.URL.Query()
	tab, err := lookup.OfflineTable(h.Cluster.State(), q.Get("tableNameWithType"))
	if err != nil {
		return nil, nil, err
	}
	load := &loads.FileLoad{}
	options := map[string]string{}
	if text := q.Get("batchConfigMapStr"); text != "" {
		if err := json.Unmarshal([]byte(text), &options); err != nil {
			return nil, nil, apierr.Invalid("parameter batchConfigMapStr must be a JSON object with string values: %s", jsontext.Explain(err))
		}
	}
	return tab, load, load.SetOptions(options)
}

func (h *Handlers) ingestFromFile(r *http.Request) (any, error) {
	defer io.Copy(io.Discard, r.Body) // drain the body so that the client receives the response
	tab, load, err := h.fileLoadOf(r)
	if err != nil {
		return nil, err
	}
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); !strings.HasPrefix(kind, "multipart/") {
		return nil, apierr.Invalid("the file must be sent as a form part, as in curl -F file=@data.json")
	}
	form, err := r.MultipartReader()
	if err != nil {
		return nil, apierr.Invalid("could not read form: %v", err)
	}
	part, err := form.NextPart()
	if err != nil {
		return nil, apierr.Invalid("the form has no file part: %v", err)
	}
	f, done, err := h.Loads.Receive(r.Context(), part)
	if err != nil {
		return nil, err
	}
	defer done()
	load.Path = f.Path
	if load.Format == "" {
		// Append the original file name, so that the format can be inferred from its extension.
		load.Path += "-" + filepath.Base(part.FileName())
		if err := os.Link(f.Path, load.Path); err != nil {
			return nil, err
		}
		defer os.Remove(load.Path)
	}
	return h.ingest(r, tab, load, fmt.Sprintf("file-%08x-%d", f.CRC, f.Size))
}

func (h *Handlers) ingestFromURI(r *http.Request) (any, error) {
	tab, load, err := h.fileLoadOf(r)
	if err != nil {
		return nil, err
	}
	if load.Path = r.URL.Query().Get("sourceURIStr"); !strings.HasPrefix(load.Path, "s3://") {
		return nil, apierr.Invalid("parameter sourceURIStr must be an s3:// URI, not %q: local files cannot be read through the API", load.Path)
	}
	return h.ingest(r, tab, load, "uri-"+proposer.NewKey())
}

// ingest builds a file's segments and commits them atomically. key makes retries idempotent.
func (h *Handlers) ingest(r *http.Request, tab *pb.Table, load *loads.FileLoad, key string) (any, error) {
	ctx := r.Context()
	l, err := h.Loads.Begin(ctx, &pb.BeginLoad{TableId: tab.Id, Key: key, Mode: pb.LoadMode_LOAD_APPEND})
	if err != nil {
		return nil, err
	}
	if l.Status == pb.LoadStatus_LOAD_COMMITTED {
		return httpapi.Changed("The file was already loaded into table: "+lookup.TypedName(tab)+" by load "+strconv.FormatUint(l.Id, 10), nil), nil
	}
	if l.TableVersion > tab.Version {
		// The table definition is out of date. Segments built from it could lack a column that
		// ALTER TABLE has just added and backfilled.
		const reason = "the table was changed while the file was being received"
		h.Loads.Abort(proposer.ForCleanup(ctx), &pb.AbortLoad{Load: l.Id, Reason: reason}) // if the abort fails, the load expires later
		return nil, apierr.Conflict("%s: send the file again", reason)
	}
	l, names, unused, err := h.Loads.BuildAndCommit(ctx, tab, l, load)
	if err != nil {
		return nil, err
	}
	for i, text := range unused { // keep the temporary file's path out of the warnings
		if !strings.HasPrefix(load.Path, "s3://") {
			unused[i] = strings.ReplaceAll(text, load.Path, "the file")
		}
	}
	return httpapi.Changed(fmt.Sprintf("Successfully ingested %d rows into table: %s as segments: %s",
		l.Rows, lookup.TypedName(tab), apierr.FirstOf(names, 5)), unused), nil
}
