package controller

import (
	"bytes"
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

// newBrokerClient returns the client that queries are passed on with. It has
// no timeout: the query's own limits and the caller's patience count.
func newBrokerClient(dial certs.Dialer) *http.Client {
	return &http.Client{
		Transport:     &http.Transport{DialContext: dial.DialContext, MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute, DisableCompression: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// passedHeaders go from the caller to the broker.
var passedHeaders = []string{"Content-Type", "Accept", "User-Agent", api.ReadsOnlyHeader}

// proxySQL passes a query to a broker that answers for its tables, and to the next one
// when that cannot be reached. One that was lost later may have carried it out: only what
// changes nothing is asked of another then.
func (c *Controller) proxySQL(w http.ResponseWriter, r *http.Request) {
	var body []byte
	if r.Method == http.MethodPost {
		var err error
		if body, err = readBody(r); err != nil {
			writeError(w, err)
			return
		}
	}
	text := statementOf(r, body)
	brokers := c.brokersOfQuery(r, text)
	if len(brokers) == 0 {
		writeError(w, api.Errorf(http.StatusServiceUnavailable, "no broker is available"))
		return
	}
	var errs []error
	first := int(c.nextBroker.Add(1))
	for i := range brokers {
		res, err := c.askBroker(r, brokers[(first+i)%len(brokers)].HttpAddr, body)
		if err == nil && res.StatusCode == http.StatusServiceUnavailable && i < len(brokers)-1 {
			res.Body.Close() // it starts or ends, and has done nothing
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
		if !notSent(err) && (c.cfg.ReadsOnly == nil || !c.cfg.ReadsOnly(text)) {
			writeError(w, api.Errorf(http.StatusBadGateway, "lost the connection to the broker; the statement may have been executed: %s", oneLine(err)))
			return
		}
	}
	writeError(w, api.Errorf(http.StatusBadGateway, "could not reach any broker: %s", oneLine(errors.Join(errs...))))
}

// notSent tells that a request failed before anything of it was sent.
func notSent(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// statementOf returns the SQL of a request, "" when there is none.
func statementOf(r *http.Request, body []byte) string {
	if r.Method != http.MethodPost {
		return r.URL.Query().Get("sql")
	}
	var req sqlRequest
	if json.Unmarshal(body, &req) != nil {
		return "" // the broker says what is wrong with it
	}
	return req.SQL
}

// brokersOfQuery returns the brokers that are up and answer for all tables of a query.
// Where there is none it returns all: they say who would.
func (c *Controller) brokersOfQuery(r *http.Request, text string) []*pb.Instance {
	live := c.queryBrokers(r)
	tables := c.tablesOfQuery(text)
	own := slices.DeleteFunc(slices.Clone(live), func(in *pb.Instance) bool { return !answersAll(in, tables) })
	if len(own) > 0 {
		return own
	}
	return live
}

// answersAll tells whether a broker answers for some tables, each given by its halves.
func answersAll(broker *pb.Instance, tables [][]*pb.Table) bool {
	return !slices.ContainsFunc(tables, func(halves []*pb.Table) bool {
		return !slices.ContainsFunc(halves, func(t *pb.Table) bool { return api.Answers(broker, t) })
	})
}

// tablesOfQuery returns the tables that a query reads, each with its other half if it has one.
func (c *Controller) tablesOfQuery(text string) (out [][]*pb.Table) {
	if c.cfg.TableNames == nil {
		return nil
	}
	names, _ := c.cfg.TableNames(text) // none of a text that is no SQL
	for _, name := range names {
		raw, _ := schema.SplitTableName(name)
		if halves := c.State().TablesNamed(raw); len(halves) > 0 {
			out = append(out, halves)
		}
	}
	return out
}

func (c *Controller) askBroker(r *http.Request, addr string, body []byte) (*http.Response, error) {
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
	if login := c.gate.Onward(r); login != "" {
		req.Header.Set("Authorization", login)
	}
	return c.brokers.Do(req)
}

// answerHeaders come back with the answer.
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
	if res.ContentLength < 0 { // rows that come while they are made
		to = &flushing{w, http.NewResponseController(w)}
	}
	if _, err := io.Copy(to, res.Body); err != nil {
		panic(http.ErrAbortHandler) // the client must not take a part for all
	}
}

// flushing sends on at once what it gets.
type flushing struct {
	w       io.Writer
	control *http.ResponseController
}

// Write implements io.Writer.
func (f *flushing) Write(b []byte) (int, error) {
	n, err := f.w.Write(b)
	f.control.Flush() // an error is one of the next write too
	return n, err
}
