package httpapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/httpmemory"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/security/auth"
)

const (
	endpointsPath = "/v1/endpoints/"
	// cacheHeader reports how an endpoint with a cache time was served: hit, miss or bypass.
	cacheHeader = "Alluvium-Cache"
	// maxCachedBytes limits the buffers of a response that is cached.
	maxCachedBytes = 1 << 20
)

// EndpointOf returns the name of the endpoint that r calls, or "" if r is for another route.
func EndpointOf(r *http.Request) string {
	if name, ok := strings.CutPrefix(r.URL.Path, endpointsPath); ok && r.Method == http.MethodGet && !strings.Contains(name, "/") {
		return name
	}
	return ""
}

// getEndpoint serves GET /v1/endpoints/{name}. It runs an ordinary query that calls the function, so
// privileges, row policies, quotas and the audit log apply as to any other query.
func (h *Handler) getEndpoint(w http.ResponseWriter, r *http.Request, sc *script) error {
	f, err := streamFormat(r)
	if err != nil {
		return err
	}
	e, err := sc.session.Endpoint(r.Context(), r.PathValue("name"))
	if sqlerr.Code(err) == sqlerr.UndefinedFunction {
		return &notFoundError{err}
	} else if err != nil {
		return err
	}
	var fixed url.Values
	if l := auth.LoginOf(r.Context()); l != nil {
		fixed = l.Endpoints[EndpointOf(r)]
	}
	given, err := endpointArguments(r, fixed)
	if err != nil {
		return err
	}
	if err := bindEndpoint(sc, e, given); err != nil {
		return err
	}
	if len(fixed) > 0 {
		isFixed := make([]bool, len(sc.names))
		for i, name := range sc.names {
			isFixed[i] = fixed.Has(name)
		}
		sc.confinement = plan.NewConfinement(isFixed)
	}
	if err := sc.advance(r.Context()); err != nil {
		return err
	}
	if e.CacheTime > 0 {
		w.Header().Set(cacheHeader, "bypass")
	}
	if f != nil {
		f.hideSQL = true
		return sc.redact(h.stream(w, r, sc, f))
	}
	slot := sc.session.ResponseSlot(e, sc.current, fmt.Sprintf("%q", sc.parameters))
	if body, age := slot.Get(); body != nil {
		return sendCached(w, r, "application/json", body, age)
	}
	result, err := h.collect(r.Context(), sc)
	if err != nil {
		return sc.redact(err)
	}
	if slot != nil && !result.stale && len(sc.options.warnings) == 0 && result.rows.held <= maxCachedBytes {
		var body bytes.Buffer
		result.write(&body)
		slot.Put(body.Bytes(), result.count)
		w.Header().Set(cacheHeader, "miss")
	}
	result.send(w)
	return nil
}

func sendCached(w http.ResponseWriter, r *http.Request, mediaType string, body []byte, age time.Duration) error {
	// A slow client keeps the response in memory even after the cache has evicted it.
	if err := httpmemory.Of(r.Context()).Account().Reserve(int64(len(body))); err != nil {
		return err
	}
	w.Header().Set(cacheHeader, "hit")
	w.Header().Set("Age", strconv.Itoa(int(age.Seconds())))
	w.Header().Set("Content-Type", mediaType)
	w.Write(body) // an error means that the client is gone
	return nil
}

// panelSlot returns the cache slot for a dashboard panel that reads an endpoint, or nil.
func panelSlot(r *http.Request, req request, sc *script, f *rowFormat) *session.ResponseSlot {
	if r.Header.Get(api.ReadsOnlyHeader) == "" || f.mediaType != linesType || len(sc.statements) != 1 {
		return nil
	}
	e := sc.session.CalledEndpoint(sc.current)
	if e == nil {
		return nil
	}
	// The user agent is the session's application_name, which a function can read.
	return sc.session.ResponseSlot(e, sc.current, fmt.Sprintf("%q %q %q %q %q %d", r.URL.Path, sc.sql, sc.parameters, req.QueryOptions, r.UserAgent(), f.maxRows))
}

// endpointArguments returns the arguments in the query string and those that the caller's token fixes.
func endpointArguments(r *http.Request, fixed url.Values) (url.Values, error) {
	given, err := url.ParseQuery(r.URL.RawQuery) // URL.Query would drop a malformed pair, and its default would apply
	if err != nil {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "invalid query string: %w", err)
	}
	for name, values := range fixed {
		if given.Has(name) && !slices.Equal(given[name], values) {
			return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "parameter %q is fixed by the token", name)
		}
		given[name] = values
	}
	return given, nil
}

// bindEndpoint makes sc call e with the given arguments. The SQL contains only
// names from the catalog, so calls with the same parameters share a cached plan.
func bindEndpoint(sc *script, e *catalog.Endpoint, given url.Values) error {
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if !slices.ContainsFunc(e.Parameters, func(p catalog.EndpointParameter) bool { return p.Name == name }) {
			return sqlerr.New(sqlerr.UndefinedParameter, "endpoint %s has no parameter %q", e.Name(), name)
		}
	}
	var args []string
	for _, p := range e.Parameters {
		if !given.Has(p.Name) && p.Default != "" {
			continue
		}
		value, err := argumentJSON(p, given[p.Name])
		if err != nil {
			return err
		}
		sc.parameters, sc.types, sc.names = append(sc.parameters, value), append(sc.types, p.Type), append(sc.names, p.Name)
		args = append(args, sqlquote.Ident(p.Name)+" => $"+strconv.Itoa(len(sc.parameters)))
	}
	sc.sql = "SELECT * FROM " + sqlquote.Ident(e.Function.Schema) + "." + sqlquote.Ident(e.Function.Name) + "(" + strings.Join(args, ", ") + ")"
	return nil
}

// argumentJSON converts the values that a URL has for p to the form that a request body would use.
func argumentJSON(p catalog.EndpointParameter, values []string) (json.RawMessage, error) {
	switch {
	case len(values) == 0:
		return nil, sqlerr.New(sqlerr.UndefinedParameter, "parameter %q is required", p.Name)
	case slices.ContainsFunc(values, func(v string) bool { return !utf8.ValidString(v) }):
		return nil, sqlerr.New(sqlerr.InvalidParameter, "parameter %q is not valid UTF-8", p.Name)
	case p.Type.List:
		return appendStrings(nil, values), nil
	case len(values) > 1:
		return nil, sqlerr.New(sqlerr.InvalidParameter, "parameter %q is given more than once", p.Name)
	}
	return appendString(nil, values[0]), nil
}
