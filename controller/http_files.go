package controller

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *loadapiService) fileRoutes() []route {
	where := [][2]string{{"tableName", "table name; default: the table named in the file"}, {"tableType", "must be OFFLINE"},
		{"allowRefresh", "if false, reject a segment that already exists; default true"}, {"enableParallelPushProtection", "accepted for Pinot compatibility; always enabled"}}
	const summary = "Upload a Pinot (tar.gz) or Alluvium segment to an OFFLINE table, as the request body, as a single form part, or with the DOWNLOAD_URI header"
	return []route{
		{method: "GET", path: "/segments/{table}/{segment}", summary: "Download a segment file", download: true, raw: h.getSegmentFile},
		{method: "POST", path: "/segments", summary: summary, params: where, file: true, out: change{}, handle: h.postSegmentFile},
		{method: "POST", path: "/v2/segments", summary: summary, params: where, file: true, out: change{}, handle: h.postSegmentFile},
		{method: "POST", path: "/segments/batchUpload", summary: "Add the segments listed in a Pinot batch metadata push, one at a time",
			params: where, file: true, out: change{}, handle: h.postSegmentList},
	}
}

func (h *loadapiService) getSegmentFile(w http.ResponseWriter, r *http.Request) {
	_, seg, err := h.Resolve.segment(r)
	if err == nil && !hasFile(seg) {
		err = notFound("segment %s is not sealed yet and has no file", seg.Name)
	}
	if err != nil {
		writeError(w, err)
		return
	}
	file, err := h.openSegment(r.Context(), seg)
	if err != nil {
		writeError(w, err)
		return
	}
	defer file.Close()
	header := w.Header()
	header.Set("Content-Type", "application/octet-stream")
	header.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": seg.Name + ".seg"}))
	header.Set("Content-Length", strconv.FormatUint(seg.Bytes, 10))
	header.Set("Cache-Control", "no-store")
	io.Copy(w, file) // the client detects a failure from Content-Length
}

// openSegment reads the file of a sealed segment from the deep store, else from a server
// that has it.
func (h *loadapiService) openSegment(ctx context.Context, seg *pb.Segment) (io.ReadCloser, error) {
	errs := []error{errNoDeepStore()}
	if h.DeepStore != nil && seg.Uri != "" {
		key, err := h.DeepStore.Key(seg.Uri)
		if err == nil {
			var file io.ReadCloser
			if file, err = h.DeepStore.Get(ctx, key); err == nil {
				return file, nil
			}
		}
		errs[0] = fmt.Errorf("deep store: %w", err)
	}
	for _, id := range api.Serving(seg) {
		res, err := h.Proxy.askServer(ctx, http.MethodGet, id, fmt.Sprintf("/segments/%d/%s", seg.TableId, seg.Name), nil)
		if err == nil {
			return res.Body, nil
		}
		errs = append(errs, err)
	}
	return nil, api.Errorf(http.StatusBadGateway, "could not read segment %s from any location: %s", seg.Name, oneLine(errors.Join(errs...)))
}

// fileOf returns the request body, or the first part of a multipart form.
func fileOf(r *http.Request) (io.Reader, error) {
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); !strings.HasPrefix(kind, "multipart/") {
		return r.Body, nil
	}
	form, err := r.MultipartReader()
	if err != nil {
		return nil, invalid("could not read form: %v", err)
	}
	part, err := form.NextPart()
	if err != nil {
		return nil, invalid("the form has no file part: %v", err)
	}
	return part, nil
}

// offlineTable returns the OFFLINE table with a name, or a 404 error.
func offlineTable(st *state.State, name string) (*pb.Table, error) {
	raw, typ := schema.SplitTableName(name)
	tab := st.TableOfType(raw, string(schema.Offline))
	if tab == nil || typ == schema.Realtime {
		return nil, notFound("OFFLINE table %q does not exist%s", name, didYouMean(raw, tableNames(st, string(schema.Offline))))
	}
	return tab, nil
}

// takeSegment loads one Alluvium segment. The load key derives from the content, so a retry is
// idempotent.
func (mgr *loadsService) takeSegment(ctx context.Context, p *push, f *upload) (tab *pb.Table, name string, err error) {
	footer, err := readFooter(f.file, f.size)
	if err != nil {
		return nil, "", invalid("the file is neither an Alluvium segment nor a Pinot segment archive: %v", err)
	}
	name = footer.Meta.Name
	if tab, err = mgr.pushedTo(ctx, p, footer.Meta.Table, name); err != nil {
		return nil, "", err
	}
	old := mgr.Cluster.State().Segment(name)
	there := old != nil && old.TableId == tab.Id && api.Visible(old)
	if err := p.allows(name, there); err != nil || there && old.Crc == f.crc { // the same file is already loaded
		return tab, name, err
	}
	if err := mgr.clearName(ctx, tab, name); err != nil {
		return nil, "", err
	}
	if l := mgr.Cluster.State().AnnouncedBy(tab.Id, name); l != nil { // endReplaceSegments commits it
		_, err = mgr.stageFile(ctx, tab, l, name, f)
		return tab, name, err
	}
	l, err := mgr.beginLoad(ctx, &pb.BeginLoad{TableId: tab.Id, Key: fmt.Sprintf("upload-%s-%08x", name, f.crc), Mode: pb.LoadMode_LOAD_APPEND})
	if err != nil || l.Status == pb.LoadStatus_LOAD_COMMITTED {
		return tab, name, err
	}
	if _, err := mgr.stageFile(ctx, tab, l, name, f); err != nil {
		mgr.abortLoad(ctx, &pb.AbortLoad{Load: l.Id, Reason: err.Error()}) // on failure, the load expires
		return nil, "", err
	}
	if l, err = mgr.staged(l); err == nil {
		_, err = mgr.commitLoad(ctx, l, l.Segments, defaultCommitWait)
	}
	return tab, name, err
}

// clearName deletes a retired segment so that its name can be reused.
func (mgr *loadsService) clearName(ctx context.Context, tab *pb.Table, name string) error {
	old := mgr.Cluster.State().Segment(name)
	if old == nil || old.TableId != tab.Id || old.RetiredMicros == 0 {
		return nil
	}
	_, err := mgr.Cluster.propose(ctx, &pb.Command{Key: newKey(), Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{
		TableId: tab.Id, Segments: []string{name}, Reason: "uploaded again",
	}}})
	return err
}

// staged returns the current version of a load.
func (mgr *loadsService) staged(l *pb.Load) (*pb.Load, error) {
	if now := mgr.Cluster.State().Load(l.Id); now != nil {
		return now, nil
	}
	return nil, conflict("load %d no longer exists: its table was deleted", l.Id)
}
