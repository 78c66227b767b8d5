package ingestapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *Handlers) fileRoutes() []httpapi.Route {
	where := [][2]string{{"tableName", "table name; default: the table named in the file"}, {"tableType", "must be OFFLINE"},
		{"allowRefresh", "if false, reject a segment that already exists; default true"},
		{"enableParallelPushProtection", "accepted for Pinot compatibility; always enabled"}}
	const summary = "Upload a Pinot (tar.gz) or Alluvium segment to an OFFLINE table. " +
		"Send the segment as the request body or as a single form part, or give its location in the DOWNLOAD_URI header"
	return []httpapi.Route{
		{Method: "GET", Path: "/segments/{table}/{segment}", Summary: "Download a segment file", Download: true, Raw: h.getSegmentFile},
		{Method: "POST", Path: "/segments", Summary: summary, Params: where, File: true, Out: rest.Change{}, Handle: h.postSegmentFile},
		{Method: "POST", Path: "/v2/segments", Summary: summary, Params: where, File: true, Out: rest.Change{}, Handle: h.postSegmentFile},
		{
			Method:  "POST",
			Path:    "/segments/batchUpload",
			Summary: "Accept a batch of segment metadata in Pinot's push format, and add the listed segments one at a time",
			Params:  where,
			File:    true,
			Out:     rest.Change{},
			Handle:  h.postSegmentList,
		},
	}
}

func (h *Handlers) getSegmentFile(w http.ResponseWriter, r *http.Request) {
	_, seg, err := h.Resolve.Segment(r)
	if err == nil && !lookup.HasFile(seg) {
		err = apierr.NotFound("segment %s is not sealed yet and has no file", seg.Name)
	}
	if err != nil {
		httpapi.WriteError(w, err)
		return
	}
	file, err := h.openSegment(r.Context(), seg)
	if err != nil {
		httpapi.WriteError(w, err)
		return
	}
	defer file.Close()
	header := w.Header()
	header.Set("Content-Type", "application/octet-stream")
	header.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": seg.Name + ".seg"}))
	header.Set("Content-Length", strconv.FormatUint(seg.Bytes, 10))
	header.Set("Cache-Control", "no-store")
	io.Copy(w, file) // on error, the client sees a body shorter than Content-Length
}

// openSegment reads the file of a sealed segment from the deep store, else from a server
// that has it.
func (h *Handlers) openSegment(ctx context.Context, seg *pb.Segment) (io.ReadCloser, error) {
	errs := []error{errors.New("it is not in the deep store yet")}
	if seg.Uri != "" {
		key, err := h.DeepStore.Key(seg.Uri)
		if err == nil {
			var file io.ReadCloser
			if file, err = h.DeepStore.Get(ctx, key); err == nil {
				return file, nil
			}
		}
		errs[0] = fmt.Errorf("deep store: %w", err)
	}
	for _, id := range clusterstate.Serving(seg) {
		res, err := h.Proxy.CallServer(ctx, http.MethodGet, id, fmt.Sprintf("/segments/%d/%s", seg.TableId, seg.Name), nil)
		if err == nil {
			return res.Body, nil
		}
		errs = append(errs, err)
	}
	return nil, api.Errorf(http.StatusBadGateway, "could not read segment %s from any location: %s", seg.Name, apierr.OneLine(errors.Join(errs...)))
}

func pushOf(r *http.Request) (p *loads.Push, err error) {
	q := r.URL.Query()
	// When no file is uploaded, Pinot's Java HTTP client sends the query parameters in the request
	// body.
	if r.Header.Get("UPLOAD_TYPE") == "URI" {
		b, _ := io.ReadAll(io.LimitReader(r.Body, 1<<16))
		form, _ := url.ParseQuery(string(b))
		for key, values := range form {
			q[key] = append(q[key], values...)
		}
		r.URL.RawQuery = q.Encode()
	}
	switch typ := q.Get("tableType"); {
	case typ != "" && !strings.EqualFold(typ, string(schema.Offline)):
		return nil, apierr.Invalid("parameter tableType: segments can be uploaded only to OFFLINE tables")
	case r.Header.Get("CRYPTER") != "":
		return nil, api.Errorf(http.StatusUnprocessableEntity, "header CRYPTER: segments encrypted by Pinot are not supported")
	case r.Header.Get("If-Match") != "":
		return nil, api.Errorf(http.StatusUnprocessableEntity, "header If-Match is not supported: Pinot segment checksums are not stored")
	}
	p = &loads.Push{Table: q.Get("tableName"), RefreshOnly: strings.EqualFold(r.Header.Get("REFRESH_ONLY"), "true")}
	if r.Header.Get("Pinot-SegmentZKMetadataCustomMapModifier") != "" {
		p.Warnings = append(p.Warnings, "header Pinot-SegmentZKMetadataCustomMapModifier: has no effect")
	}
	p.AllowRefresh, err = httpapi.BoolParam(r, "allowRefresh", true)
	return p, err
}

func (h *Handlers) postSegmentFile(r *http.Request) (any, error) {
	defer io.Copy(io.Discard, r.Body) // drain the body so that the client receives the response
	p, err := pushOf(r)
	if err != nil {
		return nil, err
	}
	var tab *pb.Table
	var name string
	switch kind := r.Header.Get("UPLOAD_TYPE"); kind {
	case "", "SEGMENT":
		var body io.Reader
		if body, err = httpapi.UploadedFile(r); err == nil {
			tab, name, err = h.Loads.PushSegment(r.Context(), p, body)
		}
	// Uploaded metadata is ignored, because the downloaded segment contains it too.
	case "URI", "METADATA":
		tab, name, err = h.Loads.PushFromURI(r.Context(), p, r.Header.Get("DOWNLOAD_URI"))
	default:
		err = apierr.Invalid("header UPLOAD_TYPE must be SEGMENT, URI or METADATA, not %q", kind)
	}
	if err != nil {
		return nil, err
	}
	return httpapi.Changed("Successfully uploaded segment: "+name+" of table: "+lookup.TypedName(tab), p.Warnings), nil
}

// postSegmentList accepts an archive that lists segments as alternating name and URI lines.
func (h *Handlers) postSegmentList(r *http.Request) (any, error) {
	defer io.Copy(io.Discard, r.Body) // drain the body so that the client receives the response
	p, err := pushOf(r)
	if err != nil {
		return nil, err
	}
	body, err := httpapi.UploadedFile(r)
	if err != nil {
		return nil, err
	}
	list, err := loads.ExtractFile(body, "all_segments_metadata")
	if err != nil {
		return nil, err
	}
	lines := strings.Split(strings.TrimSpace(string(list)), "\n")
	if len(lines)%2 != 0 {
		return nil, apierr.Invalid("file all_segments_metadata must have two lines per segment: the segment name, then its URI")
	}
	var tab *pb.Table
	var names []string
	for pair := range slices.Chunk(lines, 2) {
		var name string
		if tab, name, err = h.Loads.PushFromURI(r.Context(), p, strings.TrimSpace(pair[1])); err != nil {
			return nil, apierr.Wrap(err, "could not add segment %s (%d earlier segments were added)", strings.TrimSpace(pair[0]), len(names))
		}
		names = append(names, name)
	}
	return httpapi.Changed("Successfully uploaded segments: ["+strings.Join(names, ", ")+"] of table: "+lookup.TypedName(tab), p.Warnings), nil
}
