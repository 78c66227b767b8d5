package controller

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/certs"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// newBrokerClient returns the client for calls to other instances. It has no timeout; the request
// context and query limits apply.
func newBrokerClient(dial certs.Dialer) *http.Client {
	return &http.Client{
		Transport:     &http.Transport{DialContext: dial.DialContext, MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute, DisableCompression: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// passedHeaders go from the caller to the broker.
var passedHeaders = []string{"Content-Type", "Accept", "User-Agent", api.ReadsOnlyHeader}

// proxySQL forwards a query to a broker that serves its tables, failing over to the next one. If a
// connection breaks after the request was sent, only read-only statements are retried.
func (p *sqlService) proxySQL(w http.ResponseWriter, r *http.Request) {
	var body []byte
	if r.Method == http.MethodPost {
		var err error
		if body, err = readBody(r); err != nil {
			writeError(w, err)
			return
		}
	}
	text := statementOf(r, body)
	brokers := p.Proxy.brokersOfQuery(r.Context(), text)
	if len(brokers) == 0 {
		writeError(w, api.Errorf(http.StatusServiceUnavailable, "no broker is available"))
		return
	}
	var errs []error
	first := p.Proxy.nextBrokerIndex()
	for i := range brokers {
		res, err := p.Proxy.askBroker(r, brokers[(first+i)%len(brokers)].HttpAddr, body)
		if err == nil && res.StatusCode == http.StatusServiceUnavailable && i < len(brokers)-1 {
			res.Body.Close() // the broker is starting or stopping and ran nothing
			continue
		}
		if err == nil {
			copyAnswer(w, res)
			return
		}
		errs = append(errs, err)
		if r.Context().Err() != nil {
			break
		}
		if !notSent(err) && (p.ReadsOnly == nil || !p.ReadsOnly(text)) {
			writeError(w, api.Errorf(http.StatusBadGateway, "lost the connection to the broker; the statement may have been executed: %s", oneLine(err)))
			return
		}
	}
	writeError(w, api.Errorf(http.StatusBadGateway, "could not reach any broker: %s", oneLine(errors.Join(errs...))))
}

// notSent reports whether a request failed while dialing.
func notSent(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// statementOf returns the SQL of a request, "" when there is none.
func statementOf(r *http.Request, body []byte) string {
	if r.Method != http.MethodPost {
		return r.URL.Query().Get("sql")
	}
	var req queryRequest
	if json.Unmarshal(body, &req) != nil {
		return "" // the broker reports the error
	}
	return req.SQL
}

// brokersOfQuery returns the live brokers that serve all tables of a query. If there are none, it
// returns all live brokers, which can explain the error.
func (c *proxyService) brokersOfQuery(ctx context.Context, text string) []*pb.Instance {
	live := c.liveBrokers(ctx)
	tables := c.tablesOfQuery(text)
	own := slices.DeleteFunc(slices.Clone(live), func(in *pb.Instance) bool { return !answersAll(in, tables) })
	if len(own) > 0 {
		return own
	}
	return live
}

// answersAll reports whether a broker serves every table. Each element is one table or a hybrid
// pair.
func answersAll(broker *pb.Instance, tables [][]*pb.Table) bool {
	return !slices.ContainsFunc(tables, func(halves []*pb.Table) bool {
		return !slices.ContainsFunc(halves, func(t *pb.Table) bool { return api.Answers(broker, t) })
	})
}

// tablesOfQuery returns the tables that a query reads, grouping hybrid pairs.
func (c *proxyService) tablesOfQuery(text string) (out [][]*pb.Table) {
	if c.TableNames == nil {
		return nil
	}
	names, _ := c.TableNames(text) // invalid SQL has no tables
	for _, name := range names {
		raw, _ := schema.SplitTableName(name)
		if halves := c.Cluster.State().TablesNamed(raw); len(halves) > 0 {
			out = append(out, halves)
		}
	}
	return out
}

func (c *proxyService) askBroker(r *http.Request, addr string, body []byte) (*http.Response, error) {
	url := "http://" + addr + "/query/sql"
	if r.URL.RawQuery != "" {
		url += "?" + r.URL.RawQuery
	}
	req, err := http.NewRequestWithContext(r.Context(), r.Method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	for _, h := range passedHeaders {
		if v := r.Header.Get(h); v != "" {
			req.Header.Set(h, v)
		}
	}
	if login := c.Gate.Onward(r); login != "" {
		req.Header.Set("Authorization", login)
	}
	return c.brokers.Do(req)
}

// answerHeaders are copied from the broker's response.
var answerHeaders = []string{"Content-Type", "Alluvium-Query-Id", "Alluvium-Warning"}

func copyAnswer(w http.ResponseWriter, res *http.Response) {
	defer res.Body.Close()
	for _, h := range answerHeaders {
		if v := res.Header.Values(h); len(v) > 0 {
			w.Header()[h] = v
		}
	}
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(res.StatusCode)
	var to io.Writer = w
	if res.ContentLength < 0 { // a streamed result
		to = &flushing{w, http.NewResponseController(w)}
	}
	if _, err := io.Copy(to, res.Body); err != nil {
		panic(http.ErrAbortHandler) // a truncated response must not look complete
	}
}

// flushing flushes after every write.
type flushing struct {
	w       io.Writer
	control *http.ResponseController
}

// Write implements io.Writer.
func (f *flushing) Write(b []byte) (int, error) {
	n, err := f.w.Write(b)
	f.control.Flush() // the next write reports any error
	return n, err
}
