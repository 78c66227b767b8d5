package bench

import (
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"
	"time"
)

// latencyProxy is a reverse proxy for S3 that adds latency and counts requests and bytes.
type latencyProxy struct {
	addr            string
	server          *http.Server
	latency         atomic.Int64 // delay added to each request, as a time.Duration
	requests, bytes atomic.Int64
	puts            atomic.Int64 // the requests that store an object or a part of one
}

func startLatencyProxy(endpoint string) (*latencyProxy, error) {
	to, err := url.Parse(endpoint)
	if err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	p := &latencyProxy{addr: l.Addr().String()}
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = to.Scheme, to.Host // leave the Host header unchanged, because the S3 signature covers it
		},
		ModifyResponse: func(r *http.Response) error {
			if r.Request.Method == http.MethodGet {
				p.bytes.Add(max(r.ContentLength, 0))
			}
			return nil
		},
		Transport:  &http.Transport{MaxIdleConnsPerHost: 256, DisableCompression: true},
		BufferPool: &copyBuffers{}, ErrorLog: log.New(io.Discard, "", 0), // canceled requests are expected
	}
	p.server = &http.Server{ErrorLog: proxy.ErrorLog, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.requests.Add(1)
		if r.Method == http.MethodPut {
			p.puts.Add(1)
		}
		time.Sleep(time.Duration(p.latency.Load()))
		proxy.ServeHTTP(w, r)
	})}
	go p.server.Serve(l) // returns when the proxy is closed
	return p, nil
}

func (p *latencyProxy) close() { p.server.Close() }

// copyBuffers is an httputil.BufferPool.
type copyBuffers struct{ pool sync.Pool }

const copyBuffer = 256 << 10

func (c *copyBuffers) Get() []byte {
	if b, ok := c.pool.Get().(*[copyBuffer]byte); ok {
		return b[:]
	}
	return make([]byte, copyBuffer)
}

func (c *copyBuffers) Put(b []byte) { c.pool.Put((*[copyBuffer]byte)(b)) }
