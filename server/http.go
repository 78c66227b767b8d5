package server

import (
	"encoding/json"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/security/auth"
)

// Handler returns the server's HTTP API:
//
//	GET  /segments/{table id}/{name}  downloads a sealed segment file
//	POST /segments/{table id}/reset   rechecks the named segments
//	GET  /debug/segments              lists the local segments and their states
//	GET  /debug/consumers             lists the consuming partitions
//
// All routes require administrator credentials or the cluster secret.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	for path, h := range map[string]http.HandlerFunc{
		"GET /segments/{table}/{name}": s.serveSegment,
		"POST /segments/{table}/reset": s.serveReset,
		"GET /debug/segments":          s.serveSegments,
		"GET /debug/consumers":         s.serveConsumers,
	} {
		mux.Handle(path, s.gate.Admins(h))
	}
	return mux
}

// Gate returns the authenticator for HTTP requests.
func (s *Server) Gate() *auth.Gate { return s.gate }

func (s *Server) serveConsumers(w http.ResponseWriter, _ *http.Request) {
	reports := []any{}
	for _, c := range s.consumers.All() {
		reports = append(reports, c.Describe())
	}
	writeJSON(w, reports)
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(v)
}

func (s *Server) serveSegments(w http.ResponseWriter, _ *http.Request) {
	type row struct {
		Name      string `json:"name"`
		Table     string `json:"table"`
		Partition uint32 `json:"partition"`
		State     string `json:"state"`
		Rows      uint32 `json:"rows"`
		Bytes     uint64 `json:"bytes"`
		Error     string `json:"error,omitempty"`
	}
	rows := []row{}
	for _, h := range s.segments.All() {
		info := h.Info()
		r := row{Name: h.Name, Table: h.Table, Partition: h.Partition, State: info.State, Rows: info.Rows, Bytes: info.Bytes}
		if info.Err != nil {
			r.Error = info.Err.Error()
		}
		rows = append(rows, r)
	}
	writeJSON(w, rows)
}

// serveSegment sends a sealed file. The path is built from a known segment, never from the request.
func (s *Server) serveSegment(w http.ResponseWriter, r *http.Request) {
	h := s.segments.Get(r.PathValue("name"))
	if h == nil || !h.HasFile() || strconv.Itoa(int(h.TableID)) != r.PathValue("table") {
		http.Error(w, "no such sealed segment on this server", http.StatusNotFound)
		return
	}
	f, err := s.env.FS.Open(s.env.SegmentPath(h.TableID, h.Name))
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	http.ServeContent(w, r, filepath.Base(h.Name)+".seg", time.Time{}, io.NewSectionReader(f, 0, size))
}
