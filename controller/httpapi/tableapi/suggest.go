package tableapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/dashboard"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/security/access"
)

// Suggestion is a table definition inferred from sample rows.
type Suggestion struct {
	// Schema and Config are Pinot's documents. Config defines a REALTIME table for a stream, and an
	// OFFLINE table otherwise.
	Schema json.RawMessage `json:"schema"`
	Config json.RawMessage `json:"config"`
	// Notes explains why the column types and other settings were chosen.
	Notes []string `json:"notes"`
	// Sample holds the first records of a stream, truncated.
	Sample []string `json:"sample,omitempty"`
}

// streamToSuggest is a request to infer a table definition from the records of a stream.
type streamToSuggest struct {
	Table string `json:"table"`
	// StreamConfigs has the same keys as in a table config.
	StreamConfigs map[string]string `json:"streamConfigs"`
}

func (h *Handlers) suggestRoutes() []httpapi.Route {
	return []httpapi.Route{
		{Method: "POST", Path: "/v1/tables/{table}/preview", Summary: "Run a JSON record through the table's decoder, transforms and filter without storing it",
			ReadOnly: true, Needs: access.Monitor, In: recordToPreview{}, Out: recordPreview{}, Handle: h.previewRecord},
		{
			Method:  "POST",
			Path:    "/v1/suggest",
			Summary: "Suggest a schema, time column and indexes based on a file, or on the beginning of a file",
			File:    true,
			Out:     Suggestion{},
			Handle:  h.suggest,
			Params: [][2]string{
				{"table", "name of the table"},
				{"file", "file name; the extension determines the format (.json, .csv, .parquet or .avro), and text files can be compressed, as in .csv.gz"},
				{"uri", "s3:// URI of a file or directory, instead of an uploaded file"},
			},
		},
		{
			Method:  "POST",
			Path:    "/v1/suggest/stream",
			Summary: "Suggest a table definition from the first records of a stream",
			In:      streamToSuggest{},
			Out:     Suggestion{},
			Handle:  h.suggestStream,
		},
	}
}

const (
	// maxSampleBytes limits an uploaded sample.
	maxSampleBytes = 64 << 20
	// sampledRecords is the sample size for a stream.
	sampledRecords = 5000
	// The response includes shownRecords records, truncated to shownBytes each.
	shownRecords, shownBytes = 5, 2000
)

func (h *Handlers) suggest(r *http.Request) (any, error) {
	q := r.URL.Query()
	uri, table := q.Get("uri"), q.Get("table")
	switch {
	case table == "":
		return nil, apierr.Invalid("parameter table is required")
	case uri == "":
		return h.suggestFor(r.Context(), table, q.Get("file"), r.Body, nil)
	case !strings.HasPrefix(uri, "s3://"):
		return nil, apierr.Invalid("parameter uri must be an s3:// URI, not %q: local files cannot be read through the API", uri)
	}
	return h.suggestFrom(r.Context(), table, uri, nil)
}

func (h *Handlers) suggestStream(r *http.Request) (any, error) {
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var of streamToSuggest
	if err := dashboard.Decode(body, &of); err != nil {
		return nil, apierr.Invalid("%v", err)
	}
	config := clusterstate.StreamTable(of.Table, of.StreamConfigs)
	if _, _, _, _, err := pinotconf.ParsePinotTable(config); err != nil {
		return nil, apierr.Invalid("%v", err)
	}
	res, err := h.Tables.ProbeStream(r.Context(), config, sampledRecords)
	switch {
	case err != nil:
		return nil, err
	case res.Error != "":
		return nil, apierr.Invalid("%s", res.Error)
	case len(res.Sample) == 0:
		return nil, apierr.Invalid("%s", strings.Join(append(res.Warnings,
			"the stream returned no records: produce some records, or send a sample file to POST /v1/suggest"), "; "))
	}
	lines, notes, err := JoinStreamSample(res.Sample)
	if err != nil {
		return nil, apierr.Invalid("%v", err)
	}
	out, err := h.suggestFor(r.Context(), of.Table, "records.json", bytes.NewReader(lines), of.StreamConfigs)
	out.Notes = append(out.Notes, notes...)
	for _, record := range res.Sample[:min(len(res.Sample), shownRecords)] {
		out.Sample = append(out.Sample, string(record[:min(len(record), shownBytes)]))
	}
	return out, err
}

// JoinStreamSample returns the records that are JSON objects or arrays as the contents of one JSON
// file, from which a schema can be inferred. It skips other records, which ingestion would reject,
// and reports them in notes. It fails if no record remains.
func JoinStreamSample(records [][]byte) (contents []byte, notes []string, err error) {
	var kept [][]byte
	for _, record := range records {
		if text := bytes.TrimSpace(record); json.Valid(text) && (text[0] == '{' || text[0] == '[') {
			kept = append(kept, text)
		}
	}
	switch skipped := len(records) - len(kept); {
	case len(kept) == 0:
		return nil, nil, errors.New("no sampled record is a JSON object: a schema can be inferred only from JSON records")
	case skipped > 0:
		notes = []string{fmt.Sprintf("Skipped %d of the %d sampled records because they are not JSON objects.", skipped, len(records))}
	}
	return bytes.Join(kept, []byte("\n")), notes, nil
}

func (h *Handlers) suggestFor(ctx context.Context, table, file string, sample io.Reader, stream map[string]string) (Suggestion, error) {
	path, done, err := h.spoolSample(file, sample)
	if err != nil {
		return Suggestion{}, err
	}
	defer done()
	return h.suggestFrom(ctx, table, path, stream)
}

func (h *Handlers) suggestFrom(ctx context.Context, table, path string, stream map[string]string) (Suggestion, error) {
	if h.Suggest == nil {
		return Suggestion{}, api.Errorf(http.StatusUnprocessableEntity, "cannot suggest a schema: schema inference is not configured on this controller")
	}
	out, err := h.Suggest(ctx, table, path, stream)
	if err != nil {
		return Suggestion{}, apierr.Invalid("%s", strings.ReplaceAll(err.Error(), path, sampleName(path)))
	}
	return *out, nil
}

// sampleName returns the name of a file or URI for error messages.
func sampleName(path string) string {
	if strings.HasPrefix(path, "s3://") {
		return path
	}
	return "the file"
}

// spoolSample writes a temporary file, which done removes. It preserves the extension, which determines
// the format.
func (h *Handlers) spoolSample(name string, from io.Reader) (path string, done func(), err error) {
	if err := os.MkdirAll(h.UploadDir, 0o700); err != nil {
		return "", nil, err
	}
	dir, err := os.MkdirTemp(h.UploadDir, "sample-*")
	if err != nil {
		return "", nil, err
	}
	defer func() {
		if err != nil {
			os.RemoveAll(dir)
		}
	}()
	path = filepath.Join(dir, "sample"+fileExtensions(name))
	f, err := h.TempFS.Create(path)
	if err != nil {
		return "", nil, err
	}
	n, err := io.Copy(f, io.LimitReader(from, maxSampleBytes+1))
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	switch {
	case err != nil:
		return "", nil, apierr.Invalid("could not read file: %v", err)
	case n == 0:
		return "", nil, apierr.Invalid("the file is empty")
	case n > maxSampleBytes:
		return "", nil, api.Errorf(http.StatusRequestEntityTooLarge,
			"the sample file is too large: send at most the first %d MB of the file", maxSampleBytes>>20)
	}
	return path, func() { os.RemoveAll(dir) }, nil
}

// fileExtensions returns the last two extensions of a file's name, as in .csv.gz.
func fileExtensions(name string) string {
	name = filepath.Base(name)
	last := filepath.Ext(name)
	return filepath.Ext(strings.TrimSuffix(name, last)) + last
}
