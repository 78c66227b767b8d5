package controller

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/httpapi/ingestapi"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func formOf(file string) string {
	return "--x\r\nContent-Disposition: form-data; name=\"f\"; filename=\"f\"\r\n\r\n" + file + "\r\n--x--\r\n"
}

func asForm(r *http.Request) { r.Header.Set("Content-Type", "multipart/form-data; boundary=x") }

// tarGz builds a tar.gz archive. The arguments are alternating file names and contents.
func tarGz(files ...string) string {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	w := tar.NewWriter(z)
	for i := 0; i < len(files); i += 2 {
		w.WriteHeader(&tar.Header{Name: files[i], Size: int64(len(files[i+1]))})
		io.WriteString(w, files[i+1])
	}
	w.Close()
	z.Close()
	return b.String()
}

// pinotSegment returns a minimal Pinot segment archive.
func pinotSegment(name, rows string) string {
	return tarGz(name+"/v3/rows", rows, name+"/v3/metadata.properties", "segment.name = "+name+"\nsegment.table.name = events_REALTIME\n")
}

// pusher extends the loader fixture for segment push tests. It converts pinotSegment archives and
// can serve them by URI.
type pusher struct {
	*loader
	at map[string]string
}

func newPusher(t *testing.T) *pusher {
	p := &pusher{newLoader(t), map[string]string{}}
	p.serve("ONLINE", "a", "a~2", "a~3", "a~4", "b", "c")
	p.loads.OpenFile = func(_ context.Context, uri string) (io.ReadCloser, error) {
		if p.at[uri] == "" {
			return nil, errors.New("nothing is there")
		}
		return io.NopCloser(strings.NewReader(p.at[uri])), nil
	}
	p.loads.BuildFile = func(ctx context.Context, load *loads.FileLoad) (names, unused []string, err error) {
		archive, _ := os.ReadFile(load.Files[0].Path)
		text, _ := loads.ExtractFile(bytes.NewReader(archive), "rows")
		rows, err := strconv.Atoi(string(text))
		if err != nil {
			return nil, nil, err
		}
		path, file := filepath.Join(load.Dir, "built"), p.segmentFile(load.Name, nil, make([]int64, rows)...)
		if err := os.WriteFile(path, file, 0o600); err != nil {
			return nil, nil, err
		}
		return []string{load.Name}, nil, load.Emit(ctx, load.Name, path, crc32c.Sum(file))
	}
	return p
}

// push uploads a segment as a form. Headers are given as alternating names and values.
func (p *pusher) push(path, file string, status int, want string, headers ...string) {
	p.t.Helper()
	got, text := p.call(p.t, "POST", path, formOf(file), asForm, func(r *http.Request) {
		for i := 0; i < len(headers); i += 2 {
			r.Header.Set(headers[i], headers[i+1])
		}
	})
	if got != status || !strings.Contains(text, want) {
		p.t.Errorf("%s %v: %d %s, want %d %s", path, headers, got, text, status, want)
	}
}

// checkSegments checks the names and row counts of the visible segments.
func (p *pusher) checkSegments(want string) {
	p.t.Helper()
	var got []string
	for seg := range p.State().TableSegments(p.State().TableOfType("events", "OFFLINE").Id) {
		if clusterstate.Visible(seg) {
			got = append(got, seg.Name+":"+strconv.FormatUint(seg.Rows, 10))
		}
	}
	if strings.Join(got, " ") != want {
		p.t.Errorf("the table has %q, want %q", got, want)
	}
}

// Pushing a segment under an existing name replaces the old segment, and the name then refers to
// the new one.
func TestPushAgain(t *testing.T) { testutil.VirtualTime(t, testPushAgain) }

func testPushAgain(t *testing.T) {
	p := newPusher(t)
	p.push("/v2/segments", pinotSegment("a", "1"), 410, "cannot refresh segment a", "REFRESH_ONLY", "true")
	p.push("/v2/segments", pinotSegment("a", "1"), 200, "segment: a of table: events_OFFLINE")
	p.push("/segments", pinotSegment("a", "1"), 200, "segment: a of")
	p.checkSegments("a:1")
	p.push("/v2/segments?allowRefresh=false", pinotSegment("a", "2"), 409, "allowRefresh")
	p.push("/v2/segments", pinotSegment("a", "broken"), 400, "broken")
	p.checkSegments("a:1")
	p.push("/v2/segments", pinotSegment("a", "2"), 200, "segment: a of", "REFRESH_ONLY", "true")
	p.checkSegments("a~2:2")
	p.push("/v2/segments", pinotSegment("a", "1"), 200, "segment: a of")
	p.checkSegments("a~3:1")
	p.push("/v2/segments", pinotSegment("a~3", "5"), 400, "reserved for refreshed segments")
	p.checkRequests(t, []requestCase{
		{"GET", "/segments/events/lineage", "", 200, `"lineageEntries":{}`},
		{"GET", "/segments/events/a/metadata", "", 200, `"a~3"`},
		{"DELETE", "/segments/events/a", "", 200, "a~3 deleted"},
	})
	p.checkSegments("")
	p.push("/v2/segments", pinotSegment("a", "1"), 200, "segment: a of")
	p.checkSegments("a~4:1")
	p.checkRequests(t, []requestCase{{"POST", "/segments/events/delete", `["a"]`, 200, "Deleted 1"}})
	p.checkSegments("")
}

// Pushing an Alluvium segment must not duplicate the rows that a task has moved from it to another segment.
func TestPushAfterMerge(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		p := newPusher(t)
		table := p.State().TableOfType("events", "OFFLINE").Id
		apply := func(cmd *pb.Command) uint64 {
			t.Helper()
			res, err := p.Propose(t.Context(), cmd)
			if err != nil {
				t.Fatal(err)
			}
			return res.Index
		}
		rewrite := func(from, to string) {
			seg := proto.CloneOf(p.State().Segment(from))
			seg.Name, seg.Uri = to, "file:///"+to
			job := apply(&pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: &pb.Job{Kind: schema.TaskMerge, TableId: table}}}})
			load := apply(&pb.Command{Body: &pb.Command_BeginSwap{BeginSwap: &pb.BeginSwap{Job: job, Worker: "w", TableId: table, Replaces: []string{from}}}})
			apply(&pb.Command{Body: &pb.Command_StageSwap{StageSwap: &pb.StageSwap{Load: load, Segments: []*pb.Segment{seg}}}})
			apply(&pb.Command{Body: &pb.Command_CommitLoad{CommitLoad: &pb.CommitLoad{Load: load, Segments: 1}}})
			p.checkRequests(t, []requestCase{{"DELETE", "/segments/events/" + from, "", 409, "moved its rows to another segment"}})
			apply(&pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{TableId: table, Segments: []string{from}}}})
		}
		file, other := string(p.segmentFile("a", nil, 1, 2)), string(p.segmentFile("a", nil, 1, 2, 3))
		p.push("/segments", file, 200, "segment: a of")
		rewrite("a", "b")
		rewrite("b", "c")
		p.push("/segments", file, 200, "segment: a of") // a retry
		p.push("/segments?allowRefresh=false", file, 409, "allowRefresh")
		p.push("/segments", other, 409, "merged or compacted into segment c")
		p.checkSegments("c:2")
		p.checkRequests(t, []requestCase{{"DELETE", "/segments/events/c", "", 200, "c deleted"}})
		p.push("/segments", other, 200, "segment: a of")
		p.checkSegments("a:3")
	})
}

// A segment push aborts an unfinished push of the same segment that a crashed controller left
// behind.
func TestPushAfterCrash(t *testing.T) { testutil.VirtualTime(t, testPushAfterCrash) }

func testPushAfterCrash(t *testing.T) {
	p := newPusher(t)
	left, err := p.loads.Begin(t.Context(), &pb.BeginLoad{TableId: p.State().TableOfType("events", "OFFLINE").Id, Key: "k",
		Mode: pb.LoadMode_LOAD_REPLACE_SEGMENTS, Files: []uint64{loads.PushLocation("a"), 1}, Announced: []string{"a"}})
	if err != nil {
		t.Fatal(err)
	}
	p.push("/v2/segments", pinotSegment("a", "3"), 200, "segment: a of")
	p.checkSegments("a:3")
	if status := p.State().Load(left.Id).Status; status != pb.LoadStatus_LOAD_ABORTED {
		t.Errorf("the abandoned load is %v, want it aborted", status)
	}
}

// TestPushByAddress pushes segments by URI while a segment replacement is in progress.
func TestPushByAddress(t *testing.T) { testutil.VirtualTime(t, testPushByAddress) }

func testPushByAddress(t *testing.T) {
	p := newPusher(t)
	p.at["s3://x/a"], p.at["s3://x/b"], p.at["s3://x/c"] = pinotSegment("a", "1"), pinotSegment("b", "2"), pinotSegment("c", "3")
	byURI := func(r *http.Request) { r.Header.Set("UPLOAD_TYPE", "URI"); r.Header.Set("DOWNLOAD_URI", "s3://x/a") }
	if status, text := p.call(t, "POST", "/v2/segments", "tableName=other", byURI); status != 404 {
		t.Errorf("for another table: %d %s", status, text)
	}
	p.push("/v2/segments", "", 400, "DOWNLOAD_URI", "UPLOAD_TYPE", "METADATA")
	p.push("/v2/segments", "", 400, "UPLOAD_TYPE", "UPLOAD_TYPE", "JSON")
	p.push("/v2/segments", p.at["s3://x/a"], 422, "CRYPTER", "CRYPTER", "x")
	p.push("/v2/segments", p.at["s3://x/a"][:40], 400, "could not read")
	p.push("/v2/segments", tarGz("a/rows", "1"), 400, "metadata.properties")
	p.push("/v2/segments", tarGz("a/metadata.properties", ""), 200, "segment: a of", "UPLOAD_TYPE", "METADATA", "DOWNLOAD_URI", "s3://x/a")

	_, body := p.call(t, "POST", "/segments/events/startReplaceSegments?type=OFFLINE", `{"segmentsFrom":["a"],"segmentsTo":["b","c"]}`)
	var entry ingestapi.ReplaceEntry
	if err := json.Unmarshal([]byte(body), &entry); err != nil {
		t.Fatal(body)
	}
	list := func(lines string) string { return tarGz("all/all_segments_metadata", lines) }
	p.push("/segments/batchUpload?tableName=events", list("b\n"), 400, "two lines per segment")
	p.push("/segments/batchUpload?tableName=events", list("b\ns3://x/b\nc\ns3://x/none\n"), 400, "segment c (1 earlier segments were added)")
	p.push("/segments/batchUpload?tableName=events", list("b\ns3://x/b\nc\ns3://x/c\n"), 200, "segments: [b, c] of")
	p.checkSegments("a:1")
	p.checkRequests(t, []requestCase{{"POST", "/segments/events/endReplaceSegments?type=OFFLINE&segmentLineageEntryId=" + entry.ID, "", 200, "Replaced 1"}})
	p.checkSegments("b:2 c:3")
}

func FuzzArchived(f *testing.F) {
	f.Add([]byte(pinotSegment("a", "1")))
	f.Fuzz(func(t *testing.T, b []byte) {
		meta, err := loads.ExtractFile(bytes.NewReader(b), "metadata.properties")
		if e := (*api.Error)(nil); err != nil && (!errors.As(err, &e) || e.Code != http.StatusBadRequest) {
			t.Fatal(err)
		}
		loads.Property(meta, "segment.name")
	})
}
