package httpapi

import (
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/proxy"
)

// SQLProxy forwards SQL requests to brokers.
// Set its exported fields before use; options are documented in controller.Config.
type SQLProxy struct {
	Proxy *proxy.Client

	ReadsOnly func(sql string) bool
}

// Serve forwards a query to a broker that serves its tables, failing over to the next one. If a
// connection breaks after the request was sent, only read-only statements are retried.
func (p *SQLProxy) Serve(w http.ResponseWriter, r *http.Request) {
	var body []byte
	if r.Method == http.MethodPost {
		var err error
		if body, err = ReadBody(r); err != nil {
			WriteError(w, err)
			return
		}
	}
	text := statementOf(r, body)
	brokers := p.Proxy.BrokersOfQuery(r.Context(), text)
	if len(brokers) == 0 {
		WriteError(w, api.Errorf(http.StatusServiceUnavailable, "no broker is available"))
		return
	}
	var errs []error
	first := p.Proxy.NextBrokerIndex()
	for i := range brokers {
		res, err := p.Proxy.ForwardQuery(r, brokers[(first+i)%len(brokers)].HttpAddr, body)
		if err == nil && res.StatusCode == http.StatusServiceUnavailable && res.Header.Get(api.SQLStateHeader) == "" && i < len(brokers)-1 {
			res.Body.Close() // the broker is starting or stopping and ran nothing
			continue
		}
		if err == nil {
			copyResponse(w, res)
			return
		}
		errs = append(errs, err)
		if r.Context().Err() != nil {
			break
		}
		if !notSent(err) && (p.ReadsOnly == nil || !p.ReadsOnly(text)) {
			WriteError(w, api.Errorf(http.StatusBadGateway, "lost the connection to the broker; the statement may have been executed: %s", apierr.OneLine(err)))
			return
		}
	}
	WriteError(w, api.Errorf(http.StatusBadGateway, "could not reach any broker: %s", apierr.OneLine(errors.Join(errs...))))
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
	var req struct{ SQL string } // the other fields have several forms
	if json.Unmarshal(body, &req) != nil {
		return "" // the broker reports the error
	}
	return req.SQL
}

// responseHeaders are copied from the broker's response.
var responseHeaders = []string{"Content-Type", "Alluvium-Query-Id", "Alluvium-Warning", api.SQLStateHeader}

func copyResponse(w http.ResponseWriter, res *http.Response) {
	defer res.Body.Close()
	for _, h := range responseHeaders {
		if v := res.Header.Values(h); len(v) > 0 {
			w.Header()[h] = v
		}
	}
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(res.StatusCode)
	var to io.Writer = w
	if res.ContentLength < 0 { // the broker is streaming the result, so flush each write to the client
		to = &flushWriter{w, http.NewResponseController(w)}
	}
	if _, err := io.Copy(to, res.Body); err != nil {
		panic(http.ErrAbortHandler) // a truncated response must not look complete
	}
}

// flushWriter flushes after every write.
type flushWriter struct {
	w       io.Writer
	control *http.ResponseController
}

// Write implements io.Writer.
func (f *flushWriter) Write(b []byte) (int, error) {
	n, err := f.w.Write(b)
	f.control.Flush() // the next write reports any error
	return n, err
}
