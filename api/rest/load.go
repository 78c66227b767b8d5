package rest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// LoadClient calls the controller's batch load API. Its requests are idempotent, so after a
// transient error it retries with exponential backoff, rotating through Addresses, until
// RetryTimeout has passed. It is not safe for concurrent use.
type LoadClient struct {
	client       Client
	Addresses    []string
	RetryTimeout time.Duration
	OnRetry      func(error) // called before each retry; must not be nil
	// MinDirectBytes is the size from which Stage tries to upload a file directly to S3.
	MinDirectBytes int64

	indirect bool // a direct upload was not possible, so later files go through the controller
}

// NewLoadClient returns a client with the credentials of c. c.Address may list several controllers,
// separated by commas.
func NewLoadClient(c *Client) (*LoadClient, error) {
	l := &LoadClient{client: Client{User: c.User, Password: c.Password}, RetryTimeout: initialRetryTimeout, OnRetry: func(error) {}}
	l.MinDirectBytes = 1 << 20 // for a smaller file, the additional requests cost more than they save
	l.client.SetCredentials(c.Credentials)
	for _, base := range strings.Split(c.Address, ",") {
		u, err := url.Parse(NodeURL(base, c.Credentials))
		if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return nil, fmt.Errorf("--controller: %q is not a valid address; use host:port or a URL such as http://host:9000", base)
		}
		l.Addresses = append(l.Addresses, strings.TrimSuffix(u.String(), "/"))
	}
	return l, nil // no HTTP timeout, because uploads can take arbitrarily long
}

// initialRetryTimeout is short so that a wrong address fails quickly. Callers raise RetryTimeout
// once a load has begun.
const initialRetryTimeout = 5 * time.Second

const (
	minBackoff = 200 * time.Millisecond
	maxBackoff = 5 * time.Second
)

// Login returns the user, the password and the credentials, which may be nil, that requests use.
func (l *LoadClient) Login() (user, password string, creds *Credentials) {
	return l.client.User, l.client.Password, l.client.Credentials
}

// retry calls f until it succeeds, fails permanently or RetryTimeout has passed.
func (l *LoadClient) retry(ctx context.Context, f func() error) error {
	end := time.Now().Add(l.RetryTimeout)
	backoff := retry.Backoff{Min: minBackoff, Max: maxBackoff}
	for {
		err := f()
		switch {
		case err == nil || ctx.Err() != nil || !IsTransient(err):
			return err
		case time.Now().After(end):
			return &UnavailableError{err}
		}
		l.OnRetry(err)
		l.Addresses = append(l.Addresses[1:], l.Addresses[0])
		if !retry.Sleep(ctx, backoff.Next()) {
			return ctx.Err()
		}
	}
}

// Call is Client.Call with retries.
func (l *LoadClient) Call(ctx context.Context, method, path string, body, out any) error {
	return l.retry(ctx, func() error {
		l.client.Address = l.Addresses[0]
		return l.client.Call(ctx, method, path, body, out)
	})
}

// Table returns the definition of a table, including its column IDs.
func (l *LoadClient) Table(ctx context.Context, name string) (*schema.Table, error) {
	var raw json.RawMessage
	if err := l.Call(ctx, "GET", TablePath(name)+"/definition", nil, &raw); err != nil {
		return nil, err
	}
	msg := &pb.Table{}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(raw, msg); err != nil {
		return nil, fmt.Errorf("invalid definition of table %q: %w", name, err)
	}
	return clusterstate.DecodeTable(msg)
}

// CreateOffline creates a schema and its OFFLINE table, and returns the controller's warnings.
func (l *LoadClient) CreateOffline(ctx context.Context, name string, schemaJSON, tableJSON json.RawMessage) ([]string, error) {
	var res Change
	body := map[string]any{"tableName": name, "schema": schemaJSON, "offline": tableJSON}
	err := l.Call(ctx, "POST", "/tableConfigs", body, &res)
	return res.Warnings, err
}

// LoadedFiles looks up files by fingerprint. The statuses are in the order of files.
func (l *LoadClient) LoadedFiles(ctx context.Context, table string, files []string) (KnownFiles, error) {
	var out KnownFiles
	err := l.Call(ctx, "POST", TablePath(table)+"/loadedFiles", map[string]any{"files": files}, &out)
	if err == nil && len(out.Files) != len(files) {
		err = fmt.Errorf("the controller returned the status of only %d of %d files", len(out.Files), len(files))
	}
	return out, err
}

// Loads returns the loads of a table.
func (l *LoadClient) Loads(ctx context.Context, table string) ([]LoadInfo, error) {
	var out struct {
		Loads []LoadInfo `json:"loads"`
	}
	err := l.Call(ctx, "GET", TablePath(table)+"/loads", nil, &out)
	return out.Loads, err
}

// Begin opens a load, or returns the existing load with the same key.
func (l *LoadClient) Begin(ctx context.Context, table string, req BeginRequest) (LoadInfo, error) {
	var st LoadInfo
	err := l.Call(ctx, "POST", TablePath(table)+"/loads", req, &st)
	return st, err
}

func loadPath(table string, id uint64) string {
	return fmt.Sprintf("%s/loads/%d", TablePath(table), id)
}

// Stage uploads the segment file at path to an open load: directly to the deep store if that is possible,
// and otherwise through the controller.
func (l *LoadClient) Stage(ctx context.Context, table string, id uint64, name, path string, crc uint32) error {
	to, query := loadPath(table, id)+"/segments/"+url.PathEscape(name), fmt.Sprintf("?crc=%08x", crc)
	if info, err := os.Stat(path); err == nil && !l.indirect && info.Size() >= l.MinDirectBytes {
		var signed PresignedUpload
		if err := l.Call(ctx, "POST", fmt.Sprintf("%s/presign%s&bytes=%d", to, query, info.Size()), nil, &signed); err != nil {
			return err
		}
		// An S3 endpoint without TLS may be safe inside the cluster's network, but not from the client's.
		losesTLS := strings.HasPrefix(l.Addresses[0], "https:") && !strings.HasPrefix(signed.URL, "https:")
		if signed.URL != "" && !losesTLS && signed.send(ctx, path, info.Size()) == nil {
			if err := l.Call(ctx, "POST", to+query, nil, nil); !HasStatus(err, http.StatusNotFound) {
				return err
			}
		}
		l.indirect = true
	}
	return l.retry(ctx, func() error { return l.put(ctx, l.Addresses[0]+to+query, path) })
}

// PresignedUpload is a PUT request that uploads one segment file to S3. URL is empty if the file must be
// sent to the controller.
type PresignedUpload struct {
	URL    string              `json:"url,omitempty"`
	Header map[string][]string `json:"header,omitempty"`
}

// s3ConnectTimeout is short, because a firewall may drop the packets and the controller is an alternative.
const s3ConnectTimeout = 3 * time.Second

// send uploads the file at path. It does not use the client's credentials or certificates, which are for
// the cluster.
func (u *PresignedUpload) send(ctx context.Context, path string, size int64) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, u.URL, f)
	if err != nil {
		return err
	}
	req.ContentLength = size
	maps.Copy(req.Header, u.Header)
	res, err := (&http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: s3ConnectTimeout}).DialContext,
		TLSHandshakeTimeout: s3ConnectTimeout, ResponseHeaderTimeout: time.Minute, DisableKeepAlives: true,
	}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode >= 300 && res.StatusCode != http.StatusPreconditionFailed { // 412: an earlier run has uploaded it
		return NewError(res.StatusCode, nil)
	}
	return nil
}

func (l *LoadClient) put(ctx context.Context, url, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, url, f)
	if err != nil {
		return err
	}
	req.ContentLength = st.Size()
	if err := l.client.authenticate(req); err != nil {
		return err
	}
	res, err := l.client.HTTP.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	raw, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode >= 300 {
		return NewError(res.StatusCode, raw)
	}
	return err
}

// Commit makes a load of the given number of segments visible. Each attempt waits up to 20 seconds
// for the servers to load them, and RetryTimeout bounds the retries.
func (l *LoadClient) Commit(ctx context.Context, table string, id uint64, segments int) (LoadInfo, error) {
	var st LoadInfo
	path := fmt.Sprintf("%s/commit?segments=%d&timeout=20s", loadPath(table, id), segments)
	err := l.Call(ctx, "POST", path, nil, &st)
	return st, err
}

// Abort discards a load and records why. It runs for up to 15 seconds even if ctx is canceled.
func (l *LoadClient) Abort(ctx context.Context, table string, id uint64, why error) error {
	const timeout = 15 * time.Second
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	const maxReasonBytes = 300
	reason := why.Error()
	reason = reason[:min(len(reason), maxReasonBytes)]
	return l.Call(ctx, "DELETE", loadPath(table, id)+"?reason="+url.QueryEscape(strings.ToValidUTF8(reason, "")), nil, nil)
}

// LogRejected logs the rows that a file load into a temporal table has skipped. A retry after a lost response logs them twice.
func (l *LoadClient) LogRejected(ctx context.Context, table string, rows RejectedRows) error {
	return l.Call(ctx, "POST", TablePath(table)+"/rejectedRows", rows, nil)
}

// MaxRejectedRows limits RejectedRows.First. The log has no room for more rows of one request.
const MaxRejectedRows = 500

// RejectedRows are the rows of a file load that do not match the table's schema.
type RejectedRows struct {
	Count uint64        `json:"count"`
	First []RejectedRow `json:"first"`
}

// RejectedRow is an entry of system.ingestion_errors.
type RejectedRow struct {
	Offset     string `json:"offset"`     // file name and row number
	TimeMicros int64  `json:"timeMicros"` // modification time of the file
	Reason     string `json:"reason"`
}

// LoadInfo is the state of a batch load. Status is OPEN, COMMITTED or ABORTED. Times are in Unix
// milliseconds.
type LoadInfo struct {
	ID         uint64          `json:"id"`
	Table      string          `json:"table"`
	Key        string          `json:"key"`
	Mode       string          `json:"mode"`
	From       *int64          `json:"from,omitempty"` // start of the time range to replace, in the unit of the time column
	To         *int64          `json:"to,omitempty"`
	Status     string          `json:"status"`
	Segments   uint64          `json:"segments"`
	Rows       uint64          `json:"rows"`
	Bytes      uint64          `json:"bytes"`
	Replaced   uint64          `json:"replaced"`
	Version    uint32          `json:"tableVersion"` // table version when the load began
	Superseded bool            `json:"superseded,omitempty"`
	Reason     string          `json:"reason,omitempty"`
	Created    int64           `json:"createdMillis"`
	Touched    int64           `json:"touchedMillis"`
	Finished   int64           `json:"finishedMillis,omitempty"`
	Staged     []StagedSegment `json:"stagedSegments,omitempty"`
	// Waiting lists what blocks the commit of an open load.
	Waiting []string `json:"waiting,omitempty"`
}

// StagedSegment is a segment that was uploaded to an open load and is not visible yet.
type StagedSegment struct {
	Name     string   `json:"name"`
	CRC      uint32   `json:"crc"`
	Rows     uint64   `json:"rows"`
	Bytes    uint64   `json:"bytes"`
	Replicas []string `json:"replicas"`
}

// BeginRequest begins a batch load. Key is its idempotency key. Mode is append, replace or
// replace-range; the last replaces the time range [From, To).
type BeginRequest struct {
	Key         string   `json:"key"`
	Mode        string   `json:"mode"`
	From        string   `json:"from,omitempty"`
	To          string   `json:"to,omitempty"`
	Files       []string `json:"files,omitempty"`       // fingerprints of the input files
	AllowReload bool     `json:"allowReload,omitempty"` // allow files that were already loaded
}

// KnownFiles gives the status of each requested input file (new, loaded or changed), and the
// earlier batch loads that ingested any of the files.
type KnownFiles struct {
	Files []string   `json:"files"`
	Loads []LoadInfo `json:"loads"`
}
