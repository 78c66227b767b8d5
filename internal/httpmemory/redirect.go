package httpmemory

import "net/http"

// LimitRedirects is middleware that answers a request with a long URL with status 414 instead of a redirect.
// http.ServeMux redirects a path such as //a before any handler can charge the request, and repeats the URL in the
// header and the body of its response.
func LimitRedirects(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(r.RequestURI) > maxUnchargedBytes {
			w = &redirectRefuser{ResponseWriter: w}
		}
		next.ServeHTTP(w, r)
	})
}

// redirectRefuser replaces a redirect to a long URL with an error.
type redirectRefuser struct {
	http.ResponseWriter
	refused bool
}

// WriteHeader implements http.ResponseWriter.
func (w *redirectRefuser) WriteHeader(status int) {
	if w.refused = len(w.Header().Get("Location")) > maxUnchargedBytes; !w.refused {
		w.ResponseWriter.WriteHeader(status)
		return
	}
	w.Header().Del("Location")
	http.Error(w.ResponseWriter, "the URL is too long to redirect; check its path for extra or missing slashes", http.StatusRequestURITooLong)
}

// Write implements http.ResponseWriter.
func (w *redirectRefuser) Write(b []byte) (int, error) {
	if w.refused {
		return len(b), nil
	}
	return w.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController reach the connection.
func (w *redirectRefuser) Unwrap() http.ResponseWriter { return w.ResponseWriter }
