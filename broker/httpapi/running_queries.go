package httpapi

import (
	"net/http"
	"strconv"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/security/auth"
)

// list serves Pinot's GET /queries. Non-administrators see only their own statements.
func (h *Handler) list(w http.ResponseWriter, r *http.Request) {
	out, size := map[string]string{}, 0
	seesAll, owner := !h.reader(r), h.owner(r)
	for _, q := range h.cfg.Engine.Running() {
		if seesAll || q.Owner == owner {
			out[q.ID] = q.SQL
			size += len(q.SQL)
		}
	}
	writeCharged(w, r, out, size)
}

// owner returns the user whose statements a non-administrator may list and cancel. For an API token
// with row filters, it returns a name that matches no user. All tokens of one user run under the
// same user name, so a filtered token could otherwise see the statements of the others.
func (h *Handler) owner(r *http.Request) string {
	switch p := auth.PrincipalOf(r.Context()); {
	case p != nil && len(p.Filters) > 0:
		return h.identity(r)
	case p != nil && p.Token:
		return p.SessionOwner()
	}
	return h.cfg.User(r)
}

// cancel cancels a statement on any broker by query ID, or by clientQueryId if client=true.
// Non-administrators may cancel only their own statements.
func (h *Handler) cancel(w http.ResponseWriter, r *http.Request) {
	id, by := r.PathValue("id"), ""
	if h.reader(r) {
		by = h.owner(r)
	}
	cancel := h.cfg.Engine.Cancel
	if r.URL.Query().Get("client") == "true" {
		cancel = h.cfg.Engine.CancelClient
	}
	at := session.PIDOf(id)
	if r.URL.Query().Get("client") == "true" {
		at = anyBroker
	}
	switch {
	case cancel(id, by):
		writeJSON(w, http.StatusOK, map[string]string{"status": "Cancelled query: " + id})
	case !h.forward(w, r, at):
		httpError(w, http.StatusNotFound, "no running query with ID "+strconv.Quote(id))
	}
}
