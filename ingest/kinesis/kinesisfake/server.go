// Package kinesisfake is an in-memory fake of Amazon Kinesis Data Streams for tests and examples.
// It implements streams, resharding, polling, enhanced fan-out and assumed roles over the AWS JSON
// protocol, and supports fault injection. It does not verify signatures and does not depend on
// package kinesis. Server.mu guards all state.
package kinesisfake

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

// Server is a fake Kinesis endpoint on loopback. Its methods are safe for
// concurrent use.
type Server struct {
	http *http.Server
	url  string
	done chan struct{}

	mu         sync.Mutex
	now        func() time.Time
	streams    map[string]*stream
	faults     map[string][]string // error codes of the next calls, by operation
	calls      map[string]int
	generation int  // stamped on shard iterators; ExpireIterators increments it
	pageSize   int  // shards on one page of ListShards, 0 for all
	limited    bool // enforce AWS's read limits; see LimitReads
	delay      time.Duration
	short      bool // generate short sequence numbers; see ShortNumbers
	endless    bool // never signal the end of a closed shard; see HideEnds

	failing       map[string]string  // error code with which every call fails, by operation
	roles         map[string]string  // external ID required to assume each IAM role, by role ARN
	sessions      map[string]session // credentials issued by AssumeRole, by access key
	skew          time.Duration
	consumerDelay time.Duration
	registered    int64
	changed       chan struct{} // closed to make waiting SubscribeToShard calls recheck the state
}

// Start starts a server on a free port.
func Start() (*Server, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	s := New()
	s.url, s.done = "http://"+l.Addr().String(), make(chan struct{})
	s.http = &http.Server{Handler: s, ReadHeaderTimeout: 10 * time.Second, Protocols: new(http.Protocols)}
	s.http.Protocols.SetHTTP1(true)
	s.http.Protocols.SetUnencryptedHTTP2(true)
	go func() {
		defer close(s.done)
		_ = s.http.Serve(l) // returns when the server is closed
	}()
	return s, nil
}

// New returns a server without a listener, for use as an http.Handler or http.RoundTripper.
func New() *Server {
	return &Server{now: time.Now, streams: map[string]*stream{}, faults: map[string][]string{}, calls: map[string]int{},
		failing: map[string]string{}, roles: map[string]string{}, sessions: map[string]session{}, changed: make(chan struct{})}
}

// RoundTrip implements http.RoundTripper.
func (s *Server) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(r.Context())
	body, out := io.Pipe()
	context.AfterFunc(ctx, func() { out.CloseWithError(ctx.Err()) })
	w := &pipeWriter{res: &http.Response{Header: http.Header{}, ContentLength: -1, Body: pipeBody{body, cancel}}, out: out, begun: make(chan struct{})}
	go func() {
		defer cancel()
		s.ServeHTTP(w, r.WithContext(ctx))
		w.WriteHeader(http.StatusOK)
		out.Close()
	}()
	<-w.begun
	return w.res, nil
}

// pipeWriter is an http.ResponseWriter that streams the response through a pipe.
type pipeWriter struct {
	res   *http.Response
	out   io.Writer
	begun chan struct{}
}

func (w *pipeWriter) Header() http.Header { return w.res.Header }

func (w *pipeWriter) WriteHeader(status int) {
	if w.res.StatusCode == 0 {
		w.res.StatusCode = status
		close(w.begun)
	}
}

func (w *pipeWriter) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.out.Write(b)
}

func (w *pipeWriter) Flush() {}

// pipeBody cancels the request when it is closed.
type pipeBody struct {
	io.Reader
	cancel context.CancelFunc
}

func (b pipeBody) Close() error {
	b.cancel()
	return nil
}

// Close stops a server that was created by Start.
func (s *Server) Close() error {
	err := s.http.Close()
	<-s.done
	return err
}

// URL returns the endpoint's address.
func (s *Server) URL() string { return s.url }

// SetClock replaces the clock that is used for the arrival times and ages of records.
func (s *Server) SetClock(now func() time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now = now
}

// SetPageSize bounds the shards that one ListShards returns.
func (s *Server) SetPageSize(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pageSize = n
}

// LimitReads enables the AWS limits per shard: five reads and 2 MiB per second for polling, and 2
// MiB per second for each fan-out consumer.
func (s *Server) LimitReads() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limited = true
}

// ShortNumbers gives new streams short sequence numbers, as some emulators do.
func (s *Server) ShortNumbers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.short = true
}

// HideEnds makes closed shards keep returning iterators after their last record, as some emulators
// do.
func (s *Server) HideEnds() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endless = true
}

// SetDelay makes every call take at least d.
func (s *Server) SetDelay(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delay = d
}

// Fail makes the next n calls of an operation, e.g. "GetRecords", fail with an error code.
func (s *Server) Fail(operation string, n int, code string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for range n {
		s.faults[operation] = append(s.faults[operation], code)
	}
}

// Calls returns the number of calls of an operation, including failed ones.
func (s *Server) Calls(operation string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls[operation]
}

// ExpireIterators expires all iterators issued so far.
func (s *Server) ExpireIterators() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.generation++
}

// Trim drops the records of a stream that arrived before a time.
func (s *Server) Trim(stream string, before time.Time) {
	s.each(stream, func(sh *shard) { sh.trim(before) })
}

// ReadEmpty makes the next n reads of each shard return no records, as reads of a sparse shard can.
func (s *Server) ReadEmpty(stream string, n int) {
	s.each(stream, func(sh *shard) { sh.pretendEmpty = n })
}

// LimitScans makes each read cover only the given span of the stream's time. As in AWS,
// a reader then needs many empty reads to get from one record of a sparse shard to the next.
func (s *Server) LimitScans(stream string, span time.Duration) {
	s.each(stream, func(sh *shard) { sh.scanSpan = span })
}

func (s *Server) each(stream string, f func(*shard)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if st := s.streams[stream]; st != nil {
		for _, sh := range st.shards {
			f(sh)
		}
	}
}

// ExpireShard removes a closed shard, as retention eventually does.
func (s *Server) ExpireShard(stream, shardID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.streams[stream]
	for i, sh := range st.shards {
		if sh.id() == shardID && sh.last != 0 {
			st.shards = append(st.shards[:i:i], st.shards[i+1:]...)
			return
		}
	}
}

// apiError is an AWS error response.
type apiError struct{ code, message string }

func (e *apiError) Error() string { return e.code + ": " + e.message }

func apiErrorf(code, format string, args ...any) error {
	return &apiError{code, fmt.Sprintf(format, args...)}
}

const contentType = "application/x-amz-json-1.1"

// maxBody limits the request size. It exceeds the AWS limit.
const maxBody = 64 << 20

// ServeHTTP handles the operation named by the X-Amz-Target header.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	delay, skew := s.delay, s.skew
	s.mu.Unlock()
	time.Sleep(delay)
	operation := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "Kinesis_20131202.")
	if r.Header.Get("Content-Type") == "application/x-www-form-urlencoded" {
		s.assumeRole(w, r)
		return
	}
	w.Header().Set("Date", time.Now().Add(skew).UTC().Format(http.TimeFormat))
	var body json.RawMessage
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&body)
	var out any
	if err == nil {
		out, err = s.call(operation, r, body)
	}
	if sub, ok := out.(*subscription); ok {
		s.push(r.Context(), w, sub)
		return
	}
	w.Header().Set("Content-Type", contentType)
	if err != nil {
		var known *apiError
		if !errors.As(err, &known) {
			known = &apiError{"SerializationException", err.Error()}
		}
		w.WriteHeader(http.StatusBadRequest)
		out = map[string]string{"__type": known.code, "message": known.message}
	}
	if out == nil {
		return
	}
	_ = json.NewEncoder(w).Encode(out) // on error the client sees a truncated response
}

func (s *Server) call(operation string, r *http.Request, body json.RawMessage) (any, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	account, err := s.admit(operation, r)
	if err != nil {
		return nil, err
	}
	f, ok := operations[operation]
	if !ok {
		return nil, apiErrorf("UnknownOperationException", "operation %q", operation)
	}
	if operation == "SubscribeToShard" && s.http != nil && r.ProtoMajor != 2 {
		return nil, apiErrorf("InvalidArgumentException", "SubscribeToShard needs HTTP/2.")
	}
	if body, err = s.address(body, account); err != nil {
		return nil, err
	}
	return f(s, body)
}
