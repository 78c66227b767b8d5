package ingestapi

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/security/access"
)

func (h *Handlers) loadRoutes() []httpapi.Route {
	const table = "/v1/tables/{table}"
	const loads, one = table + "/loads", table + "/loads/{load}"
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    table + "/definition",
			Summary: "Get a table definition with its versions and column ids",
			Out:     json.RawMessage{},
			Handle:  h.tableDefinition,
		},
		{Method: "GET", Path: loads, Summary: "List the batch loads of a table", Out: loadList{}, Handle: h.Resolve.ForTable(h.listLoads)},
		{
			Method:  "POST",
			Path:    loads,
			Summary: "Start a batch load, or return the existing load that has the same idempotency key",
			In:      rest.BeginRequest{},
			Out:     rest.LoadInfo{},
			Handle:  h.Resolve.ForTable(h.postLoad),
		},
		{
			Method:  "POST",
			Path:    table + "/loadedFiles",
			Summary: "Check which files have already been loaded into a table",
			In:      fileList{},
			Out:     rest.KnownFiles{},
			Handle:  h.loadedFiles,
		},
		{
			Method:  "POST",
			Path:    table + "/rejectedRows",
			Summary: "Log the rows that a file load into a temporal table has skipped",
			In:      rest.RejectedRows{},
			Out:     rest.Change{},
			Ingests: true,
			Handle:  h.Resolve.ForTable(h.postRejectedRows),
		},
		{Method: "GET", Path: one, Summary: "Get a batch load and its segments", Out: rest.LoadInfo{}, Handle: h.getLoad},
		{Method: "PUT", Path: one + "/segments/{segment}", Summary: "Stage a segment: servers load it, but it is not yet visible to queries", File: true,
			Params: [][2]string{{"crc", "CRC32C of the file in hexadecimal, checked on arrival"}}, Out: rest.StagedSegment{}, Handle: h.putStaged},
		{Method: "POST", Path: one + "/segments/{segment}/presign", Summary: "Get a signed request that uploads a segment directly to S3",
			Params: [][2]string{{"crc", "CRC32C of the file in hexadecimal"}, {"bytes", "size of the file"}}, Out: rest.PresignedUpload{}, Handle: h.presign},
		{Method: "POST", Path: one + "/segments/{segment}", Summary: "Stage a segment that has been uploaded directly to S3",
			Params: [][2]string{{"crc", "CRC32C of the file in hexadecimal"}}, Out: rest.StagedSegment{}, Handle: h.postStaged},
		{Method: "POST", Path: one + "/commit", Summary: "Commit a batch load, making all staged segments visible atomically",
			Params: [][2]string{
				{"segments", "expected number of segments; the commit fails if a different number is staged"},
				{"timeout", "how long to wait for the servers to load them, such as 30s"}}, Out: rest.LoadInfo{}, Handle: h.postCommit},
		{Method: "DELETE", Path: one, Summary: "Abort a batch load and discard its segments",
			Params: [][2]string{{"reason", "reason, stored with the load"}}, Out: rest.LoadInfo{}, Handle: h.deleteLoad},
	}
}

var loadModes = map[pb.LoadMode]string{
	pb.LoadMode_LOAD_APPEND: "append", pb.LoadMode_LOAD_REPLACE_ALL: "replace", pb.LoadMode_LOAD_REPLACE_RANGE: "replace-range",
	pb.LoadMode_LOAD_REREAD: "reread",
}

func loadInfoOf(tab *pb.Table, l *pb.Load) rest.LoadInfo {
	const prefix = len("LOAD_")
	info := rest.LoadInfo{
		ID: l.Id, Table: tab.Name, Key: l.Key, Mode: loadModes[l.Mode], Status: l.Status.String()[prefix:], Segments: l.Segments,
		Rows: l.Rows, Bytes: l.Bytes, Replaced: l.Replaced, Version: l.TableVersion, Superseded: l.Superseded, Reason: l.Reason,
		Created: l.CreatedMicros / 1000, Touched: l.TouchedMicros / 1000, Finished: l.FinishedMicros / 1000,
	}
	if l.Mode == pb.LoadMode_LOAD_REPLACE_RANGE {
		info.From, info.To = &l.FromTime, &l.ToTime
	}
	return info
}

func stagedOf(s *pb.Segment) rest.StagedSegment {
	return rest.StagedSegment{Name: s.Name, CRC: s.Crc, Rows: s.Rows, Bytes: s.Bytes, Replicas: append([]string{}, s.Replicas...)}
}

// tableDefinition returns the pb.Table that a client needs to build segments.
func (h *Handlers) tableDefinition(r *http.Request) (any, error) {
	if err := h.Cluster.CatchUp(r.Context()); err != nil { // clients must not build from a stale definition
		return nil, err
	}
	tab, err := h.Resolve.Table(r)
	if err != nil {
		return nil, err
	}
	tab = clusterstate.ShallowCopy(tab)
	tab.Secrets = nil
	tab.Refresh = nil // its error can quote a row of another table
	raw, err := protojson.Marshal(tab)
	return json.RawMessage(raw), err
}

type loadList struct {
	Table string          `json:"table"`
	Loads []rest.LoadInfo `json:"loads"`
}

func (h *Handlers) listLoads(r *http.Request, tab *pb.Table) (any, error) {
	out, seesReasons := []rest.LoadInfo{}, h.seesReasons(r, tab)
	for l := range h.Cluster.State().TableLoads(tab.Id) {
		info := loadInfoOf(tab, l)
		if !seesReasons {
			info.Reason = ""
		}
		out = append(out, info)
	}
	return loadList{tab.Name, out}, nil
}

// seesReasons reports whether the caller may see why the loads of tab were aborted. A reason can quote a row of a file.
// Operators run the loads, so they get those errors anyway.
func (h *Handlers) seesReasons(r *http.Request, tab *pb.Table) bool {
	az, ctx := h.Resolve.Authz, r.Context()
	parts := h.Cluster.State().TablesNamed(tab.Name)
	sameTable := slices.ContainsFunc(parts, func(t *pb.Table) bool { return t.Id == tab.Id }) // false after a rename
	return az.Require(ctx, access.Operate) == nil || sameTable && az.RequireAllRows(ctx, parts) == nil
}

// fileHashes parses file IDs of 32 hex digits: a hash of the location, then a hash of location and
// content.
func fileHashes(names []string) ([]uint64, error) {
	out := make([]uint64, 0, 2*len(names))
	for _, n := range names {
		raw, err := hex.DecodeString(n)
		if err != nil || len(raw) != 16 {
			return nil, apierr.Invalid("a file id must be 32 hexadecimal digits, not %q", n)
		}
		out = append(out, binary.BigEndian.Uint64(raw), binary.BigEndian.Uint64(raw[8:]))
	}
	return out, nil
}

type fileList struct {
	Files []string `json:"files"` // hexadecimal file IDs, as parsed by fileHashes
}

func (h *Handlers) loadedFiles(r *http.Request) (any, error) {
	if err := h.Cluster.CatchUp(r.Context()); err != nil {
		return nil, err
	}
	tab, err := h.Resolve.Table(r)
	if err != nil {
		return nil, err
	}
	var req fileList
	raw, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(raw, &req); err != nil {
		return nil, apierr.Invalid("request body must be JSON with a list of files: %s", jsontext.Explain(err))
	}
	hashes, err := fileHashes(req.Files)
	if err != nil {
		return nil, err
	}
	words := [...]string{state.FileNew: "new", state.FileLoaded: "loaded", state.FileChanged: "changed"}
	states, loads, seen := make([]string, 0, len(req.Files)), []rest.LoadInfo{}, map[uint64]bool{}
	for _, f := range h.Cluster.State().LoadedFiles(tab.Id, hashes) {
		states = append(states, words[f.State])
		if f.State == state.FileLoaded && !seen[f.Load] {
			seen[f.Load] = true
			loads = append(loads, loadInfoOf(tab, h.Cluster.State().Load(f.Load)))
		}
	}
	return rest.KnownFiles{Files: states, Loads: loads}, nil
}

func (h *Handlers) postRejectedRows(r *http.Request, tab *pb.Table) (any, error) {
	var rows rest.RejectedRows
	if err := httpapi.ReadJSON(r, &rows); err != nil {
		return nil, err
	}
	return httpapi.Changed("the rows were logged", nil), h.Loads.LogRejected(r.Context(), tab, rows)
}

func (h *Handlers) postLoad(r *http.Request, tab *pb.Table) (any, error) {
	raw, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var req rest.BeginRequest
	if err := json.Unmarshal(raw, &req); err != nil {
		return nil, apierr.Invalid(`request body must be JSON with the fields "key", "mode", "from" and "to": %s`, jsontext.Explain(err))
	}
	b, err := beginCommand(&req, tab)
	if err != nil {
		return nil, err
	}
	l, err := h.Loads.Begin(r.Context(), b)
	if err != nil {
		return nil, err
	}
	return h.withStaged(tab, l), nil
}

// beginCommand turns a request into the command to begin a load.
func beginCommand(q *rest.BeginRequest, tab *pb.Table) (*pb.BeginLoad, error) {
	b := &pb.BeginLoad{TableId: tab.Id, Key: q.Key}
	for mode, name := range loadModes {
		// Clients cannot request LOAD_REREAD. Such loads are started only by moving a table's
		// stream offsets.
		if name == q.Mode && mode != pb.LoadMode_LOAD_REREAD {
			b.Mode = mode
		}
	}
	if b.Mode == pb.LoadMode_LOAD_MODE_UNSPECIFIED {
		return nil, apierr.Invalid("mode must be append, replace or replace-range, not %q", q.Mode)
	}
	var err error
	if b.Files, err = fileHashes(q.Files); err != nil {
		return nil, err
	}
	b.AllowReload = q.AllowReload
	b.Backfill = tab.Temporal && len(b.Files) > 0 // the load only records the files of a SQL commit
	ranged := b.Mode == pb.LoadMode_LOAD_REPLACE_RANGE
	if ranged != (q.From != "" && q.To != "") || !ranged && (q.From != "" || q.To != "") {
		return nil, apierr.Invalid(`"from" and "to" are both required with mode replace-range, and are not allowed with other modes`)
	}
	if !ranged {
		return b, nil
	}
	b.FromTime, b.ToTime, err = loads.ParseRange(tab, q.From, q.To)
	return b, err
}

// load returns the table and the batch load named in the request path.
func (h *Handlers) load(r *http.Request) (*pb.Table, *pb.Load, error) {
	list, err := h.Resolve.Tables(r)
	if err != nil {
		return nil, nil, err
	}
	id, err := strconv.ParseUint(r.PathValue("load"), 10, 64)
	if err != nil {
		return nil, nil, apierr.Invalid("load id must be a number, not %q", r.PathValue("load"))
	}
	l := h.Cluster.State().Load(id)
	if l == nil {
		// This controller may be a follower that has not seen the new load yet.
		if err := h.Cluster.CatchUp(r.Context()); err != nil {
			return nil, nil, err
		}
		l = h.Cluster.State().Load(id)
	}
	for _, tab := range list {
		if l != nil && l.TableId == tab.Id {
			return tab, l, nil
		}
	}
	return nil, nil, apierr.NotFound("table %q has no load %d", list[0].Name, id)
}

// withStaged describes a load, including its staged segments.
func (h *Handlers) withStaged(tab *pb.Table, l *pb.Load) rest.LoadInfo {
	info := loadInfoOf(tab, l)
	for seg := range h.Cluster.State().LoadSegments(l) {
		info.Staged = append(info.Staged, stagedOf(seg))
	}
	return info
}

func (h *Handlers) getLoad(r *http.Request) (any, error) {
	tab, l, err := h.load(r)
	if err != nil {
		return nil, err
	}
	out := h.withStaged(tab, l)
	if !h.seesReasons(r, tab) {
		out.Reason = ""
	}
	if l.Status == pb.LoadStatus_LOAD_OPEN {
		out.Waiting = h.Loads.WaitingFor(r.Context(), l)
	}
	return out, nil
}

func (h *Handlers) putStaged(r *http.Request) (any, error) {
	// Drain the body on errors, so that a client that is still sending receives the response.
	defer io.Copy(io.Discard, r.Body)
	tab, l, err := h.load(r)
	if err != nil {
		return nil, err
	}
	var crc *uint32
	if r.URL.Query().Get("crc") != "" {
		sum, err := crcParam(r)
		if err != nil {
			return nil, err
		}
		crc = &sum
	}
	seg, err := h.Loads.Stage(r.Context(), tab, l, r.PathValue("segment"), crc, r.Body)
	if err != nil {
		return nil, err
	}
	return stagedOf(seg), nil
}

func crcParam(r *http.Request) (uint32, error) {
	text := r.URL.Query().Get("crc")
	n, err := strconv.ParseUint(text, 16, 32)
	if err != nil {
		return 0, apierr.Invalid("parameter crc must be a hexadecimal number, not %q", text)
	}
	return uint32(n), nil
}

func (h *Handlers) presign(r *http.Request) (any, error) {
	tab, l, err := h.load(r)
	if err != nil {
		return nil, err
	}
	crc, err := crcParam(r)
	if err != nil {
		return nil, err
	}
	size, err := strconv.ParseInt(r.URL.Query().Get("bytes"), 10, 64)
	if err != nil {
		return nil, apierr.Invalid("parameter bytes must be the size of the file, not %q", r.URL.Query().Get("bytes"))
	}
	url, header, err := h.Loads.PresignUpload(r.Context(), tab, l, r.PathValue("segment"), size, crc)
	return rest.PresignedUpload{URL: url, Header: header}, err
}

func (h *Handlers) postStaged(r *http.Request) (any, error) {
	tab, l, err := h.load(r)
	if err != nil {
		return nil, err
	}
	crc, err := crcParam(r)
	if err != nil {
		return nil, err
	}
	seg, err := h.Loads.StageUploaded(r.Context(), tab, l, r.PathValue("segment"), crc)
	if err != nil {
		return nil, err
	}
	return stagedOf(seg), nil
}

func (h *Handlers) postCommit(r *http.Request) (any, error) {
	tab, l, err := h.load(r)
	if err != nil {
		return nil, err
	}
	segments, err := strconv.ParseUint(r.URL.Query().Get("segments"), 10, 64)
	if err != nil {
		return nil, apierr.Invalid("parameter segments must be the number of segments in the load, not %q", r.URL.Query().Get("segments"))
	}
	wait := loads.DefaultCommitWait
	if text := r.URL.Query().Get("timeout"); text != "" {
		if wait, err = time.ParseDuration(text); err != nil || wait < 0 || wait > loads.MaxCommitWait {
			return nil, apierr.Invalid("parameter timeout must be a duration up to %v, not %q", loads.MaxCommitWait, text)
		}
	}
	l, err = h.Loads.Commit(r.Context(), l, segments, wait)
	if err != nil {
		return nil, err
	}
	return loadInfoOf(tab, l), nil
}

func (h *Handlers) deleteLoad(r *http.Request) (any, error) {
	tab, l, err := h.load(r)
	if err != nil {
		return nil, err
	}
	reason := r.URL.Query().Get("reason")
	if reason == "" {
		reason = "aborted manually"
	}
	if l, err = h.Loads.Abort(r.Context(), &pb.AbortLoad{Load: l.Id, Reason: reason}); err != nil {
		return nil, err
	}
	return loadInfoOf(tab, l), nil
}
