package controller

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Pinot's tools push a segment as an archive or a URI. Its rows are rebuilt into one segment with
// the same name. Pushing an existing name replaces that segment; because the old one is retained
// for snapshots, the new one is called name~2, and so on. Each push records the name as its file
// location, which lets the next push find the segment to replace.

// push holds the options and warnings of a segment upload.
type push struct {
	table string // "" uses the table in the segment's metadata
	// AllowRefresh permits replacing a segment with the same name, and RefreshOnly requires it.
	allowRefresh, refreshOnly bool
	warnings                  []string
}

func pushOf(r *http.Request) (p *push, err error) {
	q := r.URL.Query()
	if r.Header.Get("UPLOAD_TYPE") == "URI" { // without a file, Java's HTTP client moves the parameters into the body
		b, _ := io.ReadAll(io.LimitReader(r.Body, 1<<16))
		form, _ := url.ParseQuery(string(b))
		for key, values := range form {
			q[key] = append(q[key], values...)
		}
		r.URL.RawQuery = q.Encode()
	}
	switch typ := q.Get("tableType"); {
	case typ != "" && !strings.EqualFold(typ, string(schema.Offline)):
		return nil, invalid("parameter tableType: segments can be uploaded only to OFFLINE tables")
	case r.Header.Get("CRYPTER") != "":
		return nil, api.Errorf(http.StatusUnprocessableEntity, "header CRYPTER: segments encrypted by Pinot are not supported")
	case r.Header.Get("If-Match") != "":
		return nil, api.Errorf(http.StatusUnprocessableEntity, "header If-Match is not supported: Pinot segment checksums are not stored")
	}
	p = &push{table: q.Get("tableName"), refreshOnly: strings.EqualFold(r.Header.Get("REFRESH_ONLY"), "true")}
	if r.Header.Get("Pinot-SegmentZKMetadataCustomMapModifier") != "" {
		p.warnings = append(p.warnings, "header Pinot-SegmentZKMetadataCustomMapModifier: has no effect")
	}
	p.allowRefresh, err = boolParam(r, "allowRefresh", true)
	return p, err
}

// allows enforces the refresh options, given whether the segment exists.
func (p *push) allows(name string, there bool) error {
	switch {
	case there && !p.allowRefresh:
		return conflict("segment %s already exists and allowRefresh is false", name)
	case !there && p.refreshOnly:
		return api.Errorf(http.StatusGone, "cannot refresh segment %s: it does not exist", name)
	}
	return nil
}

func (h *loadapiService) postSegmentFile(r *http.Request) (any, error) {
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
		if body, err = fileOf(r); err == nil {
			tab, name, err = h.Loads.takePushed(r.Context(), p, body)
		}
	case "URI", "METADATA": // the metadata is in the segment too
		tab, name, err = h.Loads.fetchPushed(r.Context(), p, r.Header.Get("DOWNLOAD_URI"))
	default:
		err = invalid("header UPLOAD_TYPE must be SEGMENT, URI or METADATA, not %q", kind)
	}
	if err != nil {
		return nil, err
	}
	return changed("Successfully uploaded segment: "+name+" of table: "+typedName(tab), p.warnings), nil
}

// postSegmentList accepts an archive that lists segments as alternating name and URI lines.
func (h *loadapiService) postSegmentList(r *http.Request) (any, error) {
	defer io.Copy(io.Discard, r.Body) // drain the body so that the client receives the response
	p, err := pushOf(r)
	if err != nil {
		return nil, err
	}
	body, err := fileOf(r)
	if err != nil {
		return nil, err
	}
	list, err := archived(body, "all_segments_metadata")
	if err != nil {
		return nil, err
	}
	lines := strings.Split(strings.TrimSpace(string(list)), "\n")
	if len(lines)%2 != 0 {
		return nil, invalid("all_segments_metadata must have a name line and a URI line for each segment")
	}
	var tab *pb.Table
	var names []string
	for pair := range slices.Chunk(lines, 2) {
		var name string
		if tab, name, err = h.Loads.fetchPushed(r.Context(), p, strings.TrimSpace(pair[1])); err != nil {
			return nil, withContext(err, "could not add segment %s (%d earlier segments were added)", strings.TrimSpace(pair[0]), len(names))
		}
		names = append(names, name)
	}
	return changed("Successfully uploaded segments: ["+strings.Join(names, ", ")+"] of table: "+typedName(tab), p.warnings), nil
}

// withContext prefixes an error's message and preserves its status code.
func withContext(err error, format string, args ...any) error {
	e := &api.Error{Code: http.StatusInternalServerError, Message: err.Error()}
	errors.As(err, &e)
	return api.Errorf(e.Code, "%s: %s", fmt.Sprintf(format, args...), e.Message)
}

// fetchPushed loads a segment from a URI. It requires an administrator, because the controller uses
// its own credentials.
func (mgr *loadsService) fetchPushed(ctx context.Context, p *push, uri string) (*pb.Table, string, error) {
	if err := mgr.Authz.require(ctx, access.Administer); err != nil {
		return nil, "", err
	}
	switch {
	case uri == "":
		return nil, "", invalid("header DOWNLOAD_URI is missing")
	case mgr.OpenFile == nil:
		return nil, "", api.Errorf(http.StatusUnprocessableEntity, "this controller cannot download segments: upload the file instead")
	}
	file, err := mgr.OpenFile(ctx, uri)
	if err != nil {
		return nil, "", invalid("could not download segment: %s", oneLine(err))
	}
	defer file.Close()
	return mgr.takePushed(ctx, p, http.MaxBytesReader(nil, file, maxSegmentBytes))
}

// takePushed loads a Pinot or Alluvium segment, and returns its table and original name.
func (mgr *loadsService) takePushed(ctx context.Context, p *push, body io.Reader) (*pb.Table, string, error) {
	f, done, err := mgr.takeIn(ctx, body)
	if err != nil {
		return nil, "", err
	}
	defer done()
	var begin [4]byte
	n, _ := f.file.ReadAt(begin[:], 0) // a short file is rejected later
	switch magic := string(begin[:n]); {
	case n == 0:
		return nil, "", invalid("the segment is empty")
	case strings.HasPrefix(magic, "\x1f\x8b"):
		return mgr.takeArchive(ctx, p, f)
	case magic == "\x28\xb5\x2f\xfd" || magic == "\x04\x22\x4d\x18" || magic == "PK\x03\x04":
		return nil, "", api.Errorf(http.StatusUnsupportedMediaType, "Zstandard, LZ4 and ZIP archives are not supported: send a tar.gz file")
	}
	return mgr.takeSegment(ctx, p, f)
}

// pushedTo returns the target table. It catches up first, because another controller may have
// handled startReplaceSegments or the previous push.
func (mgr *loadsService) pushedTo(ctx context.Context, p *push, table, name string) (*pb.Table, error) {
	if err := checkSegmentName(name); err != nil {
		return nil, err
	}
	if err := mgr.Cluster.catchUp(ctx); err != nil {
		return nil, err
	}
	return offlineTable(mgr.Cluster.State(), cmp.Or(p.table, table))
}

// takeArchive converts and loads a Pinot segment.
func (mgr *loadsService) takeArchive(ctx context.Context, p *push, f *upload) (tab *pb.Table, name string, err error) {
	if mgr.BuildFile == nil {
		return nil, "", api.Errorf(http.StatusUnprocessableEntity, "this controller cannot build segments: use alluvium ingest")
	}
	meta, err := archived(io.NewSectionReader(f.file, 0, f.size), "metadata.properties")
	if err != nil {
		return nil, "", err
	}
	name = property(meta, "segment.name")
	if strings.Contains(name, "~") {
		return nil, "", invalid(`segment name %q contains "~", which is reserved for refreshed segments`, name)
	}
	table, _ := schema.SplitTableName(property(meta, "segment.table.name")) // a REALTIME segment may be loaded into an OFFLINE table
	if tab, err = mgr.pushedTo(ctx, p, table, name); err != nil {
		return nil, "", err
	}
	// Omit the modification time so that the output is deterministic.
	load := &FileLoad{Name: name, Files: []BatchFile{{Path: f.path, Format: "pinot", Bytes: f.size}}}
	if load.Table, err = api.DecodeTable(tab); err != nil {
		return nil, "", err
	}
	var unused []string
	if l := mgr.Cluster.State().AnnouncedBy(tab.Id, name); l != nil && !isPush(l) { // endReplaceSegments commits it
		_, unused, err = mgr.stageBuilt(ctx, tab, l, load)
	} else {
		unused, err = mgr.loadPushed(ctx, p, tab, load, xxhash.Sum64String(fmt.Sprint(name, f.size, f.crc)))
	}
	p.warnings = append(p.warnings, unused...)
	return tab, name, err
}

// loadPushed replaces the segment previously pushed under the same name, unless the content is
// identical.
func (mgr *loadsService) loadPushed(ctx context.Context, p *push, tab *pb.Table, load *FileLoad, content uint64) (unused []string, err error) {
	name, place := load.Name, placeOfPush(load.Name)
	if err := mgr.endPushes(ctx, tab, place); err != nil {
		return nil, err
	}
	st := mgr.Cluster.State()
	old, mixed := pushedAs(st, tab, name)
	if err := p.allows(name, len(old) > 0); err != nil {
		return nil, err
	}
	begin := &pb.BeginLoad{TableId: tab.Id, Key: "push-" + newKey(), Mode: pb.LoadMode_LOAD_REPLACE_SEGMENTS, Files: []uint64{place, content}}
	switch {
	case len(old) > 0 && st.LoadedFiles(tab.Id, begin.Files)[0].State == state.FileLoaded:
		return nil, nil
	case mixed:
		return nil, conflict("cannot replace segment %s: it has been merged with other segments", name)
	}
	for _, seg := range old {
		begin.Replaces = append(begin.Replaces, seg.Name)
	}
	// Concurrent pushes announce the same name, so the second is rejected.
	load.Name = freeName(st, name)
	begin.Announced = []string{load.Name}
	l, err := mgr.beginLoad(ctx, begin)
	if err != nil {
		return nil, err
	}
	if _, _, unused, err = mgr.buildLoad(ctx, tab, l, load); err != nil {
		mgr.abortLoad(context.WithoutCancel(ctx), &pb.AbortLoad{Load: l.Id, Reason: err.Error()}) // if it is still open
	}
	return unused, err
}

// endPushes aborts open pushes of a name, for example from a crashed controller. The latest push
// wins.
func (mgr *loadsService) endPushes(ctx context.Context, tab *pb.Table, place uint64) error {
	for l := range mgr.Cluster.State().TableLoads(tab.Id) {
		if l.Status != pb.LoadStatus_LOAD_OPEN || !isPush(l) || l.Files[0] != place {
			continue
		}
		if _, err := mgr.abortLoad(ctx, &pb.AbortLoad{Load: l.Id, Reason: "the segment was pushed again"}); err != nil {
			return err
		}
	}
	return nil
}

// isPush distinguishes a single-segment push from a startReplaceSegments load.
func isPush(l *pb.Load) bool {
	return l.Mode == pb.LoadMode_LOAD_REPLACE_SEGMENTS && len(l.Files) == 2
}

func placeOfPush(name string) uint64 { return xxhash.Sum64String("pinot:" + name) }

// pushedAs returns the visible segments that hold the rows pushed under name. mixed is true if they
// also hold other rows.
func pushedAs(st *state.State, tab *pb.Table, name string) (list []*pb.Segment, mixed bool) {
	if seg := st.Segment(name); seg != nil && seg.TableId == tab.Id && api.Visible(seg) {
		return []*pb.Segment{seg}, false
	}
	return st.SegmentsOfFile(tab.Id, placeOfPush(name))
}

// segmentCalled returns a segment by its pushed or actual name, or nil.
func segmentCalled(st *state.State, tab *pb.Table, name string) *pb.Segment {
	if list, mixed := pushedAs(st, tab, name); len(list) == 1 && !mixed {
		return list[0]
	}
	if seg := st.Segment(name); seg != nil && seg.TableId == tab.Id {
		return seg
	}
	return nil
}

// freeName returns the first of name, name~2, name~3, … that is neither in use nor pending
// deletion.
func freeName(st *state.State, name string) string {
	deleted := map[string]bool{}
	for seg := range st.Deleted() {
		deleted[seg.Name] = true
	}
	free := name
	for n := 2; st.Segment(free) != nil || deleted[free]; n++ {
		free = fmt.Sprintf("%s~%d", name, n)
	}
	return free
}

// archived returns the first file with a base name in a tar.gz archive.
func archived(r io.Reader, name string) ([]byte, error) {
	const maxUnpackedBytes, maxFileBytes = 64 << 30, 64 << 20
	z, err := gzip.NewReader(r)
	if err != nil {
		return nil, invalid("the file is not a tar.gz archive: %v", err)
	}
	for files := tar.NewReader(io.LimitReader(z, maxUnpackedBytes)); ; {
		h, err := files.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil, invalid("not a Pinot segment archive: file %s is missing", name)
		case err != nil:
			return nil, invalid("could not read archive: %v", err)
		case path.Base(h.Name) != name:
			continue
		case h.Size > maxFileBytes:
			return nil, invalid("%s in the archive is longer than %d bytes", name, maxFileBytes)
		}
		b, err := io.ReadAll(files)
		if err != nil {
			return nil, invalid("could not read archive: %v", err)
		}
		return b, nil
	}
}

// property returns the value of a line "key = value", "" if there is none.
func property(text []byte, key string) string {
	for line := range bytes.Lines(text) {
		if k, v, ok := bytes.Cut(line, []byte("=")); ok && string(bytes.TrimSpace(k)) == key {
			return string(bytes.TrimSpace(v))
		}
	}
	return ""
}
