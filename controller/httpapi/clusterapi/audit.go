package clusterapi

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/auditlog"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/audit"
)

func (h *Handlers) auditRoutes() []httpapi.Route {
	return []httpapi.Route{
		{Method: "GET", Path: "/v1/audit", Summary: "Get the audit log status: policy, first and last entry, and external destinations",
			Needs: access.Audit, Out: auditStatus{}, Handle: h.getAudit},
		{
			Method:  "GET",
			Path:    httpapi.AuditEntriesPath,
			Summary: "Read a page of the audit log, with one hash-chained entry per line. The response is empty if there are no more entries",
			Params:  [][2]string{{"from", "number of the first entry; default: the oldest retained entry"}},
			Needs:   access.Audit,
			Records: true,
			Raw:     h.getAuditEntries,
		},
	}
}

type auditStatus struct {
	Events []string `json:"events"` // kinds of events that are audited; empty if auditing is off
	Mode   string   `json:"mode"`
	// First and Last are the entry numbers at both ends of the audit log, or 0 if it is empty. Hash
	// is the hash of the last entry.
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
	Hash  string `json:"hash"`
	// InlineBytes is the size of the entries still in the cluster state, and StoredBytes the size
	// of those archived in the deep store.
	InlineBytes   uint64          `json:"inlineBytes"`
	StoredBytes   uint64          `json:"storedBytes"`
	MaxBytes      int64           `json:"maxBytes"`
	RetentionDays float64         `json:"retentionDays"`
	Error         string          `json:"error,omitempty"`
	Receivers     []auditReceiver `json:"receivers"`
}

type auditReceiver struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Sent    uint64 `json:"sent"` // number of the last entry delivered to this receiver
	Error   string `json:"error,omitempty"`
}

func (h *Handlers) getAudit(r *http.Request) (any, error) {
	if err := h.Cluster.CatchUp(r.Context()); err != nil {
		return nil, err
	}
	st := h.Cluster.State()
	p, head, faults := audit.Read(st.Setting), st.AuditLog().Head(), h.leaderHealth(r.Context())
	out := auditStatus{
		Events: []string{}, Mode: cmp.Or(st.Setting(audit.SettingMode), "strict"), Last: head.GetLast(), Hash: head.GetHash(),
		InlineBytes: head.GetInlineBytes(), StoredBytes: head.GetStoredBytes(), MaxBytes: p.MaxBytes, RetentionDays: p.Retention.Hours() / 24,
		Error: faults[auditlog.StoreComponent], Receivers: []auditReceiver{},
	}
	for _, k := range p.Kinds {
		out.Events = append(out.Events, string(k))
	}
	for b := range st.AuditLog().Blocks(0) {
		out.First = b.First
		break
	}
	receivers := auditlog.Receivers(st)
	for _, name := range slices.Sorted(maps.Keys(receivers)) {
		out.Receivers = append(out.Receivers, auditReceiver{name, receivers[name], head.GetSent()[name], faults[auditlog.ReceiverComponent(name)]})
	}
	return out, nil
}

// leaderHealth returns the leader's last health report, or nil if the leader is unreachable.
func (h *Handlers) leaderHealth(ctx context.Context) map[string]string {
	return h.Liveness.Observe(ctx)[h.Cluster.Node.Leader()].Heartbeat.GetHealth()
}

func (h *Handlers) getAuditEntries(w http.ResponseWriter, r *http.Request) {
	from, err := strconv.ParseUint(cmp.Or(r.URL.Query().Get("from"), "0"), 10, 64)
	if err != nil {
		httpapi.WriteError(w, apierr.Invalid(`parameter "from" must be an entry number`))
		return
	}
	var lines [][]byte
	if err = h.Cluster.CatchUp(r.Context()); err == nil {
		_, lines, err = h.AuditLog.ReadLines(r.Context(), from)
	}
	if err != nil {
		httpapi.WriteError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("Cache-Control", "no-store")
	for _, line := range lines {
		w.Write(append(line, '\n')) // an error means that the client is gone
	}
}
