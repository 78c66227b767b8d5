package httpapi

import (
	"cmp"
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/httpmemory"
	"github.com/alluviumdb/alluvium/security/auth"
)

// chargeRequest is middleware that charges users other than administrators for the memory that decoding
// their requests takes. Uploaded files are written to disk instead.
func (srv *Server) chargeRequest(rt *Route, next http.Handler) http.Handler {
	charged := func(w http.ResponseWriter, r *http.Request) {
		if err := Reserve(r, int(decodedBytes([]byte(r.URL.RawQuery)))); err != nil {
			WriteError(w, err)
			return
		}
		r.Body = httpmemory.Of(r.Context()).Body(r.Body, decodedBytes)
		next.ServeHTTP(w, r)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case auth.IsAdmin(r.Context()):
			next.ServeHTTP(w, r)
		case rt.File:
			httpmemory.Serve(nil, auth.User(r.Context()), w, r, next.ServeHTTP) // only throttles
		default: // the pool takes accounts without a user for unrelated work, and never adds them up
			httpmemory.Serve(srv.Memory, cmp.Or(auth.ResourceUser(r.Context()), auth.AnonymousUser), w, r, charged)
		}
	})
}

// Reserve charges a request for memory that it holds until it ends. Administrators are not charged.
func Reserve(r *http.Request, bytes int) error {
	if err := httpmemory.Of(r.Context()).Account().Reserve(int64(bytes)); err != nil {
		return api.Errorf(http.StatusServiceUnavailable, "%v", err)
	}
	return nil
}

// decodedBytes estimates the memory of a part of a request once it is decoded. Any string may be SQL
// that a handler parses, so each word and each punctuation mark counts as a node of a syntax tree.
func decodedBytes(part []byte) int64 {
	const bytesPerCharacter, bytesPerToken = 20, 384
	tokens, inWord := 0, false
	for _, c := range part {
		letter := c >= '0' && c <= '9' || c|0x20 >= 'a' && c|0x20 <= 'z' || c == '_' || c >= 0x80
		if c > ' ' && (!letter || !inWord) {
			tokens++
		}
		inWord = letter
	}
	return int64(bytesPerCharacter*len(part) + bytesPerToken*tokens)
}
