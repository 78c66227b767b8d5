package httpapi

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/json/jsontext"
)

// The request headers of Amazon Data Firehose's HTTP endpoint delivery, which is specified at
// https://docs.aws.amazon.com/firehose/latest/dev/httpdeliveryrequestresponse.html.
const (
	firehoseRequestID = "X-Amz-Firehose-Request-Id" // the same in all attempts to deliver a batch
	firehoseAccessKey = "X-Amz-Firehose-Access-Key"
)

// firehoseFormat is the format of bulk.RecordDecoder for the result of firehoseRecords.
const firehoseFormat = "firehose"

// maxFirehoseError is the longest error message that Firehose accepts.
const maxFirehoseError = 8192

// Firehose is middleware that lets Amazon Data Firehose deliver rows. It presents the access key,
// which is user:password or a token, as ordinary credentials, and rewrites the response in Firehose's
// format. It must run outside authentication, whose errors need that format too.
func Firehose(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := r.Header.Get(firehoseRequestID)
		// Only browsers send Origin. A page must not replace the bearer token that admitted it with a password.
		if id == "" || !strings.HasPrefix(r.URL.Path, "/v1/tables/") || r.Header.Get("Origin") != "" {
			next.ServeHTTP(w, r)
			return
		}
		r = r.Clone(r.Context())
		key := r.Header.Get(firehoseAccessKey)
		if user, password, ok := strings.Cut(key, ":"); ok {
			r.SetBasicAuth(user, password)
		} else if key != "" {
			r.Header.Set("Authorization", "Bearer "+key)
		}
		res := &firehoseResponse{ResponseWriter: w, status: http.StatusOK}
		next.ServeHTTP(res, r)
		res.send(id)
	})
}

// firehoseResponse holds back the status and body of a response.
type firehoseResponse struct {
	http.ResponseWriter
	status int
	body   bytes.Buffer
}

// WriteHeader implements http.ResponseWriter.
func (f *firehoseResponse) WriteHeader(status int) { f.status = status }

// Write implements http.ResponseWriter.
func (f *firehoseResponse) Write(b []byte) (int, error) { return f.body.Write(b) }

// Unwrap lets http.ResponseController set deadlines.
func (f *firehoseResponse) Unwrap() http.ResponseWriter { return f.ResponseWriter }

func (f *firehoseResponse) send(requestID string) {
	response := struct {
		RequestID    string `json:"requestId"`
		Timestamp    int64  `json:"timestamp"`
		ErrorMessage string `json:"errorMessage,omitempty"`
	}{RequestID: requestID, Timestamp: time.Now().UnixMilli()}
	if f.status != http.StatusOK {
		text := strings.TrimSpace(f.body.String())
		response.ErrorMessage = strings.ToValidUTF8(text[:min(len(text), maxFirehoseError)], "")
	}
	if f.status == http.StatusRequestEntityTooLarge {
		// After status 413, Firehose discards the batch. After any other error, it keeps a copy in S3.
		f.status = http.StatusBadRequest
	}
	body, _ := json.Marshal(response) // cannot fail for strings and integers
	f.Header().Set("Content-Type", "application/json")
	f.Header().Set("Content-Length", strconv.Itoa(len(body))) // Firehose does not accept chunked responses
	f.ResponseWriter.WriteHeader(f.status)
	f.ResponseWriter.Write(body) // an error means that the client is gone
}

// firehoseRecords returns the array of records in a delivery. The rest of the envelope must not count
// as the request's content, because its timestamp can differ between attempts.
func firehoseRecords(body []byte) ([]byte, error) {
	if records := jsontext.Field(body, "records"); json.Valid(body) && bytes.HasPrefix(records, []byte("[")) {
		return records, nil
	}
	return nil, &statusError{http.StatusBadRequest, `the body of a Firehose delivery must be a JSON object with an array "records"`}
}
