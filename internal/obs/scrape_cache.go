package obs

import (
	"bytes"
	"context"
	"maps"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/common/expfmt"
)

const (
	// maxScrapesInFlight is the number of different responses that may be on their way to clients before
	// further requests get the latest of them.
	maxScrapesInFlight = 4
	// scrapeWriteTimeout is how long a client has to read a response.
	scrapeWriteTimeout = 30 * time.Second
	// maxScrapeAge is the age from which a response is no longer shared, however many are in flight.
	maxScrapeAge = 5 * time.Second
)

// scrapeCache bounds the CPU time and the memory of /metrics, which needs no login by default. It gathers one
// response at a time, and gives it to all requests that were waiting. A response is older than its request
// only while slow clients hold maxScrapesInFlight others.
type scrapeCache struct {
	next     http.Handler
	gathered atomic.Uint64 // the number of the latest scrape
	inFlight atomic.Int32  // the number of scrapes that have readers

	lock   chan struct{} // guards latest, and is held while next runs
	latest map[scrapeFormat]*scrape
}

type scrapeFormat struct {
	exposition expfmt.Format
	gzip       bool
}

// scrape is a recorded response. It implements http.ResponseWriter.
type scrape struct {
	number  uint64
	at      time.Time
	header  http.Header
	status  int
	body    bytes.Buffer
	readers atomic.Int32
}

func (s *scrape) Header() http.Header         { return s.header }
func (s *scrape) WriteHeader(status int)      { s.status = status }
func (s *scrape) Write(b []byte) (int, error) { return s.body.Write(b) }

func newScrapeCache(next http.Handler) *scrapeCache {
	return &scrapeCache{next: next, lock: make(chan struct{}, 1), latest: map[scrapeFormat]*scrape{}}
}

// ServeHTTP implements http.Handler.
func (c *scrapeCache) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s := c.acquire(r)
	if s == nil {
		return
	}
	defer func() {
		if s.readers.Add(-1) == 0 {
			c.inFlight.Add(-1)
		}
	}()
	// The server clears the deadline after the response. A writer without deadlines is not a connection.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(scrapeWriteTimeout))
	maps.Copy(w.Header(), s.header.Clone())
	w.WriteHeader(s.status)
	_, _ = w.Write(s.body.Bytes()) // the client is gone
}

// acquire returns the response to r and counts a reader of it. It returns nil if the client has left.
func (c *scrapeCache) acquire(r *http.Request) *scrape {
	arrived := c.gathered.Load()
	exposition := expfmt.NegotiateAccept(r.Header, expfmt.DefaultOpenMetricsAcceptedFormats()...)
	format := scrapeFormat{exposition, strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")}
	select {
	case c.lock <- struct{}{}:
		defer func() { <-c.lock }()
	case <-r.Context().Done():
		return nil
	}
	s := c.latest[format]
	crowded := s != nil && s.readers.Load() > 0 && c.inFlight.Load() >= maxScrapesInFlight && time.Since(s.at) < maxScrapeAge
	if s == nil || s.number <= arrived && !crowded {
		s = &scrape{number: c.gathered.Add(1), at: time.Now(), header: http.Header{}, status: http.StatusOK}
		shared := r.Clone(context.WithoutCancel(r.Context())) // nothing but the format may depend on this request
		shared.URL.RawQuery, shared.Header = "", http.Header{"Accept": r.Header["Accept"]}
		if format.gzip {
			shared.Header.Set("Accept-Encoding", "gzip")
		}
		c.next.ServeHTTP(s, shared)
		c.latest[format] = s
	}
	if s.readers.Add(1) == 1 {
		c.inFlight.Add(1)
	}
	return s
}
