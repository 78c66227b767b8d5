package httpapi

import (
	"net/http"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/obs"
)

// stream runs the last statement of a script and streams its rows. It returns an error only before
// the first byte. A later error aborts the response, so that it cannot be mistaken for a complete one.
func (h *Handler) stream(w http.ResponseWriter, r *http.Request, sc *script, f *rowFormat) (err error) {
	res, err := sc.start(r.Context())
	if err != nil {
		return err
	}
	defer res.Close()
	out := &streamWriter{w: w, control: http.NewResponseController(w)}
	defer func() {
		if !out.begun {
			return
		}
		// The server's handler for panics would append its error to the rows and end the response normally.
		if p := recover(); p != nil {
			obs.LogPanic(h.cfg.Logger, r.Method+" "+r.URL.Path, p)
			panic(http.ErrAbortHandler)
		}
		if err != nil {
			h.logInternal(r, sc.sql, err)
			panic(http.ErrAbortHandler)
		}
	}()
	if f.mediaType == linesType {
		return h.sendLines(out, r, sc, res, f)
	}
	return f.send(out, res, sc.options.warnings, func() error { return sc.commit(r.Context(), res) })
}

// streamWriter writes a streaming response and tracks whether it has started.
type streamWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController
	begun   bool
	// copied, if not nil, collects the response for a cache. It becomes nil if the response is too large.
	copied []byte
}

// writeTimeout bounds each write to a client.
const writeTimeout = time.Minute

func (s *streamWriter) Write(b []byte) (int, error) {
	s.begun = true
	if s.copied != nil && len(s.copied)+len(b) <= maxCachedBytes/2 { // append can double the capacity
		s.copied = append(s.copied, b...)
	} else {
		s.copied = nil
	}
	s.control.SetWriteDeadline(time.Now().Add(writeTimeout)) // best effort
	return s.w.Write(b)
}

// send streams a result. It reads the first batch before writing anything, so that an early error
// can still set the HTTP status. After the last row it calls commit to commit the transaction, and
// completes the response only if that succeeds.
func (f *rowFormat) send(out *streamWriter, res *session.Result, warnings []string, commit func() error) error {
	first, err := res.Next()
	if err != nil {
		return err
	}
	h := out.w.Header()
	h.Set("Content-Type", f.mediaType)
	if id := res.QueryID(); id != "" {
		h.Set("Alluvium-Query-Id", id)
	}
	// Unless a trailer is announced, net/http sends a short response with a Content-Length and without trailers.
	h.Set("Trailer", "Alluvium-Snapshot")
	early := res.Stale()
	for _, w := range slices.Concat(warnings, early) {
		h.Add("Alluvium-Warning", w)
	}
	w, err := f.writer(out, res)
	if err != nil {
		return err
	}
	for b := first; b != nil; {
		if err = w.add(b); err != nil {
			return err
		}
		if b, err = res.Next(); err != nil {
			return err
		}
	}
	if err := res.Finish(); err != nil {
		return err
	}
	if err := checkComplete(res); err != nil {
		return err
	}
	if st := res.Stats(); st.Snapshot != nil {
		// The snapshot that the query read is known only after the last row, when the headers have
		// already been sent, so it goes into an HTTP trailer.
		h.Set(http.TrailerPrefix+"Alluvium-Snapshot", st.Snapshot.String())
	}
	for _, w := range res.Stale()[len(early):] {
		h.Add(http.TrailerPrefix+"Alluvium-Warning", w)
	}
	if err := commit(); err != nil {
		return err
	}
	return w.end()
}
